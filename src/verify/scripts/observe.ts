// Observes the user's scripts in a copy of the lab. It runs each test, adds stand-ins for what it looks for, and takes each dependency
// away on its own. Then keepalived runs all scripts itself, which decides whether they work.

import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { listNodePrograms, parseFaultOrThrow } from '../../cluster/faults/enumerate.ts';
import { classifyCommands } from '../../cluster/script-effects.ts';
import { withServerPools } from '../../cluster/server-pools.ts';
import { findListeningProgram, getPortProgram, STAND_IN_FOLDER, withStandIns } from '../../cluster/stand-ins.ts';
import { withObservedScripts, withReplacedScripts } from '../../config/read.ts';
import { getErrorMessage } from '../../core/errors/failure.ts';
import { passOnlyNotes } from '../../core/events.ts';
import { type Fact, toFact, toQuotedFact } from '../../core/model/facts.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findNodeByAddress, findVrrpInstanceByAddress, getNode } from '../../core/model/lookup.ts';
import { type Fault, KEEPALIVED } from '../../core/model/step.ts';
import type { FileFinding, ScriptObservation, ScriptTrace, StandIn, UserScript } from '../../core/model/user-files.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { formatList } from '../../core/text/format.ts';
import { DiskCache } from '../../core/util/disk-cache.ts';
import { groupBy, uniqueBy } from '../../core/util/lists.ts';
import { getSyntaxCommand, shellCommand } from '../../core/util/shell.ts';
import { faultInjectors } from '../../deploy/faults/injectors.ts';
import { getLabImages } from '../../deploy/kernels/choose-kernels.ts';
import { LabExecutor } from '../../deploy/lab-executor.ts';
import { bringUp, takeDown } from '../../deploy/lifecycle.ts';
import { isStartFailure } from '../../deploy/start-failure.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { getImageTag } from '../../nodes/images/images.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import type { ObserveOptions } from '../proxies/observe.ts';
import { type KeepalivedRun, watchKeepalived, withIdleKeepalived } from './keepalived-runs.ts';
import {
  findMissingModule,
  hasPath,
  listMissingPrograms,
  listNetworkLookups,
  listProcessLookups,
  listProgramStandIns,
  listProxyCommands,
  listWantedStandIns,
  type ScriptRun,
  selectOwnPaths,
  traceScript,
  ZERO_WEIGHT_CODE,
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
  /** The addresses that the script contacted only then. */
  readonly fallbacks?: readonly string[];
  /** A program that it then called, and that the lab lacks. */
  readonly missingProgram?: string | undefined;
}

interface ScriptResult {
  readonly script: UserScript;
  readonly run: ScriptRun;
  readonly effects: readonly Effect[];
  /** Why it fails with any stand-in. */
  readonly defect?: Defect | undefined;
}

interface Defect {
  readonly text: string;
  readonly fact: Fact;
}

/**
 * Returns a lab that has what its scripts need, with the findings about them. Does nothing if it has no scripts, or has
 * been through this before.
 */
export async function observeScripts(engine: Engine, lab: Lab, options: ObserveOptions): Promise<Lab> {
  if (!lab.scripts || lab.scriptObservation) return lab;
  const key = await getObservationKey(engine, lab);
  const observation = OBSERVATIONS.read(key) ?? (await observeOrReplace(engine, lab, options));
  // Any other result may be due to the machine.
  if (observation.findings.every(({ verdict }) => verdict === 'passed')) OBSERVATIONS.write(key, observation);
  return withObservedScripts(lab, observation);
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

/**
 * Observes the scripts. One that does not work gets a stand-in, so that giving it never tests less than leaving it out.
 * It cannot pass, because it may not work on the real directors either, as when it misspells the name of a program.
 */
async function observeOrReplace(engine: Engine, original: Lab, options: ObserveOptions): Promise<ScriptObservation> {
  const replacedScripts: string[] = [];
  const replacements: FileFinding[] = [];
  let lab = original;
  for (;;) {
    const { scripts = [] } = lab;
    const nothing = { standIns: [], dependencies: [], findings: [] };
    const observation: ScriptObservation = scripts.length > 0 ? await runRehearsals(engine, lab, options) : nothing;
    const fatal = observation.findings.filter(({ isFatal }) => isFatal);
    const obstacles = fatal.flatMap((finding) => {
      const script = scripts.find(
        ({ name }) => getSubject(name) === finding.subject && !replacedScripts.includes(name),
      );
      return script ? { name: script.name, finding } : [];
    });
    if (fatal.length === 0 || obstacles.length < fatal.length) {
      const findings = [...replacements, ...observation.findings];
      return { ...observation, findings, ...(replacedScripts.length > 0 && { replacedScripts }) };
    }
    for (const { name, finding } of obstacles) {
      const { isFatal: _, ...rest } = finding;
      replacedScripts.push(name);
      const actual =
        finding.verdict === 'failed'
          ? `${finding.actual}; for the rest of the test, a stand-in ran in its place`
          : `not tested, so a stand-in ran in its place: ${finding.actual}`;
      replacements.push({ ...rest, actual });
    }
    lab = withReplacedScripts(original, replacedScripts);
  }
}

function getSubject(scriptName: string): string {
  return `script ${scriptName}`;
}

async function runRehearsals(engine: Engine, lab: Lab, options: ObserveOptions): Promise<ScriptObservation> {
  const { scripts = [] } = lab;
  const name = `${lab.name.slice(0, 33)}-scripts`;
  const { signal = new AbortController().signal, bootTimeoutMs } = options;
  const emit = passOnlyNotes(options.emit);
  options.emit({ type: 'wait', lab: lab.name, text: 'the scripts to show what they need' });
  const testScripts = scripts.filter(({ role }) => role !== 'notify');
  const notifyScripts = scripts.filter(({ role }) => role === 'notify');
  const standIns: StandIn[] = [];
  const succeededAtFirst = new Set<UserScript>();
  /** The scripts for which the latest stand-ins were added. */
  let askers: readonly UserScript[] = [];
  try {
    for (let round = 1; ; round++) {
      const extended = withStandIns(lab, standIns);
      const copy = withServerPools(toRehearsal(extended, name));
      const { running } = await bringUp(engine, copy, { ...options, emit, recreate: true });
      const executor = new LabExecutor(engine, running, signal);
      const rehearsal: Rehearsal = {
        executor,
        lab: extended,
        standIns,
        bootTimeoutMs,
        wanted: [],
        askers: new Set(),
        late: [],
        needed: new Set(),
      };
      const needsRestart = () => rehearsal.wanted.length > 0 && round < MAX_ROUNDS;
      const tests = await runTests(rehearsal, testScripts);
      for (const test of round === 1 ? tests : []) {
        // With `misc_dynamic` or `reverse`, the exit code of a missing program counts as success.
        const isMissingPart = test.run.exitCode !== 0 && describeMissingPart(test, extended) !== undefined;
        if (test.run.succeeded && !isMissingPart) succeededAtFirst.add(test.script);
      }
      const results = needsRestart() ? [] : await takeDependenciesAway(rehearsal, tests);
      // keepalived comes last, because its notify scripts may stop programs.
      const ownRuns = needsRestart() ? [] : await watchKeepalived(executor, scripts);
      const notified = needsRestart() ? [] : await reviewNotifyScripts(rehearsal, notifyScripts, ownRuns);
      askers = [...rehearsal.askers];
      if (needsRestart()) standIns.push(...rehearsal.wanted);
      else
        return {
          standIns: [...standIns.filter((standIn) => isNeeded(rehearsal, standIn, notified)), ...rehearsal.late],
          dependencies: results.flatMap(({ script: { role, instances }, effects }) =>
            role === 'tracker' ? selectDependencies(effects).map(({ fault }) => ({ instances, fault })) : [],
          ),
          traces: summarizeRuns(extended, [...results, ...notified]),
          weights: listWeights(results, ownRuns),
          untested: [
            ...results
              .filter(({ effects }) => effects.some(({ outcome }) => outcome === 'redundant'))
              .map(({ script }) => `the failover when ${script.name} loses several hosts`),
            ...listUnfinishedScripts(notifyScripts, ownRuns),
          ],
          findings: judgeScripts({ results: [...results, ...notified], ownRuns, succeededAtFirst, lab: extended }),
        };
    }
  } catch (error) {
    if (!isStartFailure(error)) throw error;
    const actual = `the copy of the lab that runs the scripts did not start: ${getErrorMessage(error)}`;
    // Without any stand-in, the lab itself will most likely fail in the same way, and then with a report and a diagnosis.
    const subjects = askers.length > 0 ? new Set(askers.map((script) => getSubject(script.name))) : ['scripts'];
    const findings = [...subjects].map(
      (subject): FileFinding => ({ id: 'script.works', subject, verdict: 'inconclusive', actual, isFatal: true }),
    );
    return { standIns, dependencies: [], findings };
  } finally {
    await takeDown(engine, name, emit);
  }
}

function toRehearsal({ scripts: _, ...lab }: Lab, name: string): Lab {
  const nodes = lab.nodes.map((node) => (node.keepalived ? withIdleKeepalived(node) : node));
  return { ...lab, name, scenario: [], nodes };
}

function summarizeRuns(lab: Lab, results: readonly ScriptResult[]): readonly ScriptTrace[] {
  return [...groupBy(results, ({ script }) => script)].map(([{ node, command }, own]) => {
    const runs = own.map(({ run }) => run);
    const effects = classifyCommands(runs.flatMap(({ commands }) => commands.map(({ argv }) => argv.join(' '))));
    const { files } = getNode(lab, node);
    return {
      ...effects,
      node,
      command,
      requestsDirector: effects.requestsDirector || runs.some(({ sendsToLoopback }) => sendsToLoopback),
      paths: Object.keys(files).filter((path) => runs.some(({ foundPaths }) => foundPaths.includes(path))),
    };
  });
}

function listWeights(results: readonly ScriptResult[], ownRuns: readonly KeepalivedRun[]) {
  return results.flatMap(({ script, run }) => {
    const { succeeded, exitCode } = ownRuns.find((own) => own.script === script && own.succeeded) ?? run;
    if (!script.weighedServer || !succeeded || exitCode === 0) return [];
    return { ...script.weighedServer, weight: exitCode - ZERO_WEIGHT_CODE };
  });
}

/** Returns whether a `misc_dynamic` script has set different weights, or measures the director's load. */
function hasVaryingWeight({ script, run }: ScriptResult, ownRuns: readonly KeepalivedRun[]): boolean {
  if (!script.weighedServer || !run.succeeded) return false;
  const hasChanged = ownRuns.some((own) => own.script === script && own.succeeded && own.exitCode !== run.exitCode);
  return hasChanged || run.foundPaths.includes('/proc/loadavg');
}

/** Describes the notify scripts that keepalived was not seen to run, or to run to their end. */
function listUnfinishedScripts(scripts: readonly UserScript[], ownRuns: readonly KeepalivedRun[]): readonly string[] {
  return [...groupBy(scripts, ({ keyword, name }) => `${keyword} ${name}`)].flatMap(([title, alike]) => {
    const runs = ownRuns.filter(({ script }) => alike.includes(script));
    // The scenario calls a script that must move an instance.
    if (runs.length === 0 && alike.some(({ instances }) => instances.length > 0)) return [];
    if (runs.length === 0) return `${title}: keepalived did not call it during a start, a takeover and a stop`;
    const wasCutShort = runs.some(({ state }) => state !== 'exited');
    return wasCutShort ? `the end of ${title}: it had not finished when keepalived stopped` : [];
  });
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
  /** The scripts that have done so. */
  readonly askers: Set<UserScript>;
  /** What they call only once they have noticed a failure. The lab needs it, but the copy need not start again for it. */
  readonly late: StandIn[];
  /** The faults whose stand-in made a difference, or whose absence was never tried. */
  readonly needed: Set<string>;
}

function isNewStandIn(known: readonly StandIn[], standIn: StandIn): boolean {
  return !known.some((other) => isDeepStrictEqual(other, standIn));
}

function addWantedStandIns({ lab, standIns, wanted, askers }: Rehearsal, script: UserScript, run: ScriptRun): void {
  const isNew = (standIn: StandIn) => isNewStandIn([...standIns, ...wanted], standIn);
  for (const standIn of listWantedStandIns(run, readSource(lab, script, run), getNode(lab, script.node), lab, isNew)) {
    if (isNew(standIn)) wanted.push(standIn);
    askers.add(script);
  }
}

/** Runs a script while something that it uses is away, and notes the programs that it calls only then. */
async function tryWithout(
  rehearsal: Rehearsal,
  { script, run }: ScriptResult,
  candidate: Omit<Effect, 'outcome'>,
): Promise<Effect> {
  const { executor, lab, standIns, wanted, askers, late } = rehearsal;
  const after = await traceScript(executor, script);
  const outcome = compareRuns(run, after, candidate);
  const source = readSource(lab, script, after);
  // It may need one of them to report the failure, as in `sudo systemctl stop keepalived`.
  const list = outcome === 'fails' ? late : wanted;
  for (const standIn of listProgramStandIns(after, source, getNode(lab, script.node), lab)) {
    if (!isNewStandIn([...standIns, ...list], standIn)) continue;
    list.push(standIn);
    askers.add(script);
  }
  // The fault also keeps a program from starting again, so its absence makes no difference.
  const missingProgram = listMissingPrograms(after, source).find((path) => basename(path) !== candidate.label);
  const fallbacks = listNewContacts(run, after).map(({ address }) => address);
  return { ...candidate, outcome, fallbacks, missingProgram };
}

async function runTests(rehearsal: Rehearsal, scripts: readonly UserScript[]): Promise<readonly ScriptResult[]> {
  const results: ScriptResult[] = [];
  for (const script of scripts) {
    let run = await traceScript(rehearsal.executor, script);
    addWantedStandIns(rehearsal, script, run);
    if (!run.succeeded && rehearsal.wanted.length === 0) run = await waitForProxy(rehearsal, script, run);
    let defect = await findSyntaxError(rehearsal, script, run);
    if (run.exitCode !== 0 && !run.succeeded) defect ??= await findStrayOperator(rehearsal, script);
    results.push({ script, run, effects: [], defect });
  }
  return results;
}

/** Returns the call of a script that only the scenario's faults will cause, given keepalived's runs of it so far. */
function predictLaterCall(script: UserScript, runs: readonly KeepalivedRun[]): UserScript | undefined {
  if (script.keyword.endsWith('fifo_script')) return undefined;
  if (script.keyword !== 'notify') return runs.length === 0 ? script : undefined;
  // keepalived.conf(5), notify: the last arguments are the state and the priority.
  const argv = runs[0]?.commands[0]?.argv;
  return argv && { ...script, argv: argv.with(-2, 'FAULT') };
}

/** Returns a result for each run by keepalived. Later calls are tried too, since the lab needs their stand-ins. */
async function reviewNotifyScripts(
  rehearsal: Rehearsal,
  scripts: readonly UserScript[],
  ownRuns: readonly KeepalivedRun[],
): Promise<readonly ScriptResult[]> {
  const results: ScriptResult[] = [];
  for (const script of scripts) {
    const runs = ownRuns.filter((run) => run.script === script);
    const later = predictLaterCall(script, runs);
    for (const run of later ? [...runs, await traceScript(rehearsal.executor, later)] : runs) {
      // A script that keepalived has ended does not lack a file.
      addWantedStandIns(rehearsal, script, { ...run, succeeded: run.exitCode === 0 });
      results.push({ script, run, effects: [], defect: await findSyntaxError(rehearsal, script, run) });
    }
  }
  return results;
}

/** Asks the interpreters of the user's files that a run has used whether they parse. */
async function findSyntaxError(
  { executor, lab }: Rehearsal,
  { node }: UserScript,
  { foundPaths, exitCode }: ScriptRun,
) {
  if (exitCode === 0) return undefined;
  const { files } = getNode(lab, node);
  for (const path of foundPaths) {
    const check = files[path] && getSyntaxCommand(path, readFileText(files[path]));
    const command = check && shellCommand('! command -v "$1" > /dev/null || "$@" 2>&1 || true', ...check, path);
    const output = command ? await executor.run(node, command) : '';
    const error = output
      .split('\n')
      .find((line) => /syntax error|unexpected EOF|^(Syntax|Indentation|Tab)Error/.test(line));
    if (!error) continue;
    const text = `its interpreter rejects it: ${error.includes(path) ? error : `${path}: ${error}`}`;
    return { text, fact: toQuotedFact(node, error) };
  }
  return undefined;
}

/** Tries a failing command without the words that only a shell would understand, and then in a shell. */
async function findStrayOperator({ executor }: Rehearsal, script: UserScript) {
  const { argv } = script;
  const index = argv.findIndex((word) => /^(\|\|?|&&|;|([\d&]?[<>]|\$\(|`)\S*)$/.test(word));
  if (index < 1) return undefined;
  const attempts = { 'without them': argv.slice(0, index), 'in a shell': shellCommand('exec bash -c "$*"', ...argv) };
  const stray = argv.slice(index).join(' ');
  for (const [how, other] of Object.entries(attempts)) {
    if (!(await traceScript(executor, { ...script, argv: other })).succeeded) continue;
    const text = `keepalived runs it without a shell, so it gets \`${stray}\` as arguments and fails; it succeeds ${how}`;
    return { text, fact: toFact('stray-operator', script.node, stray) };
  }
  return undefined;
}

/** A proxy that started before its backends uses them only after its health checks have passed. */
async function waitForProxy({ executor, lab }: Rehearsal, script: UserScript, failed: ScriptRun): Promise<ScriptRun> {
  const timeoutMs = lab.proxyTimers?.recoveryMs;
  if (!timeoutMs || !failed.contacts[0]) return failed;
  const trace = () => traceScript(executor, script).then((run) => (run.succeeded ? run : undefined));
  return (await executor.clock.pollUntil(trace, { timeoutMs, intervalMs: 500, signal: executor.signal })) ?? failed;
}

/** A socket that is bound to an interface needs no route, so the loss of its host must be that of the packets. */
function formatHostLoss(
  { lab, standIns }: Pick<Rehearsal, 'lab' | 'standIns'>,
  host: { address: string; link?: string },
): string {
  const isStandIn = standIns.some((standIn) => standIn.kind === 'host' && standIn.address === host.address);
  const node = host.link !== undefined && isStandIn ? findNodeByAddress(lab, host.address) : undefined;
  return node ? `partition:NODE+${node.name}` : `remove-dependency:NODE=${host.address}`;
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
    if (lookup.kind === 'host') return { fault: formatHostLoss({ lab, standIns }, lookup), label: lookup.address };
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
      for (const test of own)
        for (const candidate of test.faults.filter((one) => one.fault === text))
          test.effects.push(await tryWithout(rehearsal, test, candidate));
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

/** A script may need only some of the hosts that it contacts, as for a quorum, or fall back from one to the next. */
async function withRedundantHosts(rehearsal: Rehearsal, result: ScriptResult): Promise<ScriptResult> {
  const { executor, lab, bootTimeoutMs } = rehearsal;
  const { script, effects } = result;
  const hosts = effects.filter(({ label, outcome, fallbacks = [] }) => {
    const hasFallenBack = outcome === 'none' && fallbacks.length > 0;
    return parseAddress(label) && (outcome === 'ignored' || hasFallenBack);
  });
  if (hosts.length < 2 && hosts.every(({ outcome }) => outcome === 'ignored')) return result;
  const faults = new Map<string, Fault>();
  let pending = hosts.map(({ fault }) => fault);
  let succeeded = true;
  while (succeeded && pending.length > 0) {
    for (const text of pending) {
      const fault = parseFaultOrThrow(executor.lab, text.replace('NODE', script.node));
      faults.set(text, fault);
      await faultInjectors[fault.kind].inject(executor, fault, []);
    }
    const run = await traceScript(executor, script);
    const lookups = listNetworkLookups(run, getNode(lab, script.node), lab).filter((lookup) => lookup.kind === 'host');
    pending = [...new Set(lookups.map((host) => formatHostLoss(rehearsal, host)))].filter((text) => !faults.has(text));
    succeeded = run.succeeded;
  }
  for (const fault of faults.values()) await faultInjectors[fault.kind].heal(executor, fault, [], bootTimeoutMs);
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

function listNewContacts(before: ScriptRun, after: ScriptRun): ScriptRun['contacts'] {
  return after.contacts.filter((contact) => !before.contacts.some((other) => isDeepStrictEqual(other, contact)));
}

function compareRuns(before: ScriptRun, after: ScriptRun, { port }: Pick<Effect, 'port'>): Effect['outcome'] {
  // A server with weight 0 gets no clients either.
  if (!after.succeeded || after.exitCode === ZERO_WEIGHT_CODE) return 'fails';
  // It has fallen back to another host.
  if (listNewContacts(before, after).length > 0) return 'none';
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
function explainFailure({ script, run }: Pick<ScriptResult, 'script' | 'run'>, lab: Lab): string {
  const missing = describeMissingPart({ script, run }, lab);
  if (missing) return `${missing} does not exist in the lab; ${MISSING_PART_ADVICE}`;
  if (isRejectedByPython3(run))
    return `Python 3 rejects it (${run.stderr}), and Debian has no Python 2; port it to Python 3`;
  const failed = run.commands.findLast(({ exitCode }, i) => exitCode && (i > 0 || run.commands.length === 1));
  // A launcher has moved the program there from its usual path.
  const command = (failed?.argv ?? script.argv).join(' ').replace(`${STAND_IN_FOLDER}/usr/`, '/usr/');
  const cause = `\`${command}\` exits with ${failed?.exitCode ?? run.exitCode}`;
  const keys =
    run.contacts.length > 0
      ? '`pages`, `programs` or `image` on the node that it contacts'
      : '`programs` or `files` on the directors';
  return `the lab cannot make it succeed on ${script.node}: ${cause}${run.stderr && ` (${run.stderr})`}; add what it needs with ${keys}`;
}

/** `python` is Python 2 on many machines. A script that asks for python3 and does not parse has a defect instead. */
function isRejectedByPython3({ stderr }: ScriptRun): boolean {
  return /^(Syntax|Tab)Error: /.test(stderr);
}

const MISSING_PART_ADVICE = 'if your directors have it, add it with `packages` or `files`';

/** Names a program or a module that a run did not find. */
function describeMissingPart({ script, run }: Pick<ScriptResult, 'script' | 'run'>, lab: Lab): string | undefined {
  const module = findMissingModule(run);
  return module ? `the module ${module}` : listMissingPrograms(run, readSource(lab, script, run))[0];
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

/** Describes a failing script that asks a VIP which its director can have only once the script succeeds. */
function describeDeadlock({ script, run }: ScriptResult, lab: Lab): string | undefined {
  const isOwnVip = (address: string) => script.instances.includes(findVrrpInstanceByAddress(lab, address)?.name ?? '');
  const vip = run.contacts.at(-1)?.address;
  if (!script.isRequired || script.isReversed || vip === undefined || !isOwnVip(vip)) return undefined;
  const match = run.commands.find(
    ({ argv, exitCode }) => basename(argv[0] ?? '') === 'grep' && argv.includes(vip) && exitCode === 0,
  );
  const remark = match ? `; \`${match.argv.join(' ')}\` also matches another address, so add -w` : '';
  return `it fails on ${script.node} because it asks the VIP ${vip}, which no director can have until it succeeds${remark}`;
}

/** Describes a script that starts the proxy with another of the user's files than the lab does. */
function describeOtherConfiguration({ script, run }: ScriptResult, lab: Lab): string | undefined {
  const node = getNode(lab, script.node);
  const start = listProxyCommands(run, node, lab).find(({ action, configPath = '', mainPath }) => {
    const file = node.files[configPath];
    return action !== 'query' && file !== undefined && file.base64 !== node.files[mainPath]?.base64;
  });
  if (!start) return undefined;
  return `it runs \`${start.argv.join(' ')}\`, but the lab runs ${start.program} with ${start.mainPath}; test these files on blank nodes`;
}

/**
 * Describes a script that gives the proxy a file for which the lab has made a link, if its name may be a mistake. Nothing says where
 * loose files are on the directors, so the lab trusts a path on which their scripts agree.
 */
function describeDoubtfulConfiguration({ script, run }: ScriptResult, { results, lab }: Evidence): string | undefined {
  const node = getNode(lab, script.node);
  const command = listProxyCommands(run, node, lab).find(
    ({ configPath, mainPath }) => configPath !== undefined && configPath !== mainPath && !hasPath(node, configPath),
  );
  if (!command) return undefined;
  const problem = `on ${node.name}, it runs \`${command.argv.join(' ')}\``;
  if (node.isMirrored) return `${problem}, but the host's folder lacks that file; correct that name, add the file`;
  const peerPaths = results
    .filter((other) => other.script.node !== node.name)
    .flatMap((other) => listProxyCommands(other.run, getNode(lab, other.script.node), lab))
    .map(({ configPath, mainPath }) => configPath ?? mainPath);
  if (peerPaths.length === 0 || peerPaths.includes(command.configPath ?? '')) return undefined;
  return `${problem}, but another director uses ${peerPaths[0]}; correct one of these names`;
}

/** Describes why the lab cannot tell whether a script works, if it must not even run in the test. */
function findObstacle(result: ScriptResult, { ownRuns, succeededAtFirst, lab }: Evidence): string | undefined {
  const { script, run, effects } = result;
  const otherConfiguration = describeOtherConfiguration(result, lab);
  if (otherConfiguration) return otherConfiguration;
  if (script.role === 'notify') return undefined;
  // The exit code of these does not show that a program is missing.
  const hidesErrors = script.weighedServer !== undefined || script.isReversed;
  if ((hidesErrors || !run.succeeded) && describeMissingPart(result, lab)) return explainFailure(result, lab);
  if (hasVaryingWeight(result, ownRuns))
    return 'the weight that it sets varies, so the lab cannot predict the table; give it a fixed input';
  const unreported = selectDependencies(effects).find(
    ({ outcome, missingProgram }) => outcome === 'ignored' && missingProgram,
  );
  if (unreported)
    return `without ${unreported.label} it runs ${unreported.missingProgram}, which does not exist in the lab; ${MISSING_PART_ADVICE}`;
  // Its user may lack the right to a stand-in, and have that to the real thing.
  return succeededAtFirst.has(script) ? undefined : describeFailureInKeepalived(result, ownRuns, lab);
}

/** Describes a script that succeeds, except whenever keepalived runs it. */
function describeFailureInKeepalived({ script, run }: ScriptResult, ownRuns: readonly KeepalivedRun[], lab: Lab) {
  const finished = ownRuns.filter((own) => own.script.name === script.name && own.state === 'exited');
  const last = finished.at(-1);
  if (!run.succeeded || !last || finished.some(({ succeeded }) => succeeded)) return undefined;
  return `it succeeds in a root shell, but when keepalived runs it, ${explainFailure({ script: last.script, run: last }, lab)}`;
}

/** What the last round has shown. */
interface Evidence {
  readonly results: readonly ScriptResult[];
  readonly ownRuns: readonly KeepalivedRun[];
  /** The tests that succeeded without any stand-in. */
  readonly succeededAtFirst: ReadonlySet<UserScript>;
  readonly lab: Lab;
}

/** Returns one finding for each script: the worst of its runs. A notify script that keepalived has not run cannot pass. */
function judgeScripts(evidence: Evidence): readonly FileFinding[] {
  const findings = evidence.results.flatMap((tried): FileFinding | [] => {
    const result = preferOwnSuccess(tried, evidence);
    const { script, run } = result;
    const subject = getSubject(script.name);
    const obstacle = result.defect ? undefined : findObstacle(result, evidence);
    const judgement: Judgement | undefined = obstacle ? ['inconclusive', obstacle] : judgeScript(result, evidence);
    if (!judgement) return [];
    const [verdict, description, facts] = judgement;
    const text = script.isReversed ? `with \`reverse\`, exit code 0 counts as failure: ${description}` : description;
    const isFatal = obstacle !== undefined || (!run.succeeded && script.role !== 'notify');
    return {
      id: 'script.works',
      subject,
      ...(verdict === 'failed' ? { verdict, facts } : { verdict }),
      actual: verdict === 'inconclusive' ? `${text}, or add \`untested: ["${subject}"]\` to the lab file` : text,
      ...(isFatal && { isFatal: true }),
    };
  });
  const rank = ({ verdict, isFatal }: FileFinding) =>
    ['failed', 'inconclusive', 'passed'].indexOf(verdict) - (isFatal ? 3 : 0);
  const sorted = findings.toSorted((a, b) => rank(a) - rank(b));
  return uniqueBy(sorted, ({ subject }) => subject);
}

type Judgement =
  | readonly [verdict: 'passed' | 'inconclusive', text: string]
  | readonly [verdict: 'failed', text: string, facts: readonly Fact[]];

/** A test may succeed only while keepalived runs, as when it needs the VIP or a file from a notify script. */
function preferOwnSuccess(result: ScriptResult, { ownRuns }: Evidence): ScriptResult {
  const { script, run } = result;
  if (script.role === 'notify' || run.succeeded || run.exitCode === 0) return result;
  const own = ownRuns.find((one) => one.script === script && one.succeeded);
  return own ? { script, run: own, effects: [] } : result;
}

/** notify_script_exec in vrrp/vrrp_notify.c */
const STOP_TIMEOUT_SECONDS = 1;

function judgeNotifyRun(run: KeepalivedRun, lab: Lab): Judgement {
  const { script, state, exitCode, stderr, commands } = run;
  // Tracing slows a script down, so only its own pauses prove that it is too slow.
  const pauses = commands.filter(({ argv: [program = ''] }) => basename(program) === 'sleep');
  const pauseSeconds = pauses.reduce((sum, { argv }) => sum + Number.parseFloat(argv[1] ?? '0'), 0);
  if (script.keyword === 'notify_stop' && state === 'killed' && pauseSeconds >= STOP_TIMEOUT_SECONDS)
    return [
      'failed',
      `keepalived on ${script.node} ended its notify_stop after ${STOP_TIMEOUT_SECONDS} s, before it had finished`,
      [toFact('killed-notify', script.node)],
    ];
  // keepalived ignores the exit code, which may be that of a condition or of an unhandled state.
  const hasFailedCommand = stderr !== '' || commands.slice(1).some((command) => command.exitCode);
  if (exitCode !== 0 && hasFailedCommand) return ['inconclusive', explainFailure({ script, run }, lab)];
  return ['passed', 'keepalived runs it, and it finds its programs'];
}

function judgeScript(result: ScriptResult, evidence: Evidence): Judgement | undefined {
  const { script, defect } = result;
  if (defect) return ['failed', `on ${script.node}, ${defect.text}`, [defect.fact]];
  const judgement = script.role === 'notify' ? judgeNotifyScript(result, evidence) : judgeTest(result, evidence);
  const doubt = judgement?.[0] === 'failed' ? undefined : describeDoubtfulConfiguration(result, evidence);
  return doubt ? ['inconclusive', doubt] : judgement;
}

function judgeNotifyScript(result: ScriptResult, { ownRuns, lab }: Evidence): Judgement | undefined {
  // keepalived ignores its exit code, and so does many a script those of its commands.
  if (describeMissingPart(result, lab)) return ['inconclusive', explainFailure(result, lab)];
  const own = ownRuns.find((one) => one === result.run);
  return own && judgeNotifyRun(own, lab);
}

function judgeTest(result: ScriptResult, { results, ownRuns, succeededAtFirst, lab }: Evidence): Judgement {
  const { script, run } = result;
  if (ownRuns.some((own) => own === run))
    return [
      'inconclusive',
      `it succeeds on ${script.node} only while keepalived runs, so the lab cannot tell what makes it fail; test it with a \`scenario\``,
    ];
  const ownFailure = describeFailureInKeepalived(result, ownRuns, lab);
  if (ownFailure) return ['inconclusive', ownFailure];
  if (run.succeeded) return judgeEffects(result, results);
  const difference = run.exitCode ? compareWithPeers(result, results, lab) : undefined;
  if (difference) return ['failed', difference, [toFact('differs-from-peer', script.node)]];
  const deadlock = describeDeadlock(result, lab);
  if (deadlock) return ['failed', deadlock, [toFact('asks-own-vip', script.node, run.contacts.at(-1)?.address)]];
  // A reversed script may look for something that a healthy director lacks.
  return succeededAtFirst.has(script) && !script.isReversed
    ? [
        'failed',
        `on ${script.node}, it succeeds while what it looks for is missing, and fails once that exists`,
        [toFact('inverted', script.node)],
      ]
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
    return [
      'failed',
      `on ${node}, it checks ${listLabels(ignored)}, but exits with 0 even if that is down`,
      ignored.map(({ fault }) => toFact('ignored', node, fault)),
    ];
  const itself = listProcessLookups(run).find(
    (process) =>
      process.isFound &&
      script.argv.some((word) => word.includes(process.name)) &&
      run.commands.some(({ argv }) => argv.includes(process.name) && argv.some((word) => /^-\w*f/.test(word))) &&
      !isNoticed(`disable:NODE/${process.name}`),
  );
  if (itself)
    return [
      'failed',
      `on ${node}, it finds ${itself.name} in its own command line`,
      [toFact('finds-itself', node, itself.name)],
    ];
  const required = effects.filter(({ outcome }) => outcome === 'fails' || outcome === 'redundant');
  if (required.length > 0) return ['passed', `it succeeds, and fails without ${listLabels(required)}`];
  if (role === 'check' && run.contacts.length > 0) return ['passed', 'it succeeds'];
  const processes = [...new Set(listProcessLookups(run).map((process) => process.name))];
  if (processes.length > 0 && effects.every(({ outcome }) => outcome === 'none'))
    return [
      'failed',
      `on ${node}, it succeeds with and without ${formatList(processes)}`,
      processes.map((name) => toFact('unaffected', node, name)),
    ];
  if (effects.some(({ outcome }) => outcome === 'ignored')) return ['passed', 'it succeeds'];
  return [
    'inconclusive',
    `it succeeds on ${node}, and the lab found nothing that makes it fail; test it with a \`scenario\``,
  ];
}
