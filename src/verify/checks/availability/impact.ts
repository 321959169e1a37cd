// Measures what a client has seen of a service in a phase, in the terms that the judge compares with an allowance.

import { faultDefinitions } from '../../../cluster/faults/definitions.ts';
import type { EndState } from '../../../core/model/allowance.ts';
import { findFloatingAddress } from '../../../core/model/cloud.ts';
import { getNode, getNodeMacs, getPrimaryClient, getServiceVrrpInstances } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { isVirtualService, type Service } from '../../../core/model/service.ts';
import { JITTER_MS, type VrrpInstance } from '../../../core/model/vrrp.ts';
import { formatLatencyMs, formatMs } from '../../../core/net/duration.ts';
import type { Packet } from '../../../core/net/packet.ts';
import { pluralize } from '../../../core/text/format.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { createInjectAction } from '../../actions/faults.ts';
import { createOpenAction } from '../../actions/moved-connections.ts';
import { isRecovered, mustEndConnections, type OutageObservation } from '../../actions/outage.ts';
import { readChange } from '../../actions/settle.ts';
import { schedulesBySource } from '../../analysis/client-addresses.ts';
import { findAddressClaims, getActiveDirectors } from '../../analysis/directors.ts';
import { createFaultPathTest, findStruckPort } from '../../analysis/fault-path.ts';
import { formatTally } from '../../analysis/requests.ts';
import {
  isHeld,
  listHeldConnections,
  measureHeldConnections,
  measureLatency,
  readSeries,
} from '../../analysis/samples.ts';
import { getProbedNodes, type TimingFailure } from '../../analysis/stalls.ts';
import { getServerWeights, listServersInService } from '../../analysis/tables.ts';
import { findAdverts, findMasterIntervals, splitBrainDurationMs } from '../../analysis/vrrp-sender.ts';
import { WATCH_MS } from '../../prediction/transitions.ts';
import { PROBE_INTERVAL_MS, type ProbeSample } from '../../recording/entries.ts';
import type { Recording, TimeRange } from '../../recording/recording.ts';
import { computeDistribution } from '../../results/statistics.ts';
import { getLossTiming, toleranceMs } from '../verdict.ts';
import type { Duration, Impact } from './judge.ts';

/** Requests that fail for this long in a row show that a service is down. */
const MIN_DOWN_US = 225_000;
/** A response can be this late without any fault, on a machine that is only busy. */
const MIN_DELAY_MS = 100;

export function tallyFailures(lost: readonly ProbeSample[]): string {
  return formatTally(lost.map((s) => s.why ?? 'error'));
}

/** Returns the requests that show the end state. */
export function listRecentRequests({ outage: { attempts } }: OutageObservation): readonly ProbeSample[] {
  const lastUs = attempts.at(-1)?.at ?? 0;
  return attempts.filter(({ at }) => at > lastUs - 1000 * WATCH_MS);
}

/** Returns when the service went down, if it has not responded since. */
export function findDownTimeUs({ outage, changedUs }: OutageObservation): number | undefined {
  const { attempts, lost, endUs } = outage;
  const successesUs = attempts.flatMap(({ ok, at }) => (ok ? at : []));
  const lastSuccessUs = successesUs.at(-1) ?? -Infinity;
  if (lastSuccessUs >= endUs - MIN_DOWN_US) return undefined;
  // Links are cut one at a time, so a bond can fail over and recover before the change is complete.
  const earlyUs = successesUs.findLast((timeUs) => timeUs < changedUs) ?? 0;
  const isFollowedBySuccess = (at: number) => successesUs.some((timeUs) => timeUs > at && timeUs <= at + MIN_DOWN_US);
  const downUs = lost.find(({ at }) => at > earlyUs && !isFollowedBySuccess(at))?.at;
  return downUs !== undefined && downUs >= lastSuccessUs ? downUs : undefined;
}

function measureEndState(seen: OutageObservation): EndState {
  if (isRecovered(seen)) return 'all';
  if (findDownTimeUs(seen) !== undefined) return 'none';
  const recent = listRecentRequests(seen);
  const successCount = recent.filter(({ ok }) => ok).length;
  if (2 * successCount > recent.length) return 'most';
  return successCount > 0 ? 'some' : 'any';
}

/** Counts the held connections. Those that matter went through the fault's target before it failed, or after it returned. */
export function measureSurvival(seen: OutageObservation) {
  const { recording, phase, allowance, samples } = seen;
  if (!samples.some(isHeld)) return undefined;
  const { startUs } = readChange(recording, phase);
  const period = phase.heals ? { startUs } : { endUs: startUs };
  const isOnPath = createFaultPathTest(recording, allowance, phase.fault, period);
  const port = findStruckPort(allowance.service, phase.fault);
  const name = port === undefined ? phase.fault.node : `port ${port} of ${phase.fault.node}`;
  const held = measureHeldConnections(samples, startUs, { name, isOnPath });
  const flowsHanging = countHangingConnections(seen);
  if (!held || flowsHanging === 0) return held && { ...held, isHanging: false };
  const description = `${held.description}, ${flowsHanging} still hanging`;
  return { description, metrics: { ...held.metrics, flowsHanging }, isHanging: true };
}

/** Counts the connections that got neither a response nor a reset, although they have sent again since their server's removal. */
function countHangingConnections({
  phase,
  allowance,
  samples,
  startUs,
  outage,
  deadServers,
}: OutageObservation): number {
  if (!mustEndConnections(phase, allowance.service)) return 0;
  const removedUs = Math.max(startUs, outage.endUs, deadServers.untilUs);
  // The retransmission timeout doubles (RFC 6298 §5.5), so the next attempt can be as far away as the outage was long.
  const retriedUs = removedUs + (removedUs - startUs) + 1000 * WATCH_MS;
  return listHeldConnections(samples).filter(({ why, end }) => why === 'timeout' && end >= retriedUs).length;
}

export type Survival = ReturnType<typeof measureSurvival>;

/** Returns whether `fault.connections` also judges the phase, with many more connections. */
export function hasIdleConnectionsCheck({ recording, phase, allowance: { service } }: OutageObservation): boolean {
  return isVirtualService(service) && recording.results(createOpenAction(phase, service)).length > 0;
}

/** A sync daemon may send the active connections again just in time, so that only the idle ones of the primary client break. */
export function isBreakJudgedLater(seen: OutageObservation): boolean {
  const { service, client, connections } = seen.allowance;
  const isPrimary = client === getPrimaryClient(seen.recording.lab, service).name;
  return connections === 'breaks' && isPrimary && hasIdleConnectionsCheck(seen);
}

function measureConnections(seen: OutageObservation, held: Survival): Impact['connections'] {
  if (!held) return undefined;
  if (held.metrics.flowsBroken > 0) return 'breaks';
  return isBreakJudgedLater(seen) ? undefined : 'survives';
}

/** Returns by how much the slowest response was later than those before the step's first fault, if that is notable. */
export function findLongestDelay({ recording, phase, allowance, outage }: OutageObservation): TimeRange | undefined {
  const getDurationMs = ({ at, end }: ProbeSample) => (end - at) / 1000;
  const endUs = recording.results(createInjectAction(phase.step.faults[0]))[0]?.startUs ?? 0;
  const { requests } = readSeries(recording, allowance, { startUs: recording.stepStartUs, endUs });
  const before = computeDistribution(requests.filter((s) => s.ok && s.end < endUs).map(getDurationMs));
  const usualMs = Math.max(before?.median ?? 0, allowance.service.latencyMs ?? 0);
  const [slowest] = outage.attempts.filter((s) => s.ok).sort((a, b) => getDurationMs(b) - getDurationMs(a));
  if (!slowest || getDurationMs(slowest) - usualMs <= MIN_DELAY_MS) return undefined;
  return { startUs: slowest.at + 1000 * usualMs, endUs: slowest.end };
}

function listDurations(seen: OutageObservation): readonly Duration[] {
  const { recording, phase, allowance, outage, stream, changedUs, deadServers } = seen;
  // Requests can be lost before the change is complete and the timers start. A drain is meant to prevent just that.
  const losesEarly = outage.lost.length > 0 && phase.fault.kind !== 'drain';
  const earlyLossMs = losesEarly ? Math.max(0, changedUs - outage.startUs) / 1000 : 0;
  const samplingErrorMs = outage.intervalMs + outage.lagMs + earlyLossMs;
  const nodes = getProbedNodes(recording, allowance.service, allowance.client);
  const periods = {
    outage,
    'dead server': { startUs: changedUs, endUs: deadServers.untilUs },
    'UDP gap': seen.isStreamStuck ? undefined : stream?.gap,
    // No timer limits a delay.
    'late response': allowance.limit?.exact ? findLongestDelay(seen) : undefined,
  };
  return (['outage', 'dead server', 'UDP gap', 'late response'] as const).flatMap((name) => {
    const period = periods[name];
    if (!period) return [];
    const errorMs = samplingErrorMs + toleranceMs(recording, period, nodes);
    return { name, startUs: period.startUs, endUs: period.endUs, errorMs };
  });
}

export function measureImpact(seen: OutageObservation, held: Survival): Impact {
  return {
    endState: measureEndState(seen),
    hasLosses: seen.outage.lost.length > 0,
    durations: listDurations(seen),
    connections: measureConnections(seen, held),
  };
}

/** Measures the latency that a fault adds, and for how long a failover left two masters. */
export function measureSideEffects({ recording, phase, requests, startUs }: OutageObservation) {
  const { netem, getAddedLatencyMs } = faultDefinitions[phase.fault.kind];
  if (phase.heals) return [];
  const latency = (netem ?? getAddedLatencyMs) && measureLatency(requests, readChange(recording, phase).value);
  const packets = recording.packets({ startUs }, 'control');
  const overlapsMs = phase.failovers.map(({ vrrp }) =>
    splitBrainDurationMs(findMasterIntervals(recording.lab, vrrp, packets)),
  );
  const splitBrainMs = Math.max(...overlapsMs);
  const effects: { description: string | undefined; metrics: object }[] = [];
  if (latency) {
    const { latencyMs, latencyBeforeMs, latencyP95Ms } = latency;
    const description = `median latency ${formatLatencyMs(latencyMs)} (${formatLatencyMs(latencyBeforeMs)} before), p95 ${formatLatencyMs(latencyP95Ms)}`;
    effects.push({ description, metrics: latency });
  }
  if (overlapsMs.length > 0) {
    const description = splitBrainMs > 0 ? `two masters for ${formatMs(splitBrainMs)}` : undefined;
    effects.push({ description, metrics: { splitBrainMs } });
  }
  return effects;
}

/** A loss that an allowance for lasting losses does not cover. */
interface UnexplainedLoss {
  readonly text: string;
  readonly timing?: TimingFailure | undefined;
}

/** A service may lose some requests for as long as a fault is active, but only those that the fault explains. */
export function findUnexplainedLoss(seen: OutageObservation): UnexplainedLoss | undefined {
  const { recording, allowance, outage } = seen;
  const { service, client, afterwards, laterLosses } = allowance;
  if (afterwards === 'most') return findSilencedServer(seen);
  if (afterwards !== 'any') return undefined;
  if (laterLosses === 'while moving') {
    const lost = outage.lost.filter((request) => !isLostWhileMoving(recording, service, request));
    const text = `${pluralize(lost.length, 'request')} failed while the VIP did not move (${tallyFailures(lost)})`;
    return lost.length > 0 ? { text, timing: getLossTiming(recording, service, client, lost) } : undefined;
  }
  const directors = getActiveDirectors(recording, service).map(({ name }) => name);
  const servers = isVirtualService(service) ? listServersInService(recording, service, directors, Infinity) : [];
  return servers.length > 0 || isRecovered(seen) ? undefined : { text: 'no real server is in service' };
}

/** Finds a real server that packet loss has silenced while it still gets requests. The others can outweigh that. */
function findSilencedServer({ recording, phase: { fault }, allowance, requests, changedUs }: OutageObservation) {
  const { service } = allowance;
  if (!isVirtualService(service) || !service.realServers.some((r) => r.node === fault.node)) return undefined;
  const later = requests.filter(({ at }) => at >= changedUs);
  const wouldBeSeen = getServiceApp(service).identifiesServer && !schedulesBySource(service);
  const isSilent = wouldBeSeen && !later.some(({ ok, server }) => ok && server === fault.node);
  const weights = getServerWeights(recording, service, fault.node, getActiveDirectors(recording, service));
  const isInService = weights.some(({ weight }) => Number(weight) > 0);
  const hasLoss = later.some(({ ok }) => !ok);
  return isSilent && hasLoss && isInService ? { text: `${fault.node} serves no requests` } : undefined;
}

/**
 * Returns whether a request was open while two masters took an address of its service from each other, or while they had
 * one address each, such as the VIP and the gateway of the real servers.
 */
export function isLostWhileMoving(recording: Recording, service: Service, { at, end }: ProbeSample): boolean {
  const { lab } = recording;
  const packets = recording.packets({ endUs: end }, 'control');
  const findClaims = (vrrp: VrrpInstance, node: LabNode): readonly Packet[] => {
    // A cloud ignores claims. The capture shows to whom it delivers.
    if (findFloatingAddress(lab, service.vip))
      return recording
        .packets({ startUs: recording.stepStartUs, endUs: end })
        .filter((p) => 'dst' in p && p.dst === service.vip && getNodeMacs(node).includes(p.dstMac));
    // Frames to a virtual MAC address follow the latest advert.
    if (vrrp.vmac) return findAdverts(recording, vrrp, [node]);
    const addresses = vrrp.addresses.map((a) => a.address);
    return findAddressClaims(packets, addresses).filter((p) => getNodeMacs(node).includes(p.srcMac));
  };
  const claimsByInstance = getServiceVrrpInstances(lab, service).map((vrrp) =>
    vrrp.members
      .flatMap(({ node }) => findClaims(vrrp, getNode(lab, node)).map(({ timeUs }) => ({ node, timeUs })))
      .sort((a, b) => a.timeUs - b.timeUs),
  );
  const owners = claimsByInstance.flatMap((claims) => claims.findLast(({ timeUs }) => timeUs <= at)?.node ?? []);
  // A request that timed out was lost long before that.
  const isDuring = ({ timeUs }: { timeUs: number }) =>
    timeUs >= at - 1000 * PROBE_INTERVAL_MS && timeUs <= Math.min(end, at + 1000 * JITTER_MS);
  return (
    new Set(owners).size > 1 ||
    claimsByInstance.some((claims) => claims.some((claim, i) => isDuring(claim) && claim.node !== claims[i - 1]?.node))
  );
}
