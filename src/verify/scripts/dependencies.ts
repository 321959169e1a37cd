// Finds what a script depends on, by taking away each thing that it has used.

import { basename } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { listNodePrograms, parseFaultOrThrow } from '../../cluster/faults/enumerate.ts';
import { isPooledServer } from '../../cluster/server-pools.ts';
import { findPortServer, getPortProgram } from '../../cluster/stand-ins.ts';
import { ignoreObservationError } from '../../core/errors/observation-error.ts';
import { findNodeByAddress, getNode } from '../../core/model/lookup.ts';
import { type Fault, KEEPALIVED } from '../../core/model/step.ts';
import type { StandIn } from '../../core/model/user-files.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { groupBy, uniqueBy } from '../../core/util/lists.ts';
import { faultInjectors } from '../../deploy/faults/injectors.ts';
import { isNewStandIn, type Rehearsal } from './rehearsal.ts';
import { type Effect, readSource, type ScriptResult } from './results.ts';
import {
  listMissingPrograms,
  listNetworkLookups,
  listProcessLookups,
  listProgramStandIns,
  type ScriptRun,
  selectOwnPaths,
  traceScript,
  ZERO_WEIGHT_CODE,
} from './trace.ts';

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
function listFaults(
  { executor, lab, standIns }: Rehearsal,
  { script, run }: ScriptResult,
): readonly Omit<Effect, 'outcome'>[] {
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
    const program = server && findPortServer(lab, server, lookup);
    // A server in a pool cannot fail alone. The same script is tried with the servers of its service's representative.
    if (!server || !program || isPooledServer(executor.lab, server.name)) return [];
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

/** Injects a fault into the copy. If that fails, it undoes whatever part has taken effect and returns false. */
async function tryToInject({ executor, bootTimeoutMs }: Rehearsal, fault: Fault): Promise<boolean> {
  const injector = faultInjectors[fault.kind];
  try {
    await injector.inject(executor, fault, []);
    return true;
  } catch (error) {
    ignoreObservationError(error);
    await injector.heal(executor, fault, [], bootTimeoutMs);
    return false;
  }
}

/** A stand-in program that makes no difference stays away until all have been tried, so that it cannot replace the next one. */
export async function takeDependenciesAway(rehearsal: Rehearsal, tests: readonly ScriptResult[]) {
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
      const isInjected = await tryToInject(rehearsal, fault);
      for (const test of own)
        for (const candidate of test.faults.filter((one) => one.fault === text))
          test.effects.push(
            isInjected ? await tryWithout(rehearsal, test, candidate) : { ...candidate, outcome: 'untried' },
          );
      const matters = own.some(({ effects }) => effects.some((e) => e.fault === text && e.outcome !== 'none'));
      if (matters) needed.add(text);
      if (!isInjected) continue;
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
  let isComplete = true;
  while (succeeded && isComplete && pending.length > 0) {
    for (const text of pending) {
      const fault = parseFaultOrThrow(executor.lab, text.replace('NODE', script.node));
      faults.set(text, fault);
      isComplete &&= await tryToInject(rehearsal, fault);
    }
    const run = await traceScript(executor, script);
    const lookups = listNetworkLookups(run, getNode(lab, script.node), lab).filter((lookup) => lookup.kind === 'host');
    pending = [...new Set(lookups.map((host) => formatHostLoss(rehearsal, host)))].filter((text) => !faults.has(text));
    succeeded = run.succeeded;
  }
  for (const fault of faults.values()) await faultInjectors[fault.kind].heal(executor, fault, [], bootTimeoutMs);
  if (succeeded && isComplete) return result;
  const outcome = succeeded ? 'untried' : 'redundant';
  return { ...result, effects: effects.map((one) => (hosts.includes(one) ? { ...one, outcome } : one)) };
}

export function isNeeded({ lab, needed }: Rehearsal, standIn: StandIn, notified: readonly ScriptResult[]): boolean {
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
