// Finds what the user's scripts depend on, in a copy of the lab without keepalived: it runs them, adds stand-ins for what they look for,
// runs them again, and then takes each dependency away on its own.

import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { listNodePrograms, parseFaultOrThrow } from '../../cluster/faults/enumerate.ts';
import { withServerPools } from '../../cluster/server-pools.ts';
import {
  buildIdleProgram,
  extendNode,
  findListeningProgram,
  getPortProgram,
  withStandIns,
} from '../../cluster/stand-ins.ts';
import { withScriptObservation } from '../../config/derive/scenario.ts';
import type { EventSink } from '../../core/events.ts';
import { listFloatingAddresses } from '../../core/model/cloud.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findNodeByAddress, getNode } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { type Fault, KEEPALIVED } from '../../core/model/step.ts';
import type { FileFinding, ScriptObservation, StandIn, UserScript } from '../../core/model/user-files.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { DiskCache } from '../../core/util/disk-cache.ts';
import { groupBy, uniqueBy } from '../../core/util/lists.ts';
import { getSyntaxCommand, shellCommand } from '../../core/util/shell.ts';
import { faultInjectors } from '../../deploy/faults/injectors.ts';
import { getLabImages } from '../../deploy/kernels/choose-kernels.ts';
import { LabExecutor } from '../../deploy/lab-executor.ts';
import { bringUp, takeDown } from '../../deploy/lifecycle.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { getImageTag } from '../../nodes/images/images.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import type { ObserveOptions } from '../proxies/observe.ts';
import type { ScriptRun } from './trace.ts';
import {
  listMissingPrograms,
  listNetworkLookups,
  listProcessLookups,
  listWantedStandIns,
  selectOwnPaths,
  traceScript,
} from './trace.ts';

/** Each round can uncover what a script looks for only once the previous test has passed. */
const MAX_ROUNDS = 8;

const OBSERVATIONS = new DiskCache<ScriptObservation>('scripts');

/**
 * What taking one thing away did to a script. It is `ignored` if only one of the script's commands noticed, and `redundant`
 * if the script fails once the other such hosts are gone too.
 */
interface Effect {
  readonly fault: string;
  readonly label: string;
  /** Set if it is a port, which may be that of a stand-in. */
  readonly port?: { readonly isStandIn: boolean };
  readonly outcome: 'fails' | 'ignored' | 'redundant' | 'none';
}

interface ScriptResult {
  readonly script: UserScript;
  readonly run: ScriptRun;
  readonly effects: readonly Effect[];
  /** Why it fails with any stand-in. */
  readonly defect?: string | undefined;
}

/**
 * Returns a lab that has what its scripts need, with the findings about them. Does nothing if it has no scripts, or has
 * been through this before.
 */
export async function observeScripts(engine: Engine, lab: Lab, options: ObserveOptions): Promise<Lab> {
  if (!lab.scripts || lab.scriptObservation) return lab;
  const key = await getObservationKey(engine, lab);
  const observation = OBSERVATIONS.read(key) ?? (await runRehearsals(engine, lab, options));
  // Any other result may be due to the machine.
  if (observation.findings.every(({ verdict }) => verdict === 'passed')) OBSERVATIONS.write(key, observation);
  return withScriptObservation(lab, observation);
}

/** Returns everything that an observation depends on: the lab, the programs in its nodes, their kernel and this code. */
async function getObservationKey(engine: Engine, lab: Lab): Promise<unknown> {
  const { id, kernel } = await engine.info();
  const images = lab.nodes.map(async ({ container }) =>
    container && 'image' in container ? engine.inspectImage(container.image) : undefined,
  );
  const code = readFileSync(fileURLToPath(import.meta.url), 'utf8');
  const { from: _, origin: __, ...copy } = toRehearsal(lab, '');
  return [copy, lab.scripts, getLabImages(lab).map(getImageTag), await Promise.all(images), id, kernel, code];
}

async function runRehearsals(engine: Engine, lab: Lab, options: ObserveOptions): Promise<ScriptObservation> {
  const { scripts = [] } = lab;
  const name = `${lab.name.slice(0, 33)}-scripts`;
  const { signal = new AbortController().signal, bootTimeoutMs } = options;
  const emit: EventSink = (event) => event.type === 'note' && options.emit(event);
  options.emit({ type: 'wait', lab: lab.name, text: 'the scripts to show what they need' });
  const testScripts = scripts.filter(({ role }) => role !== 'notify');
  const notifyScripts = scripts.filter(({ role }) => role === 'notify');
  const standIns: StandIn[] = [];
  const succeededAtFirst = new Set<UserScript>();
  try {
    for (let round = 1; ; round++) {
      const extended = withStandIns(lab, standIns);
      const copy = withServerPools(toRehearsal(extended, name));
      const { running } = await bringUp(engine, copy, { ...options, emit, recreate: true });
      const executor = new LabExecutor(engine, running, signal);
      const rehearsal: Rehearsal = { executor, lab: extended, standIns, bootTimeoutMs, wanted: [], needed: new Set() };
      const needsRestart = () => rehearsal.wanted.length > 0 && round < MAX_ROUNDS;
      const tests = await runScripts(rehearsal, testScripts);
      for (const { script, run } of tests) if (round === 1 && run.succeeded) succeededAtFirst.add(script);
      const results = needsRestart() ? [] : await takeDependenciesAway(rehearsal, tests);
      // Notify scripts come last, because they may stop programs.
      const notified = needsRestart() ? [] : await runScripts(rehearsal, notifyScripts);
      if (needsRestart()) standIns.push(...rehearsal.wanted);
      else
        return {
          standIns: standIns.filter((standIn) => isNeeded(rehearsal, standIn, notified)),
          dependencies: results.flatMap(({ script: { role, instances }, effects }) =>
            role === 'tracker' ? selectDependencies(effects).map(({ fault }) => ({ instances, fault })) : [],
          ),
          untested: results
            .filter(({ effects }) => effects.some(({ outcome }) => outcome === 'redundant'))
            .map(({ script }) => `the failover when ${script.name} loses several hosts`),
          findings: judgeScripts([...results, ...notified], succeededAtFirst, extended),
        };
    }
  } finally {
    await takeDown(engine, name, emit);
  }
}

/** Returns a copy of a lab in which an idle process takes keepalived's place, so that a script can stop it. */
function toRehearsal({ scripts: _, ...lab }: Lab, name: string): Lab {
  const replaceKeepalived = ({ keepalived, ...node }: LabNode): LabNode =>
    keepalived ? extendNode({ ...node, manual: true }, { programs: [buildIdleProgram({ name: KEEPALIVED })] }) : node;
  return {
    ...lab,
    name,
    vrrp: [],
    floatingAddresses: listFloatingAddresses(lab),
    scenario: [],
    nodes: lab.nodes.map(replaceKeepalived),
  };
}

/** Returns a script's command line, and the text of the director's files that it used. */
function readSource(lab: Lab, { node, argv }: UserScript, { foundPaths }: ScriptRun): string {
  const { files } = getNode(lab, node);
  return [...argv, ...foundPaths.map((path) => readFileText(files[path]))].join('\n');
}

/** One start of the copy. */
interface Rehearsal {
  readonly executor: LabExecutor;
  /** The original lab with `standIns`. */
  readonly lab: Lab;
  readonly standIns: readonly StandIn[];
  readonly bootTimeoutMs: number;
  /** What the scripts have looked for, and the copy does not have. */
  readonly wanted: StandIn[];
  /** The faults whose stand-in made a difference, or whose absence was never tried. */
  readonly needed: Set<string>;
}

async function runScripts(rehearsal: Rehearsal, scripts: readonly UserScript[]): Promise<readonly ScriptResult[]> {
  const { executor, lab, standIns, wanted } = rehearsal;
  const isNew = (standIn: StandIn) => ![...standIns, ...wanted].some((other) => isDeepStrictEqual(other, standIn));
  const results: ScriptResult[] = [];
  for (const script of scripts) {
    let run = await traceScript(executor, script);
    for (const standIn of listWantedStandIns(run, readSource(lab, script, run), getNode(lab, script.node), lab, isNew))
      if (isNew(standIn)) wanted.push(standIn);
    if (!run.succeeded && !wanted[0]) run = await waitForProxy(rehearsal, script, run);
    const defect = run.exitCode
      ? ((await findSyntaxError(rehearsal, script, run)) ?? (await findStrayOperator(rehearsal, script)))
      : undefined;
    results.push({ script, run, effects: [], defect });
  }
  return results;
}

/** Asks the interpreters of the user's files that a run has used whether they parse. */
async function findSyntaxError({ executor, lab }: Rehearsal, { node }: UserScript, { foundPaths }: ScriptRun) {
  const { files } = getNode(lab, node);
  for (const path of foundPaths) {
    const check = files[path] && getSyntaxCommand(path, readFileText(files[path]));
    const command = check && shellCommand('! command -v "$1" > /dev/null || "$@" 2>&1 || true', ...check, path);
    const output = command ? await executor.run(node, command) : '';
    const error = output
      .split('\n')
      .find((line) => /syntax error|unexpected EOF|^(Syntax|Indentation|Tab)Error/.test(line));
    if (error) return `its interpreter rejects it: ${error.includes(path) ? error : `${path}: ${error}`}`;
  }
  return undefined;
}

/** Tries a failing command without the words that only a shell would understand, and then in a shell. */
async function findStrayOperator({ executor }: Rehearsal, script: UserScript) {
  const { argv } = script;
  const index = argv.findIndex((word) => /^(\|\|?|&&|;|([\d&]?[<>]|\$\(|`)\S*)$/.test(word));
  if (index < 1) return undefined;
  const attempts = { 'without them': argv.slice(0, index), 'in a shell': shellCommand('exec bash -c "$*"', ...argv) };
  for (const [how, other] of Object.entries(attempts))
    if ((await traceScript(executor, { ...script, argv: other })).succeeded)
      return `keepalived runs it without a shell, so it gets \`${argv.slice(index).join(' ')}\` as arguments and fails; it succeeds ${how}`;
  return undefined;
}

/** A proxy that started before its backends uses them only after its health checks have passed. */
async function waitForProxy({ executor, lab }: Rehearsal, script: UserScript, failed: ScriptRun): Promise<ScriptRun> {
  const timeoutMs = lab.proxyTimers?.recoveryMs;
  if (!timeoutMs || !failed.contacts[0] || script.role === 'notify') return failed;
  const trace = () => traceScript(executor, script).then((run) => (run.succeeded ? run : undefined));
  return (await executor.clock.pollUntil(trace, { timeoutMs, intervalMs: 500, signal: executor.signal })) ?? failed;
}

/** Lists the faults that would each take away one thing that a successful run used. */
function listFaults({ lab, standIns }: Rehearsal, { script, run }: ScriptResult): readonly Omit<Effect, 'outcome'>[] {
  const node = getNode(lab, script.node);
  const isStandIn = (path: string) => standIns.some((s) => s.kind === 'file' && s.path === path && !s.linkTo);
  const absent = selectOwnPaths(run.missingPaths, readSource(lab, script, run));
  const pidFiles = run.foundPaths.flatMap((path) => /([\w-]+)\.pid$/.exec(path)?.[1] ?? []);
  // A script can depend on a proxy without naming it, as through its control socket.
  const proxies =
    node.programs?.flatMap(({ name, configPaths }) => (configPaths && script.role === 'tracker' ? name : [])) ?? [];
  const programs = [...listProcessLookups(run).map(({ name }) => name), ...pidFiles, ...proxies].filter(
    (name) => name !== KEEPALIVED && listNodePrograms(lab, node).includes(name),
  );
  const network = listNetworkLookups(run, node, lab).flatMap((lookup) => {
    if (lookup.kind === 'host' && script.role === 'check') return [];
    if (lookup.kind === 'host') return { fault: `remove-dependency:NODE=${lookup.address}`, label: lookup.address };
    const { address, port } = lookup;
    const server = address === undefined ? node : script.role === 'check' && findNodeByAddress(lab, address);
    const program = server && findListeningProgram(lab, server, port);
    if (!server || !program) return [];
    const [target, label] =
      server === node ? ['NODE', `port ${port}`] : [server.name, `port ${port} of ${server.name}`];
    return { fault: `disable:${target}/${program}`, label, port: { isStandIn: program === getPortProgram(port) } };
  });
  const faults = [
    ...network,
    ...programs.map((name) => ({ fault: `disable:NODE/${name}`, label: name })),
    ...run.foundPaths.filter(isStandIn).map((path) => ({ fault: `remove-dependency:NODE=${path}`, label: path })),
    ...absent.map((path) => ({ fault: `write:NODE=${path}`, label: `the absence of ${path}` })),
  ];
  return uniqueBy(faults, ({ fault }) => fault);
}

/** Returns the fault that takes away a stand-in, if it is a program of the directors. */
function getStandInFault(standIn: StandIn): string | undefined {
  if (standIn.kind === 'process') return `disable:NODE/${standIn.name}`;
  return standIn.kind === 'port' && !standIn.address ? `disable:NODE/${getPortProgram(standIn.port)}` : undefined;
}

/** A stand-in program that makes no difference stays away until all have been tried, so that it cannot replace the next one. */
async function takeDependenciesAway(rehearsal: Rehearsal, tests: readonly ScriptResult[]) {
  const { executor, standIns, needed, bootTimeoutMs } = rehearsal;
  const standInFaults = standIns.flatMap((standIn) => getStandInFault(standIn) ?? []);
  const results: ScriptResult[] = [];
  for (const [node, nodeTests] of groupBy(tests, ({ script }) => script.node)) {
    const own = nodeTests.map((test) => ({
      ...test,
      faults: test.run.succeeded ? listFaults(rehearsal, test) : [],
      effects: [] as Effect[],
    }));
    const haveSucceeded = own.every(({ run }) => run.succeeded);
    const used = own.flatMap(({ faults }) => faults.map(({ fault }) => fault));
    // What only a failing run looked for is an alternative to something else.
    const unused = listNodePrograms(executor.lab, getNode(executor.lab, node))
      .map((program) => `disable:NODE/${program}`)
      .filter((fault) => haveSucceeded && standInFaults.includes(fault) && !used.includes(fault));
    const heal = (fault: Fault) => faultInjectors[fault.kind].heal(executor, fault, [], bootTimeoutMs);
    const absent: Fault[] = [];
    for (const text of new Set([...unused, ...used])) {
      const fault = parseFaultOrThrow(executor.lab, text.replace('NODE', node));
      await faultInjectors[fault.kind].inject(executor, fault, []);
      for (const { script, run, faults, effects } of own)
        for (const candidate of faults.filter((one) => one.fault === text))
          effects.push({ ...candidate, outcome: compareRuns(run, await traceScript(executor, script), candidate) });
      const matters = own.some(({ effects }) => effects.some((e) => e.fault === text && e.outcome !== 'none'));
      if (matters) needed.add(text);
      if (matters || !standInFaults.includes(text)) await heal(fault);
      else absent.push(fault);
    }
    for (const fault of absent) await heal(fault);
    if (!haveSucceeded) for (const text of standInFaults) needed.add(text);
    for (const result of own) results.push(await withRedundantHosts(rehearsal, result));
  }
  return results;
}

/** A script may need only some of the hosts that it contacts, as for a quorum. */
async function withRedundantHosts({ executor, bootTimeoutMs }: Rehearsal, result: ScriptResult): Promise<ScriptResult> {
  const { script, effects } = result;
  const hosts = effects.filter(({ label, outcome }) => outcome === 'ignored' && parseAddress(label));
  if (!hosts[1]) return result;
  const faults = hosts.map(({ fault }) => parseFaultOrThrow(executor.lab, fault.replace('NODE', script.node)));
  for (const fault of faults) await faultInjectors[fault.kind].inject(executor, fault, []);
  const { succeeded } = await traceScript(executor, script);
  for (const fault of faults) await faultInjectors[fault.kind].heal(executor, fault, [], bootTimeoutMs);
  if (succeeded) return result;
  return { ...result, effects: effects.map((one) => (hosts.includes(one) ? { ...one, outcome: 'redundant' } : one)) };
}

function isNeeded({ lab, needed }: Rehearsal, standIn: StandIn, notified: readonly ScriptResult[]): boolean {
  const fault = getStandInFault(standIn);
  if (fault === undefined || needed.has(fault)) return true;
  return notified
    .flatMap(({ script, run }) => [
      ...listProcessLookups(run),
      ...listNetworkLookups(run, getNode(lab, script.node), lab),
    ])
    .some((lookup) => getStandInFault(lookup) === fault);
}

function compareRuns(before: ScriptRun, after: ScriptRun, { port }: Pick<Effect, 'port'>): Effect['outcome'] {
  if (!after.succeeded) return 'fails';
  // It has fallen back to another host.
  if (after.contacts.some((contact) => !before.contacts.some((other) => isDeepStrictEqual(other, contact))))
    return 'none';
  const wasSuccessful = (argv: readonly string[]) =>
    before.commands.some((c) => c.exitCode === 0 && isDeepStrictEqual(c.argv, argv));
  // cat(1) tests nothing. A script reads its state with it, and may have none yet.
  const tests = after.commands.filter(({ argv: [program = ''] }) => basename(program) !== 'cat');
  const hasNoticed = port || tests.some(({ argv, exitCode }) => exitCode && wasSuccessful(argv));
  return hasNoticed ? 'ignored' : 'none';
}

/** A script that fails without a stand-in's port need not also fail without a process: in reality, that process may have the port. */
function selectDependencies(effects: readonly Effect[]): readonly Effect[] {
  const testsPort = effects.some(({ port, outcome }) => outcome === 'fails' && port?.isStandIn);
  return effects.filter(({ outcome, port }) => outcome === 'fails' || (outcome === 'ignored' && (!testsPort || port)));
}

/** Describes the command that made a run fail, and the key of the lab file that can add what it lacks. */
function explainFailure({ script, run }: ScriptResult, lab: Lab): string {
  const [program] = listMissingPrograms(run, readSource(lab, script, run));
  const failed = run.commands.findLast(({ exitCode }, i) => exitCode && (i > 0 || run.commands.length === 1));
  const cause = program
    ? `${program} does not exist`
    : `\`${(failed?.argv ?? script.argv).join(' ')}\` exits with ${failed?.exitCode ?? run.exitCode}`;
  let keys = '`programs` or `files` on the directors';
  if (program) keys = '`packages` or `files` on the directors';
  else if (run.contacts[0]) keys = '`pages`, `programs` or `image` on the node that it contacts';
  return `the lab cannot make it succeed on ${script.node}: ${cause}${run.stderr && ` (${run.stderr})`}; add what it needs with ${keys}`;
}

/**
 * Describes a script that fails at a loopback port of the user's proxy, where its counterpart on another director succeeds.
 * That shows that the lab lacks nothing.
 */
function compareWithPeers({ script, run }: ScriptResult, results: readonly ScriptResult[], lab: Lab) {
  const listProxyPorts = (node: string, { contacts }: ScriptRun) =>
    contacts.flatMap(({ address, port }) =>
      /^(127\.|::1$)/.test(address) &&
      lab.proxyObservations?.some((proxy) => proxy.node === node && proxy.listeners.some((l) => l.port === port))
        ? port
        : [],
    );
  const [port] = listProxyPorts(script.node, run);
  const peer = results.find(
    ({ script: { node, name }, run: other }) =>
      node !== script.node && name === script.name && other.succeeded && listProxyPorts(node, other).includes(port),
  );
  if (!peer || listMissingPrograms(run, readSource(lab, script, run))[0]) return undefined;
  return `it succeeds on ${peer.script.node} but exits with ${run.exitCode} on ${script.node}; compare their scripts, and their listeners on port ${port}`;
}

/** Returns one finding for each script: the worst of its runs. */
function judgeScripts(
  results: readonly ScriptResult[],
  succeededAtFirst: ReadonlySet<UserScript>,
  lab: Lab,
): readonly FileFinding[] {
  const findings = results.map((result): FileFinding => {
    const { script, run } = result;
    const subject = `script ${script.name}`;
    const [verdict, text] = judgeScript(result, results, succeededAtFirst.has(script), lab);
    return {
      id: 'script.works',
      subject,
      verdict,
      actual: verdict === 'inconclusive' ? `${text}, or add \`untested: ["${subject}"]\` to the lab file` : text,
      ...(!run.succeeded && script.role !== 'notify' && { isFatal: true }),
    };
  });
  const rank = ({ verdict, isFatal }: FileFinding) =>
    ['failed', 'inconclusive', 'passed'].indexOf(verdict) - (isFatal ? 3 : 0);
  const sorted = findings.toSorted((a, b) => rank(a) - rank(b));
  return uniqueBy(sorted, ({ subject }) => subject);
}

type Judgement = readonly [verdict: FileFinding['verdict'], text: string];

function judgeScript(
  result: ScriptResult,
  results: readonly ScriptResult[],
  succeededAtFirst: boolean,
  lab: Lab,
): Judgement {
  const { script, run, defect } = result;
  if (defect) return ['failed', `on ${script.node}, ${defect}`];
  if (script.role === 'notify') {
    const works = run.exitCode === 0 && listMissingPrograms(run, readSource(lab, script, run)).length === 0;
    return works ? ['passed', 'it exits with 0'] : ['inconclusive', explainFailure(result, lab)];
  }
  const difference = run.exitCode ? compareWithPeers(result, results, lab) : undefined;
  if (difference) return ['failed', difference];
  if (run.succeeded) return judgeEffects(result, results);
  return succeededAtFirst
    ? ['failed', `on ${script.node}, it succeeds while what it looks for is missing, and fails once that exists`]
    : ['inconclusive', explainFailure(result, lab)];
}

/** Judges a script that succeeds by whether it fails without what it looks for. */
function judgeEffects({ script, run, effects }: ScriptResult, results: readonly ScriptResult[]): Judgement {
  const { node, role, instances } = script;
  const listLabels = (some: readonly Effect[]) => formatList(some.map(({ label }) => label));
  const peers = results.filter((r) => r.script.node === node && r.script.instances.some((i) => instances.includes(i)));
  const isNoticed = (fault: string) =>
    peers.some((peer) => peer.effects.some((e) => e.fault === fault && e.outcome === 'fails'));
  const ignored = selectDependencies(effects).filter((e) => e.outcome === 'ignored' && !isNoticed(e.fault));
  if (ignored.length > 0)
    return ['failed', `on ${node}, it looks for ${listLabels(ignored)}, but still succeeds without`];
  const itself = listProcessLookups(run).find(
    (process) =>
      process.isFound &&
      script.argv.some((word) => word.includes(process.name)) &&
      run.commands.some(({ argv }) => argv.includes(process.name) && argv.some((word) => /^-\w*f/.test(word))) &&
      !isNoticed(`disable:NODE/${process.name}`),
  );
  if (itself) return ['failed', `on ${node}, it finds ${itself.name} in its own command line`];
  const required = effects.filter(({ outcome }) => outcome === 'fails' || outcome === 'redundant');
  if (required.length > 0) return ['passed', `it succeeds, and fails without ${listLabels(required)}`];
  if (role === 'check' && run.contacts.length > 0) return ['passed', 'it succeeds'];
  const processes = [...new Set(listProcessLookups(run).map((process) => process.name))];
  if (processes.length > 0 && effects.every(({ outcome }) => outcome === 'none'))
    return ['failed', `on ${node}, it succeeds with and without ${formatList(processes)}`];
  if (effects.some(({ outcome }) => outcome === 'ignored')) return ['passed', 'it succeeds'];
  return [
    'inconclusive',
    `it succeeds on ${node}, and the lab found nothing that makes it fail; test it with a \`scenario\``,
  ];
}
