import type { Budget } from '../../core/model/check-summary.ts';
import type { Fault } from '../../core/model/fault.ts';
import { getNode, getPreferredMasters, getRealServerName, getServiceVrrpInstances } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { FaultStep } from '../../core/model/step.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { masterDownIntervalMs } from '../../core/model/vrrp-timers.ts';
import { formatLatencyMs, formatMs, parseDuration } from '../../core/net/duration.ts';
import type { Packet } from '../../core/net/packet.ts';
import { faultDefinitions } from '../../nodes/faults/definitions.ts';
import { findSplitBrainInstances } from '../../nodes/faults/failovers.ts';
import { getSilentServerBudget, pinsClientsToDeadServers } from '../../nodes/faults/health-budget.ts';
import {
  affectsOnlyRealServer,
  disablesLastServer,
  leavesServerUnaffected,
} from '../../nodes/faults/server-effects.ts';
import { createHealthWaitAction, createRestartWaitAction } from '../actions/fault-waits.ts';
import { createHealAction, createInjectAction } from '../actions/faults.ts';
import { schedulesBySource } from '../analysis/client-addresses.ts';
import { getActiveDirectors, getEgressSegment } from '../analysis/directors.ts';
import { measureLatency } from '../analysis/outage-measurement.ts';
import { findServerWeight, getServerWeights } from '../analysis/tables.ts';
import { isAdvertForInstance, isAdvertSentBy } from '../analysis/vrrp-sender.ts';
import {
  addBudgets,
  getFirstHealthCheckBudget,
  getHandoverBudget,
  minFailureDetectionMs,
} from '../prediction/budget.ts';
import { maxHealthSettleMs } from '../prediction/health-budget.ts';
import {
  getLosslessBudget,
  getOutageBudget,
  getServiceRecoveryBudget,
  getUdpFlowBudget,
} from '../prediction/service-budget.ts';
import type { Recording } from '../recording/recording.ts';
import { buildOutageCheck, buildUnreachableCheck } from './availability/outage.ts';
import type { Check } from './check.ts';
import { adjustRecoveryBudget, findVrrpSettleTimeUs } from './failover.ts';
import type { FaultCase } from './fault-case.ts';
import { getFaultProbe, getProbeSubject, readProbe, WATCH_MS } from './recovery.ts';
import { findMasterIntervals, splitBrainDurationMs } from './redundancy/adverts.ts';

/** A neighbour that stopped responding is asked for again once a second (arp(7), retrans_time_ms). */
const NEIGHBOUR_RETRY: Budget = { ms: 1000, description: `neighbour discovery ${formatMs(1000)}` };

/** Enough for neighbour discovery, the TCP and TLS handshakes, a login and a request. */
const MAX_CHECK_ROUND_TRIPS = 10;

/** Returns the allowed outage: the limit in the lab file, one derived from its timers, or undefined for no limit. */
function getFaultBudget({ lab, step, service, failovers }: FaultCase): Budget | undefined {
  if (typeof step.outage === 'number') return { ms: step.outage, description: 'set in the lab file', exact: true };
  return step.outage === 'budget' ? getOutageBudget(lab, service, step.fault, failovers) : undefined;
}

/** Returns whether requests may fail until the fault is healed. Random packet loss implies that some do. */
export function allowsLastingLoss(faultCase: FaultCase): boolean {
  const { outage, fault } = faultCase.step;
  return !getFaultBudget(faultCase) && (outage !== 'budget' || fault.kind === 'loss');
}

/**
 * Returns whether losses may recur until the fault is healed. Two masters take the VIP from each other with every
 * gratuitous ARP, which resets the connections that are open at that moment.
 */
export function allowsRecurringLoss(faultCase: FaultCase): boolean {
  return !getFaultBudget(faultCase) && findSplitBrainInstances(faultCase.lab, faultCase.step.fault).length > 0;
}

/** Returns whether a fault can degrade a link enough for a health check to time out. */
function canFailHealthCheck({ kind, amount = '' }: Fault, timeoutMs: number): boolean {
  if (kind === 'delay') return MAX_CHECK_ROUND_TRIPS * (parseDuration(amount) ?? Infinity) >= timeoutMs;
  return kind !== 'duplicate' && faultDefinitions[kind].targetKind === 'links';
}

/** Returns for how long after the injection a timer can change the outcome, apart from those that checks wait for. */
function getFaultObservationMs({ lab, step: { fault, outage }, service, failovers }: FaultCase): number {
  const predicted = getOutageBudget(lab, service, fault, failovers);
  const { kind } = getNode(lab, fault.node);
  if (outage === 'partial' || kind === 'client' || predicted?.ms === 0 || disablesLastServer(service, fault))
    return WATCH_MS;
  if (predicted) return outage === 'until-healed' ? predicted.ms + WATCH_MS : 0;
  const healthMs =
    service.health && canFailHealthCheck(fault, service.health.timeoutMs)
      ? getSilentServerBudget(service.health).ms
      : 0;
  const electionMs = kind === 'realserver' ? 0 : minFailureDetectionMs(lab, service);
  return Math.max(WATCH_MS, healthMs, Number.isFinite(electionMs) ? electionMs : 0);
}

/** Returns the weights that the active directors give to a real server that the fault disables. */
function getDeadServerWeights(recording: Recording, { lab, step: { fault }, service }: FaultCase) {
  const server = service.realServers.find((r) => r.node === fault.node);
  const { getServerEffect, targetKind } = faultDefinitions[fault.kind];
  const isHarmless =
    !server ||
    leavesServerUnaffected(service, fault) ||
    ['draining', 'unbounded'].includes(getServerEffect(fault)) ||
    (targetKind === 'server' && service.protocol !== 'tcp') ||
    (targetKind === 'links' && !fault.segments.includes(getEgressSegment(getNode(lab, fault.node), server.address)));
  // These schedulers keep servers in reserve, so a weight does not imply traffic.
  if (isHarmless || ['fo', 'ovf'].includes(service.scheduler)) return [];
  const directors = getActiveDirectors(recording, service).filter(({ name }) => name !== fault.node);
  return getServerWeights(recording, service, fault.node, directors);
}

/** Describes a real server that packet loss has silenced while it still gets requests. The others can outweigh that. */
function describeSilencedServer(recording: Recording, { step, service }: FaultCase, client: string) {
  const server = service.realServers.find((r) => r.node === step.fault.node);
  if (step.fault.kind !== 'loss' || !server) return undefined;
  const { endUs } = recording.result(createInjectAction(step.fault)).value;
  const { requests } = readProbe(recording, getFaultProbe(service, client));
  const lastResponse = requests.findLast((s) => s.ok && s.server === getRealServerName(server));
  const isSilent = lastResponse && lastResponse.at < endUs && requests.some((s) => !s.ok && s.at >= endUs);
  const weights = getServerWeights(recording, service, server.node, getActiveDirectors(recording, service));
  return isSilent && weights.some((w) => Number(w.weight) > 0) ? `${server.node} serves no requests` : undefined;
}

/** Checks the impact of an active fault on one client. */
export function buildFaultOutageCheck(faultCase: FaultCase, client: string): Check {
  const { lab, step, service, failovers } = faultCase;
  const { fault } = step;
  const watchMs = getFaultObservationMs(faultCase);
  const getWindow = (recording: Recording) => {
    const { startUs, endUs } = recording.result(createInjectAction(fault)).value;
    const healthUs = recording.result(createHealthWaitAction(faultCase, 'fault')).endUs;
    const weights = getDeadServerWeights(recording, faultCase);
    // The timers of the backups start at the last advert, however long the command takes to return.
    const isOldAdvert = (p: Packet) =>
      failovers.some((m) => isAdvertForInstance(m.vrrp, p) && isAdvertSentBy(m.from, p));
    const changedUs = failovers[0]
      ? (recording.packets({ startUs, endUs }, 'control').findLast(isOldAdvert)?.timeUs ?? startUs)
      : endUs;
    const stale = weights.find(
      ({ weight }) => weight !== 'none' && (weight > 0 || pinsClientsToDeadServers(lab, service)),
    );
    return {
      startUs,
      changeMs: (changedUs - startUs) / 1000,
      settledUs: Math.max(endUs + 1000 * watchMs, healthUs, ...weights.map((w) => w.sinceUs)),
      deadPath: stale
        ? `${stale.director} still sends connections to ${fault.node}`
        : describeSilencedServer(recording, faultCase, client),
      deadUntilUs: Math.max(0, ...weights.map((w) => w.earliestUs)),
    };
  };
  const settleMs = Math.max(watchMs, service.health ? getSilentServerBudget(service.health).ms : 0);
  const options = { subject: getProbeSubject(service, step.clients, client), service, client, getWindow, settleMs };
  if (step.outage === 'until-healed')
    return buildUnreachableCheck({
      ...options,
      id: 'fault.unreachable',
      expected: `no responses while ${fault.text} is active`,
    });
  const budget = getFaultBudget(faultCase);
  const streamBudget = budget && !budget.exact ? getUdpFlowBudget(lab, service, fault, budget) : budget;
  const mayBePinned = schedulesBySource(service) && affectsOnlyRealServer(lab, service, fault);
  const partialShare = mayBePinned ? 'none' : 'some';
  const limitId = failovers.length > 0 ? 'failover.outage' : 'fault.outage';
  const check = buildOutageCheck({
    ...step,
    ...options,
    id: budget ? limitId : 'fault.impact',
    budget,
    streamBudget: streamBudget === budget ? undefined : streamBudget,
    ...(allowsLastingLoss(faultCase) && { mustSucceed: step.outage === 'partial' ? partialShare : 'most' }),
  });
  return withSplitBrainMetric(
    faultCase,
    faultDefinitions[fault.kind].netem ? withLatency(faultCase, client, check) : check,
  );
}

/** Adds the effect on latency, which is all that a fault may have if it only slows down a link. */
function withLatency({ step, service }: FaultCase, client: string, check: Check): Check {
  const evaluate = (recording: Recording) => {
    const result = check.evaluate(recording);
    if (!result.evidence) return result;
    const { requests } = readProbe(recording, getFaultProbe(service, client));
    const latency = measureLatency(requests, recording.result(createInjectAction(step.fault)).value);
    if (!latency) return result;
    const text = `median latency ${formatLatencyMs(latency.latencyMs)} (${formatLatencyMs(latency.latencyBeforeMs)} before)`;
    const [actual, value] = [`${result.actual}, ${text}`, [result.value ?? [], text].flat().join(', ')];
    return { ...result, actual, value, metrics: { ...result.metrics, ...latency } };
  };
  return { ...check, evaluate };
}

function withSplitBrainMetric({ lab, step, failovers }: FaultCase, check: Check): Check {
  const evaluate = (recording: Recording) => {
    const result = check.evaluate(recording);
    if (!result.evidence || failovers.length === 0) return result;
    const packets = recording.packets({ startUs: recording.result(createInjectAction(step.fault)).startUs }, 'control');
    const splitBrainMs = Math.max(
      ...failovers.map((m) => splitBrainDurationMs(findMasterIntervals(lab, m.vrrp, packets))),
    );
    const suffix = splitBrainMs > 0 ? `, two masters for ${formatMs(splitBrainMs)}` : '';
    return { ...result, actual: `${result.actual}${suffix}`, metrics: { ...result.metrics, splitBrainMs } };
  };
  return { ...check, evaluate };
}

/** Returns whether a step expects a master during its fault, and another one afterwards, as with a tracked script. */
function expectsFailback({ during, healed }: FaultStep, vrrp: VrrpInstance): boolean {
  const [before, after] = [during, healed].map((expectations) =>
    expectations.flatMap((e) => (e.kind === 'master' && (e.instance ?? vrrp.name) === vrrp.name ? e.nodes : [])).join(),
  );
  return before !== '' && after !== '' && before !== after;
}

/** Returns the allowed outage after the fault is healed. */
function getRecoveryBudget(faultCase: FaultCase): Budget {
  const { lab, step, service, failovers } = faultCase;
  const { fault } = step;
  const lossless = getLosslessBudget(fault);
  if (lossless && step.outage === 'budget') return lossless;
  const hasLimit = getFaultBudget(faultCase) !== undefined;
  // A director that received no adverts may have become a second master, and now yields.
  const maySplit = !hasLimit && faultDefinitions[fault.kind].maySkipGarpOnRecovery(fault, lab);
  const restarts = faultDefinitions[fault.kind].healsByRestart?.(fault, lab);
  const changing = getServiceVrrpInstances(lab, service).filter(
    (vrrp) =>
      failovers.some((m) => m.failsBack && m.vrrp === vrrp) ||
      findSplitBrainInstances(lab, fault).includes(vrrp) ||
      expectsFailback(step, vrrp) ||
      (restarts && getPreferredMasters(vrrp).some((m) => m.node === fault.node)) ||
      (maySplit && vrrp.members.some((m) => m.node === fault.node)),
  );
  const handover = getHandoverBudget(lab, fault, changing);
  const parts = [
    hasLimit ? [] : (getServiceRecoveryBudget(lab, service, fault) ?? []),
    allowsLastingLoss(faultCase) ? NEIGHBOUR_RETRY : [],
    changing.length > 0 ? [handover, getFirstHealthCheckBudget(service) ?? []] : [],
  ].flat(2);
  return parts.length > 0 ? parts.reduce((sum, part) => addBudgets(sum, part)) : handover;
}

/** Returns how long a service that a fault may have taken down can need to recover once it is healed. */
export function maxHealOutageMs(faultCase: FaultCase): number {
  return getRecoveryBudget({ ...faultCase, step: { ...faultCase.step, outage: 'until-healed' } }).ms;
}

/** Returns whether the probe of the active fault had ended or hung by the time the next probe started. */
function hasFaultProbeFailed(recording: Recording, { service }: FaultCase, client: string): boolean {
  const [fault, heal] = (['fault', 'heal'] as const).map((phase) =>
    recording
      .entries('collector')
      .findLast((c) => c.name === getFaultProbe(service, client, phase).name && c.node === client),
  );
  const lastUs = recording.entries('sample').findLast((s) => s.probe === fault?.name && s.node === client)?.timeUs ?? 0;
  return fault?.state === 'exited' || lastUs < (heal?.timeUs ?? 0) - 1000 * WATCH_MS;
}

/** Describes a real server that was in service at `startUs`, and is not now. The others hide that from clients. */
export function describeLostServer(
  recording: Recording,
  service: VirtualService,
  startUs: number,
  servers = service.realServers,
): string | undefined {
  for (const { name } of getActiveDirectors(recording, service)) {
    const tables = recording.entries('table').filter(({ node }) => node === name);
    const [before = [], after = []] = [tables.findLast((t) => t.timeUs <= startUs), tables.at(-1)].map(
      (entry) => entry && servers.filter((r) => Number(findServerWeight(entry.table, service, r)) > 0),
    );
    const lost = before.find((r) => !after.includes(r));
    if (lost) return `${name} has not put ${lost.node} back in service`;
  }
  return undefined;
}

/** Checks the impact of healing a fault on one client. */
export function buildHealOutageCheck(faultCase: FaultCase, client: string): Check {
  const { lab, step, service, failovers } = faultCase;
  const budget = getRecoveryBudget(faultCase);
  const mayBeDown = allowsLastingLoss(faultCase);
  const returning = service.realServers.filter(
    (r) => !step.healed.some((e) => e.kind === 'weight' && e.node === r.node),
  );
  const getWindow = (recording: Recording) => {
    const heal = recording.result(createHealAction(step.fault));
    const electedUs = findVrrpSettleTimeUs(recording, faultCase);
    const firstLoss = readProbe(recording, getFaultProbe(service, client, 'heal')).requests.find((s) => !s.ok);
    const settledUs = Math.max(electedUs, recording.result(createHealthWaitAction(faultCase, 'heal')).endUs);
    // The check of the fault was inconclusive, so these losses may be the rest of its outage.
    if (firstLoss && hasFaultProbeFailed(recording, faultCase, client))
      return { startUs: heal.endUs, settledUs, budget: { ...budget, ms: maxHealOutageMs(faultCase) } };
    const failbackUs = failovers.some((m) => m.failsBack) && Number.isFinite(electedUs) ? electedUs : 0;
    const lossUs = firstLoss && !allowsRecurringLoss(faultCase) ? firstLoss.at : Infinity;
    return {
      // The losses of a service that was allowed to be down belong to the fault until its node is back.
      startUs: mayBeDown
        ? Math.max(recording.result(createRestartWaitAction(faultCase)).endUs, failbackUs)
        : Math.min(heal.startUs, lossUs),
      settledUs,
      budget: adjustRecoveryBudget(recording, faultCase, budget),
      deadPath: describeLostServer(
        recording,
        service,
        recording.result(createInjectAction(step.fault)).startUs,
        returning,
      ),
    };
  };
  const electionsMs = lab.vrrp.map((v) => v.startupDelayMs + masterDownIntervalMs(v, 1) + v.preemptDelayMs);
  const subject = getProbeSubject(service, step.clients, client);
  const id = failovers.length > 0 ? 'return.outage' : 'heal.outage';
  const options = { id, subject, service, client, budget, flows: step.flows, getWindow };
  const healthMs = service.health ? maxHealthSettleMs(service.health) : 0;
  return buildOutageCheck({ ...options, phase: 'heal', settleMs: Math.max(healthMs, ...electionsMs) });
}
