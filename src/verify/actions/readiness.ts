import { getSilentServerBudget } from '../../cluster/faults/server-effects.ts';
import { ignoreObservationError } from '../../core/errors/observation-error.ts';
import {
  getHostName,
  getNode,
  getRealServerPorts,
  getRoutingDomains,
  getVrrpMemberNames,
} from '../../core/model/lookup.ts';
import type { RoutingDomain } from '../../core/model/routing-protocols.ts';
import type { HealthTimers, RealServer, VirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { groupBy } from '../../core/util/lists.ts';
import { shellCommand } from '../../core/util/shell.ts';
import type { LabExecutor } from '../../deploy/lab-executor.ts';
import { getListenCondition, type ServerDefinition } from '../../nodes/apps/app.ts';
import { getServiceApp, serversByProtocol } from '../../nodes/apps/index.ts';
import { type CheckerProcess, type CheckerStatus, selectEntryCheckers } from '../../programs/drivers/checkers.ts';
import { findTableEntry, getTableEntryKey } from '../../programs/drivers/table-entry.ts';
import { getEligibleMasters, getHealthCheckingDirectors, isSoleMaster } from '../analysis/directors.ts';
import { findKeepalivedReadyUs, isStartupElectionOver } from '../analysis/keepalived-startup.ts';
import { readSeries } from '../analysis/samples.ts';
import { findServerWeight } from '../analysis/tables.ts';
import type { Testbed } from '../collect/testbed.ts';
import { extraWarmupMs, getAdjacencyBudget, getPropagationBudget, maxStartupElectionMs } from '../prediction/budget.ts';
import { listProbeSeries } from '../prediction/probe-series.ts';
import { PROBE_INTERVAL_MS } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import { waitForAddressMoves } from './floating-addresses.ts';
import { waitForBonds } from './node-state.ts';
import { waitForProxyServers } from './proxies.ts';
import { waitForDomain } from './routing.ts';
import { MIN_UPTIME_MS, waitForUnknownTimers } from './unknown-timers.ts';

export interface DirectorCheckers extends CheckerProcess {
  readonly director: string;
}

const PROCESS_START_TIMEOUT_MS = 3000;
/** A first check can fail because the lab is still starting. The server then has this long to come back. */
const STARTUP_RECOVERY_MS = 5000;
/** Some results are not logged, such as the success of a DNS_CHECK. */
const MAX_READ_INTERVAL_MS = 1000;
const MANY_CHECKERS = 40;
const MAX_READ_PAUSE_MS = 2000;

/** The latest reading of each director. */
const checkerReadings = new WeakMap<Testbed, Map<string, DirectorCheckers>>();

/** Returns the least time between two readings of the checkers. With hundreds, a reading costs more than running them all. */
export function getCheckerReadPauseMs(testbed: Testbed): number {
  const count = Math.max(0, ...[...(checkerReadings.get(testbed)?.values() ?? [])].map((r) => r.checkers?.length ?? 0));
  return count > MANY_CHECKERS ? Math.min(10 * count, MAX_READ_PAUSE_MS) : 0;
}

export async function readCheckerStates(executor: LabExecutor, director: string): Promise<DirectorCheckers> {
  const { tableManager } = getNode(executor.lab, director);
  if (!tableManager) return { director, ...(await executor.getAdmin(director).readCheckers()) };
  // It reports its results only through the table.
  const { code, stdout } = await executor.tryRun(
    director,
    shellCommand('ps -o etimes= -p "$(pgrep -ox "$1")"', tableManager.program),
  );
  return code === 0 ? { director, uptimeMs: 1000 * Number(stdout) } : { director };
}

/** Returns how long after it starts a checker can take to give a result. */
export function maxFirstResultMs(timers: HealthTimers): number {
  return extraWarmupMs(timers) + getSilentServerBudget(timers).ms;
}

/**
 * Returns whether a director that does not report its checkers has run long enough for its table to show their results. Checks that
 * run in turn can wait for each other's timeouts, but ldirectord puts a server in service only once it has passed (`ld_start`).
 */
export function hasFirstResults(recording: Recording, service: VirtualService, state: DirectorCheckers): boolean {
  const { director, uptimeMs = 0 } = state;
  if (!service.health) return true;
  if (uptimeMs >= maxFirstResultMs(service.health)) return true;
  const { roundMs: _, ...ownTimers } = service.health;
  const isInService = (server: RealServer) =>
    server.weight === 0 || Number(findServerWeight(recording.table(director), service, server)) > 0;
  return uptimeMs >= maxFirstResultMs(ownTimers) && service.realServers.every(isInService);
}

/**
 * Waits until all health checkers of these services pass, or one has run out of time, and returns their states. The deadlines
 * come from the timers that keepalived reports, which may differ from the lab file. Without `bail`, a failure does not end
 * the wait for the first results of the others. With `reusesReading`, it begins with the latest reading of each director.
 */
export async function waitForHealthResults(
  testbed: Testbed,
  services: readonly VirtualService[],
  { bail = false, reusesReading = false } = {},
): Promise<readonly DirectorCheckers[]> {
  const healthChecks = services.flatMap(({ health }) => health ?? []);
  const firstResultMs = healthChecks[0] ? Math.max(...healthChecks.map(maxFirstResultMs)) : PROCESS_START_TIMEOUT_MS;
  const startUs = await testbed.sync();
  const downSinceMs = new Map<string, number>();
  const getElapsedMs = () => (testbed.recording.nowUs - startUs) / 1000;
  const hasLoggedSince = (lineCount: number) =>
    testbed.recording
      .entries('log')
      .slice(lineCount)
      .some(({ text }) => /^keepalived: (?!.*Printing)/.test(text));
  for (let elapsedMs = 0, reuses = reusesReading; ; elapsedMs = getElapsedMs(), reuses = false) {
    const lineCount = testbed.recording.entries('log').length;
    const states = await readServiceCheckers(testbed, services, [], reuses);
    const isAnyActive = states.some(({ checkers }) => checkers?.some((c) => c.state !== 'suspended'));
    const deadlinesMs = states.flatMap((state) => {
      const { director, uptimeMs, checkers } = state;
      if (uptimeMs === undefined) return PROCESS_START_TIMEOUT_MS;
      const hasTableManager = getNode(testbed.lab, director).tableManager !== undefined;
      const isSettled = (service: VirtualService) => hasFirstResults(testbed.recording, service, state);
      if (hasTableManager && uptimeMs >= PROCESS_START_TIMEOUT_MS && services.every(isSettled)) return [];
      if (!checkers) return PROCESS_START_TIMEOUT_MS + (uptimeMs < firstResultMs ? firstResultMs : 0);
      return checkers.flatMap((checker, i) => {
        const key = `${director} ${i}`;
        if (checker.state !== 'down') downSinceMs.delete(key);
        else if (!downSinceMs.has(key)) downSinceMs.set(key, elapsedMs);
        if (checker.state === 'passing' || (checker.state === 'suspended' && isAnyActive)) return [];
        return getDeadlineMs(checker, downSinceMs.get(key));
      });
    });
    const pending = bail ? [] : states.flatMap(({ checkers = [] }) => checkers.filter((c) => c.state === 'pending'));
    const deadlineMs = Math.max(Math.min(...deadlinesMs), ...pending.map((c) => getDeadlineMs(c, undefined)));
    if (deadlinesMs.length === 0 || elapsedMs > deadlineMs) return states;
    const pauseMs = getCheckerReadPauseMs(testbed);
    if (pauseMs > 0) await testbed.clock.sleep(pauseMs, testbed.signal);
    const remainingMs = Math.max(0, deadlineMs - getElapsedMs());
    await testbed.waitUntil(() => hasLoggedSince(lineCount), Math.min(MAX_READ_INTERVAL_MS, remainingMs));
  }
}

/** Returns how long to wait for a checker to pass. One that was down from the start gets another full round. */
function getDeadlineMs(checker: CheckerStatus, downSinceMs: number | undefined): number {
  const roundMs =
    checker.timeoutMs + Math.max(checker.retryDelayMs, checker.intervalMs) + checker.pages * checker.intervalMs;
  if (downSinceMs === undefined) return PROCESS_START_TIMEOUT_MS + maxFirstResultMs(checker) + roundMs;
  return downSinceMs === 0 ? roundMs : downSinceMs + Math.min(roundMs, STARTUP_RECOVERY_MS);
}

/** Reads the checkers of these services on the directors that run them, other than the `excluded` ones. */
export function readServiceCheckers(
  testbed: Testbed,
  services: readonly VirtualService[],
  excluded: readonly string[] = [],
  reusesReading = false,
): Promise<readonly DirectorCheckers[]> {
  const readings = checkerReadings.get(testbed) ?? new Map<string, DirectorCheckers>();
  const read = async (director: string) => {
    const reading = (reusesReading && readings.get(director)) || (await readCheckerStates(testbed, director));
    checkerReadings.set(testbed, readings.set(director, reading));
    if (reading.checkers) await testbed.refresh();
    return selectServiceCheckers(testbed.recording, reading, services);
  };
  const directors = listCheckingDirectors(testbed.recording, services);
  return Promise.all(directors.filter((name) => !excluded.includes(name)).map(read));
}

/** Lists the names of the directors that may run health checks for these services. */
export function listCheckingDirectors(recording: Recording, services: readonly VirtualService[]): readonly string[] {
  const directors = services.flatMap((service) =>
    getHealthCheckingDirectors(recording, service).filter((director) => service.health || director.keepalived),
  );
  return [...new Set(directors.map(({ name }) => name))];
}

/** Returns a director's reading with only the checkers of these services. */
export function selectServiceCheckers(
  recording: Recording,
  reading: DirectorCheckers,
  services: readonly VirtualService[],
): DirectorCheckers {
  const { director, checkers } = reading;
  if (!checkers) return reading;
  const table = recording.table(director);
  const select = (service: VirtualService) => {
    const entry = findTableEntry(table, service)?.entry ?? getTableEntryKey(service);
    return selectEntryCheckers(checkers, entry, service.realServers);
  };
  return { ...reading, checkers: [...new Set(services.flatMap(select))] };
}

/** Time allowed for the programs of a new lab to start listening. */
const LISTEN_TIMEOUT_MS = 5000;
/** Time allowed for a custom server to start serving. */
const CUSTOM_STARTUP_MS = 25_000;
/** Time allowed for the bonds of a new lab to negotiate. */
const LACP_STARTUP_MS = 10_000;
/**
 * Waits until the real servers of these services are listening. A node is ready as soon as its programs start, which can
 * be earlier. Returns silently on timeout; the checks report the problem.
 */
export async function waitForServersListening(testbed: Testbed, services: readonly VirtualService[]): Promise<void> {
  const listeners = services.flatMap((service) => {
    const server = getServiceApp(service);
    const servers = server.program === undefined ? [] : service.realServers;
    return servers.flatMap((r) =>
      getRealServerPorts(service, r).map((port) => ({ node: getHostName(testbed.lab, r.node), server, port })),
    );
  });
  await Promise.all([...groupBy(listeners, ({ node }) => node)].map(([node, own]) => waitForPorts(testbed, node, own)));
}

/** Waits until the outside host of an SNAT rule is listening. */
export function waitForOutsideListening(testbed: Testbed, { outside }: SnatRule): Promise<void> {
  const { serve } = getNode(testbed.lab, outside);
  const listeners = serve.map(({ port, protocol }) => ({ server: serversByProtocol[protocol], port }));
  return waitForPorts(testbed, outside, listeners);
}

async function waitForPorts(
  testbed: Testbed,
  node: string,
  listeners: readonly { server: ServerDefinition; port: number }[],
): Promise<void> {
  const timeoutMs = Math.max(LISTEN_TIMEOUT_MS, ...listeners.map(({ server }) => server.startTimeoutMs ?? 0));
  const conditions = new Set(listeners.map(({ server, port }) => getListenCondition(server, port)));
  const command = ['timeout', String(timeoutMs / 1000), 'nodectl', 'await', ...conditions];
  // The checks report missing nodes.
  await testbed.tryRun(node, command).catch(() => undefined);
}

/** Matches START_DEADLINE_MS in init.c. Creating VMAC devices takes seconds on an emulated CPU. */
export const KEEPALIVED_START_TIMEOUT_MS = 60_000;

// The following waits return silently on timeout, because the checks report the problem.

export async function waitForKeepalivedStartup(testbed: Testbed, directors: readonly string[]): Promise<void> {
  const haveStarted = (recording: Recording) =>
    directors.every((name) => Number.isFinite(findKeepalivedReadyUs(recording, name)));
  await testbed.waitUntil(haveStarted, KEEPALIVED_START_TIMEOUT_MS);
}

/** Waits until the election is over and `node` (by default, the expected master) is the only director sending adverts. */
export async function waitForSoleMaster(testbed: Testbed, vrrp: VrrpInstance, node?: string): Promise<void> {
  const eligible = node === undefined ? getEligibleMasters(vrrp) : [node];
  await waitForKeepalivedStartup(testbed, getVrrpMemberNames(vrrp));
  const isElected = (recording: Recording) =>
    isStartupElectionOver(recording, vrrp) && eligible.some((name) => isSoleMaster(recording, vrrp, name));
  await testbed.waitUntil(isElected, maxStartupElectionMs(vrrp));
  await waitForAddressMoves(testbed);
}

/** Waits until every router has routes to all directors, with BFD up if configured. */
export async function waitForRoutes(testbed: Testbed, domain: RoutingDomain): Promise<void> {
  const timeoutMs = 2 * (getAdjacencyBudget(domain).ms + getPropagationBudget(domain).ms);
  await waitForDomain(testbed, domain, timeoutMs).catch(ignoreObservationError);
}

export async function waitForMastersAndRoutes(testbed: Testbed): Promise<void> {
  await Promise.all([
    ...testbed.lab.vrrp.map((vrrp) => waitForSoleMaster(testbed, vrrp).catch(ignoreObservationError)),
    ...getRoutingDomains(testbed.lab).map((domain) => waitForRoutes(testbed, domain)),
  ]);
}

/**
 * Waits until the lab has come up, or has settled after a change that it is not tested for: servers, bonds, masters,
 * routes and health checks. It then starts the probes, and waits for their first responses.
 */
export async function waitForLab(testbed: Testbed): Promise<void> {
  const { lab } = testbed;
  const waits = [
    waitForServersListening(testbed, lab.services),
    waitForProxyServers(testbed),
    ...lab.nodes.map((node) => waitForBonds(testbed, node, LACP_STARTUP_MS)),
    waitForMastersAndRoutes(testbed),
  ];
  await Promise.all(waits.map((wait) => wait.catch(ignoreObservationError)));
  await waitForHealthResults(testbed, lab.services, { bail: true }).catch(ignoreObservationError);
  const series = listProbeSeries(lab);
  const startUs = await testbed.sync();
  await testbed.probes.setRates({ series, urgent: series });
  const hasResponded = (recording: Recording) =>
    series.every((s) => readSeries(recording, s, { startUs, endUs: Infinity }).samples.some(({ ok }) => ok));
  const startupMs = lab.services.some((s) => s.hasCustomServers) ? CUSTOM_STARTUP_MS : LISTEN_TIMEOUT_MS;
  await testbed.waitUntil(hasResponded, startupMs + PROBE_INTERVAL_MS * series.length);
  await testbed.probes.setRates({ series });
  await waitForUnknownTimers(testbed, MIN_UPTIME_MS.afterStart);
}
