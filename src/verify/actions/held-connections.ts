// The connections and UDP flows that stay open during a step.

import { getProxyServerPort } from '../../cluster/faults/fault.ts';
import { mayEnableSloppyTcp } from '../../cluster/provision/sloppy-tcp.ts';
import { SOURCE_ADDRESS_COUNT } from '../../core/model/client-addresses.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getAddressFamily,
  getDirectors,
  getNode,
  getPrimaryClient,
  parseRealServerKey,
} from '../../core/model/lookup.ts';
import { type BlackBoxService, isVirtualService, type Service } from '../../core/model/service.ts';
import type { Fault, FaultStep } from '../../core/model/step.ts';
import { groupBy, sum } from '../../core/util/lists.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { createCommandChange } from '../../deploy/changes.ts';
import { canHoldIdleConnections, getServiceApp, isConnectionless } from '../../nodes/apps/index.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { parseProxyDurationMs } from '../../programs/common/proxy-config.ts';
import { PROXY_PROGRAMS } from '../../programs/index.ts';
import { getActiveDirectors } from '../analysis/directors.ts';
import { createFaultPathTest, findStruckPort } from '../analysis/fault-path.ts';
import { getRequestTimeoutMs } from '../analysis/requests.ts';
import { listExpectedServers } from '../analysis/responses.ts';
import { isHeld, listHeldConnections, type ProbeSeries, readSeries, readStepSamples } from '../analysis/samples.ts';
import { listServersInService } from '../analysis/tables.ts';
import type { Testbed } from '../collect/testbed.ts';
import { SCHEDULING_MARGIN_MS } from '../prediction/budget.ts';
import { isGraceful, type Phase } from '../prediction/phases.ts';
import { listProbeSeries, needsConnectionToEachServer } from '../prediction/probe-series.ts';
import { WATCH_MS } from '../prediction/transitions.ts';
import type { ProbeSample } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import type { Action } from './action.ts';
import { addClientAddresses } from './requests.ts';
import { readChange } from './settle.ts';

/** Of more servers, the target of a fault and the first ones that are reached get a held connection. */
const MAX_HELD_SERVERS = 8;

/** Returns how many active and idle connections a step holds for a series. */
function countHeldConnections(lab: Lab, step: FaultStep, service: Service, serverCount: number) {
  const active = getServiceApp(service).countPersistentFlows(Math.max(step.flows, serverCount));
  // A server or a director may close an idle connection for reasons of its own.
  const mayTimeOut =
    service.hasCustomServers || lab.timeouts || (isVirtualService(service) && service.establishedTimeoutMs);
  const hasIdle =
    canHoldIdleConnections(service) && (step.flow !== undefined || step.failback?.flow !== undefined || !mayTimeOut);
  return { active, idle: hasIdle ? Math.ceil(active / 4) : 0 };
}

/** Opens held connections until each series has its number, and waits for their first responses. */
export async function holdConnectionsOpen(
  testbed: Testbed,
  wanted: readonly (ProbeSeries & { readonly active: number; readonly idle: number })[],
): Promise<void> {
  const startUs = await testbed.sync();
  await Promise.all(wanted.map(({ active, idle, ...series }) => testbed.probes.hold(series, active, idle)));
  const isOpen = (recording: Recording, series: (typeof wanted)[number]) => {
    const samples = readStepSamples(recording, series);
    if (isConnectionless(series.service)) return groupByConnection(recording, series, startUs).size >= series.active;
    const ended = samples.filter((s) => isHeld(s) && s.at >= startUs && (!s.ok || s.why === 'finished'));
    return listHeldConnections(samples).filter(({ ok }) => ok).length + ended.length >= series.active + series.idle;
  };
  const timeoutMs = Math.max(0, ...wanted.map(({ service }) => getRequestTimeoutMs(service, WATCH_MS)));
  await testbed.waitUntil((recording) => wanted.every((series) => isOpen(recording, series)), timeoutMs);
}

/** Returns the samples of each open active connection, or of each UDP flow since `startUs`, by its source port. */
function groupByConnection(recording: Recording, series: ProbeSeries, startUs: number) {
  const samples = readStepSamples(recording, series);
  const open = new Set(listHeldConnections(samples).flatMap(({ ok, port }) => (ok ? port : [])));
  const own = samples.filter(
    (s) => (s.kind === 'held' && open.has(s.port)) || (s.kind === 'stream' && s.at >= startUs),
  );
  return groupBy(own, ({ port = 0 }) => port);
}

function listResponders(samples: readonly ProbeSample[]): readonly string[] {
  return samples.flatMap(({ server }) => (server ? parseRealServerKey(server).node : []));
}

/** The probe's requests of this period show which servers its address reaches. */
const HISTORY_US = 10_000_000;

function listRecentResponders(recording: Recording, series: ProbeSeries): readonly string[] {
  const { samples } = readSeries(recording, series, { startUs: recording.nowUs - HISTORY_US, endUs: Infinity });
  return [...new Set(listResponders(samples))];
}

/** Lists the nodes that serve a service now, beginning with the target of the next fault. */
function listServingNodes(recording: Recording, series: ProbeSeries, { fault, heals }: Phase): readonly string[] {
  const { service } = series;
  // The next fault may strike another port of a node, but the port that is about to be healed takes no connections.
  const leavesNodeInService = (one: Fault) => !heals && getProxyServerPort(one) !== undefined;
  const faulty = recording.faultsAt().flatMap((one) => (leavesNodeInService(one) ? [] : one.node));
  const directors = getDirectors(recording.lab).flatMap(({ name }) => (faulty.includes(name) ? [] : name));
  const nodes = isVirtualService(service)
    ? directors.flatMap((name) => listServersInService(recording, service, [name], Infinity)).map(({ node }) => node)
    : [
        ...listExpectedServers(recording, service),
        ...((service as BlackBoxService).alternateServers ?? []),
        // A spare server may have taken over.
        ...(faulty[0] ? listRecentResponders(recording, series) : []),
      ];
  return [...new Set([fault.node, ...nodes])].filter((node) => nodes.includes(node) && !faulty.includes(node));
}

/** Returns the target of a fault if connections can go through it, although it is none of their servers. */
function findForwardingTarget(recording: Recording, { service }: ProbeSeries, { fault, heals, lab }: Phase) {
  if (heals || recording.faultsAt().some(({ node }) => node === fault.node)) return undefined;
  const { kind } = getNode(lab, fault.node);
  const isActive = () => getActiveDirectors(recording, service).some(({ name }) => name === fault.node);
  return kind === 'switch' || (kind === 'director' && isActive()) ? fault.node : undefined;
}

/** Where the held connections of a series go. */
interface HeldPaths {
  readonly service: string;
  readonly client: string;
  /** The servers, and the target of the fault, that none could be made to reach. */
  readonly missed: readonly string[];
  readonly reachesTarget: boolean;
  /** Set if only other addresses of the client reach the target, and the probe's new requests could not be moved to one. */
  readonly isHiddenFromProbe?: true;
}

/**
 * Holds a connection or a UDP flow to every server of these series, and one through the target of the fault. If responses do not
 * name their server, it opens one for each real server, and leaves the others to the scheduler.
 */
export function createHoldAction(phase: Phase, all: readonly ProbeSeries[] = []): Action<readonly HeldPaths[]> {
  const run = async (testbed: Testbed) => {
    const startUs = await testbed.sync();
    const wanted = all.map(({ service, client }) => {
      const needsEach = needsConnectionToEachServer(testbed.lab, phase.step, service);
      const servers = needsEach ? listServingNodes(testbed.recording, { service, client }, phase) : [];
      // A proxy may limit the connections of a client, so it gets only those that reach another server.
      const serverCount = isVirtualService(service) ? Math.min(servers.length, MAX_HELD_SERVERS) : 1;
      const counts = countHeldConnections(testbed.lab, phase.step, service, serverCount);
      return { service, client, servers, ...counts };
    });
    await holdConnectionsOpen(testbed, wanted);
    const isTarget = (name: string) => name === phase.fault.node;
    // These may reach the target only from the client's own address, and a move applies to all services of a VIP.
    const pinned = wanted.filter(
      (series) => series.servers.some(isTarget) && listRecentResponders(testbed.recording, series).every(isTarget),
    );
    const paths: HeldPaths[] = [];
    for (const { servers, service, client } of wanted) {
      const mayMove = !pinned.some(
        (other) => other.service !== service && other.client === client && other.service.vip === service.vip,
      );
      const reach = await holdToMissedNodes(testbed, phase, { service, client, servers, mayMove }, startUs);
      paths.push({ service: service.name, client, ...reach });
    }
    return paths;
  };
  return { name: `hold connections (${phase.key})`, run };
}

/** A director that schedules a moved connection again can pick its server by chance, but not for this many of one server. */
const MIN_RESCHEDULED_CONNECTIONS = 6;

/** Returns whether open connections must survive a fault that may make another director schedule them again. */
function maySurviveByChance({ lab, step, fault }: Phase, { service }: ProbeSeries): boolean {
  if (step.flow !== 'survives' || !isVirtualService(service)) return false;
  const directors = getDirectors(lab);
  const isRescheduled = service.protocol === 'tcp' ? directors.some(mayEnableSloppyTcp) : service.app === 'http3';
  return isRescheduled && directors.some(({ name }) => name === fault.node);
}

/** Opens more connections until a series reaches these servers and the target of the fault. */
async function holdToMissedNodes(
  testbed: Testbed,
  phase: Phase,
  { servers, mayMove, ...series }: ProbeSeries & { readonly servers: readonly string[]; readonly mayMove: boolean },
  startUs: number,
): Promise<Omit<HeldPaths, 'service' | 'client'>> {
  const { fault, step } = phase;
  const { service, client } = series;
  const listConnections = () => groupByConnection(testbed.recording, series, startUs);
  if (listConnections().size === 0) return { missed: [], reachesTarget: false };
  const forwarder = findForwardingTarget(testbed.recording, series, phase);
  const isTarget = (name: string) => name === fault.node;
  const namesServers = listResponders([...listConnections().values()].flat()).length > 0;
  const nodes = [...new Set([forwarder ?? [], servers.filter((name) => namesServers || isTarget(name))].flat())];
  // Any request shows its director. Other nodes may show only in the handshake, which can be older than this step.
  const isDirector = getNode(testbed.lab, fault.node).kind === 'director';
  const period = { startUs: isDirector ? testbed.recording.stepStartUs : 0 };
  // A built-in real server is the end of its path, so its name in a response says all.
  const isNamedByResponse = namesServers && !forwarder && isVirtualService(service) && !service.hasCustomServers;
  const needsPackets = nodes.some(isTarget) && (isDirector || !isNamedByResponse);
  /** Returns the nodes that each connection reaches, by its port. */
  const readReached = async () => {
    // The probe reports a connection before the capture has its frames.
    const connections = listConnections();
    await testbed.sync();
    const isOnPath = needsPackets ? createFaultPathTest(testbed.recording, series, fault, period) : undefined;
    const listNodes = (samples: readonly ProbeSample[]) => [
      // The name of the target does not show which of its ports has responded.
      ...listResponders(samples).filter((name) => !isTarget(name) || findStruckPort(service, fault) === undefined),
      ...(isOnPath?.(samples) ? [fault.node] : []),
    ];
    return new Map([...connections].map(([port, samples]) => [port, listNodes(samples)]));
  };
  const reached = await readReached();
  const listMissed = (names: readonly string[]) => names.filter((name) => ![...reached.values()].flat().includes(name));
  const unreached = listMissed(nodes.filter((name) => !isTarget(name)));
  const byPreference = [...nodes.filter((name) => !unreached.includes(name)), ...unreached];
  const sought = byPreference.slice(0, MAX_HELD_SERVERS + (forwarder ? 1 : 0));
  const follows = (names: readonly string[], path: readonly string[]) => path.every((name) => names.includes(name));
  /** Lists the paths, each as the nodes on it, that need another connection. */
  const listWantedPaths = () => {
    const paths = listMissed(sought).map((name) => [name]);
    const targetPath = [...reached.values()].find((names) => names.some(isTarget));
    if (!targetPath || !maySurviveByChance(phase, series)) return paths;
    const count = [...reached.values()].filter((names) => follows(names, targetPath)).length;
    return count < MIN_RESCHEDULED_CONNECTIONS ? [...paths, targetPath] : paths;
  };
  const trySources = async (sources: string[]) => {
    for (let round = 0; sources.length > 0 && listWantedPaths().length > 0; round++) {
      // A flow begins with the probe's next request, so rounds of one size would keep in step with a rotation.
      const flowCount = 1 + (round % 3);
      // Each round reads the capture, which grows meanwhile, so a path that needs several connections gets them together.
      const connectionCount = listMissed(sought).length > 0 ? 1 : MIN_RESCHEDULED_CONNECTIONS;
      const count = isConnectionless(service) ? flowCount : connectionCount;
      const areOpen = await addConnections(testbed, series, sources.splice(0, count), startUs);
      for (const [port, names] of await readReached()) {
        if (reached.has(port)) continue;
        if (listWantedPaths().some((path) => follows(names, path))) reached.set(port, names);
        else testbed.probes.drop(series, port);
      }
      await testbed.probes.sync();
      if (!areOpen) return;
    }
  };
  const recent = listRecentResponders(testbed.recording, series);
  const missesTarget = () => listMissed(nodes).some(isTarget);
  const mayVaryByPort = recent.length > 1 || listMissed(recent).length > 0 || missesTarget();
  if (mayVaryByPort || maySurviveByChance(phase, series)) await trySources(Array(SOURCE_ADDRESS_COUNT).fill(''));
  const isJudged = (step.flow ?? step.failback?.flow) !== undefined || isConnectionless(service);
  const probeMissesTarget = missesTarget();
  const isFailure = !phase.heals && !isGraceful(fault);
  const needsTarget = isFailure || forwarder !== undefined || (step.outage !== undefined && !isVirtualService(service));
  // A router, a scheduler or a proxy may hash only the addresses.
  const needsAddresses = (isJudged && listMissed(sought).length > 0) || (needsTarget && probeMissesTarget);
  if (needsAddresses && client === getPrimaryClient(testbed.lab, service).name)
    await trySources([...(await addClientAddresses(testbed, service))]);
  const reachesTarget = nodes.some(isTarget) && !missesTarget();
  const paths = { missed: listMissed(nodes), reachesTarget };
  if (!needsTarget || !probeMissesTarget || !reachesTarget) return paths;
  const [port] = [...reached].find(([, names]) => names.some(isTarget)) ?? [];
  const source = findSourceAddress(testbed.recording, service, port, startUs);
  const isMoved = isFailure && mayMove && source !== undefined && (await moveProbe(testbed, series, source));
  return isMoved ? paths : { ...paths, isHiddenFromProbe: true };
}

/** Returns the address from which the client has opened the connection with this source port. */
function findSourceAddress(recording: Recording, { vip }: Service, port: number | undefined, startUs: number) {
  const request = recording.packets({ startUs }).find((p) => 'srcPort' in p && p.dst === vip && p.srcPort === port);
  return request && 'srcPort' in request ? request.src : undefined;
}

/** Marks the routes of `moveProbe`. No routing daemon uses this number (/etc/iproute2/rt_protos). */
const ROUTE_PROTOCOL = '77';

function createProbeMove({ client, service: { vip } }: ProbeSeries) {
  const undo = ['ip', `-${getAddressFamily(vip)}`, 'route', 'flush', vip, 'proto', ROUTE_PROTOCOL];
  return createCommandChange(`the source address of ${client} for ${vip}`, client, undo);
}

function isProbeMoved({ changes }: Testbed, series: ProbeSeries): boolean {
  return changes.activeDescriptions.includes(createProbeMove(series).change.what);
}

/**
 * Makes a client's new connections to a VIP come from another of its addresses, so that the probe uses the part that fails.
 * @returns False if another service on that VIP has already chosen one.
 */
async function moveProbe(testbed: Testbed, series: ProbeSeries, source: string): Promise<boolean> {
  if (isProbeMoved(testbed, series)) return false;
  const { client, service } = series;
  // IPv6 has no order among routes with the same metric.
  const metric = getAddressFamily(service.vip) === 6 ? '1' : '0';
  const script = `ip route prepend "$1" $(ip -oneline route get "$1" from "$2" | grep -oE ' (via( inet6)?|dev) [^ ]+') src "$2" metric "$3" proto ${ROUTE_PROTOCOL}`;
  const command = shellCommand(script, service.vip, source, metric);
  await testbed.changes.apply([createProbeMove(series)], (executor) => executor.run(client, command));
  return true;
}

/** Returns the probes of these series to their clients' own addresses. */
export async function restoreProbes(testbed: Testbed, all: readonly ProbeSeries[]): Promise<void> {
  for (const series of all) if (isProbeMoved(testbed, series)) await testbed.changes.undo([createProbeMove(series)]);
}

/** Opens a connection from each source. Returns whether all have opened. */
async function addConnections(testbed: Testbed, series: ProbeSeries, sources: readonly string[], startUs: number) {
  const known = groupByConnection(testbed.recording, series, startUs);
  const countAdded = (recording: Recording) =>
    [...groupByConnection(recording, series, startUs).keys()].filter((port) => !known.has(port)).length;
  await testbed.sleep(sources.length * (series.service.requestPauseMs ?? 0));
  for (const source of sources) testbed.probes.add(series, source);
  const timeoutMs = getRequestTimeoutMs(series.service, WATCH_MS);
  return testbed.waitUntil((recording) => countAdded(recording) >= sources.length, timeoutMs);
}

/** Sends a request on every held connection, and gives up on those that do not respond within their `timeoutMs`. */
export async function testHeldConnections(
  testbed: Testbed,
  held: readonly (ProbeSeries & { readonly timeoutMs: number })[],
): Promise<void> {
  const wakeUs = await testbed.sync();
  for (const series of held) testbed.probes.wake(series);
  const hasSilent = (recording: Recording, series: ProbeSeries) => {
    const samples = readStepSamples(recording, series);
    return listHeldConnections(samples).some((s) => s.ok && s.end < wakeUs);
  };
  const isDecided = (recording: Recording) =>
    held.every((s) => !hasSilent(recording, s) || recording.nowUs > wakeUs + 1000 * s.timeoutMs);
  await testbed.waitUntil(isDecided, Math.max(0, ...held.map(({ timeoutMs }) => timeoutMs)) + SCHEDULING_MARGIN_MS);
  for (const series of held) testbed.probes.expire(series, series.timeoutMs - SILENCE_MARGIN_MS, wakeUs);
}

/** A request can follow the command that asks for it by this much. */
const SILENCE_MARGIN_MS = 200;

/** The setting after which a reloaded proxy closes the connections of its old workers. */
interface ShutdownTimer {
  /** As `FILE:LINE`. */
  readonly location: string;
  readonly statement: string;
  readonly timeoutMs: number;
  readonly hasExpired: boolean;
}

/** The longest timer that a step waits for: if it says what must happen to connections, and otherwise. */
const MAX_SHUTDOWN_WAIT_MS = { judged: 3_600_000, measured: 60_000 };

/** After the reload of a proxy, waits until its old workers must have exited, if they still have a held connection. */
export function createShutdownWaitAction(phase: Phase): Action<ShutdownTimer | undefined> {
  const { lab, step, fault, heals, key } = phase;
  const run = async (testbed: Testbed) => {
    const timer = findShutdownTimer(lab, fault);
    if (!timer) return undefined;
    const { recording } = testbed;
    const open = listProbeSeries(lab, step).flatMap((series) => {
      const samples = readStepSamples(recording, series);
      return listHeldConnections(samples).flatMap(({ ok, port = 0 }) => (ok ? { series, port } : []));
    });
    const remainingMs = timer.timeoutMs - (recording.nowUs - readChange(recording, phase).endUs) / 1000;
    if (remainingMs > 0 && !open[0]) return undefined;
    const isRepeat = heals || (step.faults.length > 1 && !step.flow);
    const hasExpired = !isRepeat && timer.timeoutMs <= MAX_SHUTDOWN_WAIT_MS[step.flow ? 'judged' : 'measured'];
    if (hasExpired) await testbed.sleep(Math.max(0, remainingMs + SCHEDULING_MARGIN_MS));
    // The timer would otherwise close them in a later state, which has nothing to do with it.
    else if (isRepeat || !step.flow) for (const { series, port } of open) testbed.probes.drop(series, port);
    return isRepeat ? undefined : { ...timer, hasExpired };
  };
  return { name: `wait for the old workers (${key})`, run };
}

export function findShutdownTimer(
  lab: Lab,
  fault: Pick<Fault, 'node' | 'program'>,
): Omit<ShutdownTimer, 'hasExpired'> | undefined {
  const { files, programs } = getNode(lab, fault.node);
  const paths = programs?.find(({ name }) => name === fault.program)?.configPaths ?? [];
  const own = Object.entries(files).filter(([path]) => paths.some((prefix) => path.startsWith(prefix)));
  const lines = own.flatMap(([, file]) => {
    const texts = readFileText(file).split('\n');
    return texts.map((text, i) => ({ location: `${file.path}:${i + 1}`, text: text.replace(/#.*/, '') }));
  });
  for (const { location, text } of lines.toReversed())
    for (const { pattern, unitMs } of PROXY_PROGRAMS.map((proxy) => proxy.shutdownTimeout).toReversed()) {
      const [statement = '', value = ''] = pattern.exec(text) ?? [];
      const timeoutMs = sum((value.match(/\d+[a-z]*/g) ?? []).map((part) => parseProxyDurationMs(part, unitMs) ?? 0));
      if (timeoutMs) return { location, statement, timeoutMs };
    }
  return undefined;
}
