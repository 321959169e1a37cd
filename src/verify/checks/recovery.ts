import { ObservationError } from '../../core/errors/observation-error.ts';
import { findRoutingDomain, getDirectors, getRealServerName } from '../../core/model/lookup.ts';
import { getSchedulableServers } from '../../core/model/scheduling.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { formatMs } from '../../core/net/duration.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { findRealServerRow, findTableEntry } from '../../nodes/drivers/table-entry.ts';
import { schedulesBySource } from '../analysis/client-addresses.ts';
import type { TimingFailure } from '../analysis/stalls.ts';
import { minFailureDetectionMs } from '../prediction/budget.ts';
import { PROBE_INTERVAL_MS, PROBE_TIMEOUT_MS, type ProbeSample } from '../recording/probe-sample.ts';
import type { Recording } from '../recording/recording.ts';
import type { Evaluation } from './check.ts';

/** A process on a client that opens a connection every `intervalMs`, to each of its services in turn. */
export interface Probe {
  /** The name of its collector. */
  readonly name: string;
  readonly client: string;
  readonly services: readonly [VirtualService, ...VirtualService[]];
  readonly intervalMs: number;
}

/** How long to keep recording past a budget, in order to report the size of the overrun. */
export const OVERTIME_MS = 5000;
/** How long to observe a service if no timer says when a fault takes effect. */
export const WATCH_MS = 3000;
/** The fewest consecutive results that show a service to be up, or down. */
export const STEADY_SAMPLE_COUNT = 10;
/** The accepted probability that no request happens to take a particular path. */
const MISS_PROBABILITY = 1e-4;
/** Bounds the wait for a server with a tiny share: 30 s at the default interval. */
const MAX_PATH_SAMPLES = 1200;

export function probeIntervalMs(service: VirtualService): number {
  return getServiceApp(service).probeIntervalMs ?? PROBE_INTERVAL_MS;
}

/** Each phase has its own probe, because connections held through a recovery must be opened before it. */
export function getFaultProbe(service: VirtualService, client: string, phase: 'fault' | 'heal' = 'fault'): Probe {
  return { name: `probe ${phase} ${service.name}`, client, services: [service], intervalMs: probeIntervalMs(service) };
}

/**
 * Returns the samples of a probe. `requests` has its new connections in order, up to the first that is still open: a
 * loss is reported only after its timeout, so later successes prove nothing yet.
 * @throws ObservationError if the probe is not running.
 */
export function readProbe(recording: Recording, { name, client }: Pick<Probe, 'name' | 'client'>) {
  const collector = recording.findCollector(name, client);
  if (collector?.state !== 'started')
    throw new ObservationError(`the probe on ${client} ${collector ? 'ended' : 'did not start'}`);
  const samples = recording
    .samples(collector.timeUs)
    .filter(({ probe, node }) => probe === name && node === client)
    .map(({ sample }) => sample);
  const ordered = samples.filter((s) => s.kind === 'new').sort((a, b) => a.n - b.n);
  return { samples, requests: ordered.filter((s, i) => s.n === i + 1) };
}

/** Returns an inconclusive result if the probe hangs, or once sent no request for longer than `maxPauseMs`. */
export function findProbePause(
  { nowUs }: Recording,
  { client }: Probe,
  requests: readonly ProbeSample[],
  maxPauseMs = PROBE_TIMEOUT_MS,
): Evaluation | undefined {
  const late = requests.find((s) => s.lag > 1000 * maxPauseMs);
  const lastUs = requests.at(-1)?.at;
  if (lastUs === undefined) return { verdict: 'inconclusive', actual: `the probe on ${client} reported no results` };
  if (!late && nowUs - lastUs <= 1000 * WATCH_MS) return undefined;
  const [startUs, endUs] = late ? [late.at - late.lag, late.at] : [lastUs, nowUs];
  const pauseMs = (endUs - startUs) / 1000;
  return {
    verdict: 'inconclusive',
    actual: `the probe on ${client} hung for ${formatMs(pauseMs)}`,
    final: late !== undefined,
    timing: { startUs, endUs, nodes: [client], delayMs: pauseMs - maxPauseMs },
  };
}

/** Returns how many requests it takes until the path with the smallest share has almost certainly had one. */
function countRequestsForAllPaths(service: VirtualService, weights: readonly number[], directorCount: number): number {
  const shares = service.scheduler === 'rr' ? weights.map(() => 1) : weights;
  const hasOneServer = schedulesBySource(service) || shares.length === 0;
  const share = hasOneServer ? 1 : Math.min(...shares) / shares.reduce((sum, weight) => sum + weight);
  return Math.min(MAX_PATH_SAMPLES, Math.floor(Math.log(MISS_PROBABILITY) / Math.log(1 - share / directorCount)) + 1);
}

/** Returns how long `hasRecovered` can take after the last loss. */
export function maxRecoveryConfirmationMs(intervalMs: number): number {
  return MAX_PATH_SAMPLES * intervalMs + PROBE_TIMEOUT_MS;
}

/** Returns the real servers that get traffic according to each recorded table, or else according to the lab. */
function listScheduledServers(recording: Recording, service: VirtualService) {
  const lists = getDirectors(recording.lab).flatMap(({ name }) => {
    const match = recording.isCollecting('table', name) && findTableEntry(recording.table(name), service);
    if (!match) return [];
    const names = new Map(service.realServers.map((r) => [findRealServerRow(match.entry, r), getRealServerName(r)]));
    const rows = match.entry.realServers.filter((row) => row.weight > 0);
    return [rows.map((row) => ({ name: names.get(row) ?? row.address, weight: row.weight }))];
  });
  return lists.length > 0 ? lists : [getSchedulableServers(service).map((r) => ({ ...r, name: getRealServerName(r) }))];
}

export function hasServerInService(recording: Recording, service: VirtualService): boolean {
  return listScheduledServers(recording, service).some((servers) => servers.length > 0);
}

/**
 * Returns whether every path that still gets traffic has worked since both the last loss and `settledUs`, when the
 * timers that could undo a recovery have expired. Either each real server responded by name, or so many requests
 * succeeded that each pair of ECMP director and real server had its turn.
 */
export function hasRecovered(
  recording: Recording,
  service: VirtualService,
  requests: readonly ProbeSample[],
  settledUs: number,
  minCount = STEADY_SAMPLE_COUNT,
): boolean {
  const successes = requests.slice(requests.findLastIndex((s) => !s.ok || s.at < settledUs) + 1);
  const lossesUs = requests.filter((s) => !s.ok).map((s) => s.at);
  // If losses come and go, the service must stay up for clearly longer than it did between them.
  const longestLullUs = lossesUs.reduce((maxUs, timeUs, i) => Math.max(maxUs, timeUs - (lossesUs[i - 1] ?? timeUs)), 0);
  const upUs = (successes.at(-1)?.at ?? 0) - (lossesUs.at(-1) ?? 0);
  if (successes.length < minCount || upUs < Math.min(3 * longestLullUs, 1000 * WATCH_MS)) return false;
  const directorCount = findRoutingDomain(recording.lab, service.name)?.members.length ?? 1;
  const responders = new Set(successes.map((s) => s.server));
  return listScheduledServers(recording, service).every((servers) => {
    if (directorCount === 1 && servers.every(({ name }) => responders.has(name))) return true;
    const weights = servers.map(({ weight }) => weight);
    return successes.length >= countRequestsForAllPaths(service, weights, directorCount);
  });
}

/** Returns the delay that it takes to lose these requests: their timeout, or a failover that nobody asked for. */
export function getLossTiming(
  recording: Recording,
  service: VirtualService,
  client: string,
  lost: readonly ProbeSample[],
): TimingFailure | undefined {
  const [first, last] = [lost[0], lost.at(-1)];
  if (!first || !last) return undefined;
  const nodes = getProbedNodes(recording, service, client);
  const period = { startUs: first.at, endUs: last.end, nodes };
  // The requests that start during a stall wait for its end, so they fail only if that is a timeout away.
  const delayMs = (last.at - first.at) / 1000 + PROBE_TIMEOUT_MS - PROBE_INTERVAL_MS;
  if (lost.every((s) => s.why === 'timeout')) return { ...period, delayMs };
  const detectionMs = minFailureDetectionMs(recording.lab, service);
  if (!Number.isFinite(detectionMs)) return undefined;
  return { ...period, startUs: first.at - 1000 * detectionMs, delayMs: detectionMs, needsSingleStall: true };
}

/** Returns the nodes that a client's requests to a service depend on. */
export function getProbedNodes({ lab }: Recording, service: VirtualService, client: string): readonly string[] {
  const forwarders = lab.nodes.filter(({ kind }) => kind !== 'client' && kind !== 'realserver');
  return [client, ...forwarders.map((n) => n.name), ...service.realServers.map((r) => r.node)];
}

/** Returns the subject of a result: the service, and the client if there are several. */
export function getProbeSubject({ name }: VirtualService, clients: readonly string[], client: string): string {
  return clients.length > 1 ? `${name}, ${client}` : name;
}
