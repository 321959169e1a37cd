import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import {
  isNodeResponsive,
  listDisabledServers,
  mayPinClients,
  pinsClientsToDeadServers,
} from '../../cluster/faults/server-effects.ts';
import { getAnyService, getDirectors, getNode, getRealServerName } from '../../core/model/lookup.ts';
import { isVirtualService, type Service, type VirtualService } from '../../core/model/service.ts';
import { getActiveDirectors } from '../analysis/directors.ts';
import { getRequestTimeoutMs } from '../analysis/requests.ts';
import { hasRecovered, measureOutage, measureStream, readSeries } from '../analysis/samples.ts';
import { getServerWeights } from '../analysis/tables.ts';
import { findAdverts } from '../analysis/vrrp-sender.ts';
import type { Probes } from '../collect/probes.ts';
import type { Testbed } from '../collect/testbed.ts';
import { getFailureDetectionBudget } from '../prediction/budget.ts';
import { type Damage, dependsOnUserPrograms, getOutageBudget } from '../prediction/damage.ts';
import { getAddedLatencyMs, type Phase } from '../prediction/phases.ts';
import { getTimerCycleMs, maxReactionMs, WATCH_MS } from '../prediction/transitions.ts';
import { PROBE_TIMEOUT_MS, type ProbeSample } from '../recording/entries.ts';
import type { Recording } from '../recording/recording.ts';
import type { Action } from './action.ts';
import { findFailbackAdvert } from './faults.ts';
import { testHeldConnections } from './held-connections.ts';
import { forgetFormerMasters } from './neighbours.ts';
import { createRestartWaitAction } from './prepare-fault.ts';
import { createSettleAction, readChange } from './settle.ts';

/** How long to keep recording past a budget, in order to report the size of the overrun. */
export const OVERTIME_MS = 5000;

/** How long to wait for a recovery that depends on the timers of the user's programs. */
const UNKNOWN_RECOVERY_MS = 20_000;

/** How long an open connection may stay silent after a short outage, due to retransmission backoff. */
export const HELD_SILENCE_MS = 6000;

/** The longest wait for a UDP flow to be rescheduled. By default, its connection entry lasts for five minutes. */
const MAX_STREAM_WAIT_MS = 30_000;

/** The end of the period in which a phase permits damage. All requests up to it have been reported. */
export type OutageEnd = Awaited<ReturnType<Probes['sync']>> & {
  /** When the wait for new connections ended. Held ones were tested afterwards. */
  readonly waitEndUs?: number;
};

/** Reads what a series saw from a phase's change up to `endUs`. */
export function observeOutage(recording: Recording, phase: Phase, damage: Damage, endUs: number, waitEndUs = Infinity) {
  const change = readChange(recording, phase);
  const { samples, requests: all } = readSeries(recording, damage, { startUs: recording.stepStartUs, endUs });
  const failbackUs = phase.failovers.map(
    ({ vrrp, failsBack }) =>
      (phase.heals && failsBack && findFailbackAdvert(recording, phase.fault, vrrp)?.timeUs) || 0,
  );
  // The losses of a service that was allowed to be down belong to the fault until its node is back.
  const startUs =
    damage.continues && phase.heals
      ? Math.max(recording.result(createRestartWaitAction(phase)).endUs, ...failbackUs)
      : Math.min(change.value.startUs, phase.heals ? change.startUs : Infinity);
  const { losslessReason } = faultDefinitions[phase.fault.kind];
  const rerouted = losslessReason ? [] : findResetsByRouteChange(recording, damage.service, all);
  // Under an erratic fault, a service that has recovered may lose requests again at any time.
  const requests = all.filter((s) => !rerouted.includes(s) && (damage.lasting !== 'erratic' || s.end <= waitEndUs));
  // The timers of the backups start at the last advert, however long the command takes to return.
  const lastAdvertUs = phase.failovers.map(
    ({ vrrp, from }) =>
      findAdverts(recording, vrrp, [from], startUs).findLast((p) => p.timeUs <= change.value.endUs)?.timeUs ?? startUs,
  );
  const changedUs = lastAdvertUs[0] ? Math.max(...lastAdvertUs) : change.value.endUs;
  return {
    startUs,
    changeMs: phase.heals ? 0 : (changedUs - startUs) / 1000,
    settledUs: recording.result(createSettleAction(phase)).endUs,
    samples,
    requests,
    outage: measureOutage(requests, startUs, rerouted),
    stream: measureStream(samples, startUs),
    deadServers: readDeadServers(recording, phase, damage.service),
  };
}

export type OutageObservation = ReturnType<typeof observeOutage>;

/**
 * Returns the requests that were reset because a router moved them to another director, like any open connection. That says
 * nothing about whether new connections work. The probe has one request in flight, so a route change explains one reset.
 */
function findResetsByRouteChange(recording: Recording, { vip }: Service, requests: readonly ProbeSample[]) {
  const resets = requests.filter((s) => s.why === 'reset');
  return recording
    .entries('route')
    .filter(({ destination }) => destination === vip)
    .flatMap(({ sinceUs = Infinity, timeUs }) => resets.find((s) => sinceUs <= s.end && s.at <= timeUs) ?? []);
}

/**
 * Lists the directors whose kernel keeps persistent clients on a server with weight 0, although their files say otherwise.
 * The script that sets `expire_quiescent_template` may never have run. Undefined if the phase does not depend on it.
 */
export function createPinningAction({ lab, fault, heals, active, key }: Phase): Action<readonly string[]> | undefined {
  const needsExpiry = (service: VirtualService) =>
    mayPinClients(service) &&
    !pinsClientsToDeadServers(lab, service) &&
    listDisabledServers(lab, service, fault).length > 0;
  if (heals || !lab.services.some(needsExpiry)) return undefined;
  const faulty = active.filter((phase) => !isNodeResponsive(phase.fault)).map((phase) => phase.fault.node);
  const directors = getDirectors(lab).flatMap(({ name }) => (faulty.includes(name) ? [] : name));
  const run = async (testbed: Testbed) => {
    const command = ['cat', '/proc/sys/net/ipv4/vs/expire_quiescent_template'];
    const values = await Promise.all(directors.map((name) => testbed.run(name, command)));
    return directors.filter((_, i) => Number(values[i]) === 0);
  };
  return { name: `read expire_quiescent_template (${key})`, run };
}

/**
 * Returns whether and until when the active directors used the real servers that a fault disables. Hashing or a small
 * weight can hide them from the probe.
 */
function readDeadServers(recording: Recording, phase: Phase, { name }: Service) {
  const { lab, fault, heals } = phase;
  const service = lab.services.find((s) => s.name === name);
  const isDrained = faultDefinitions[fault.kind].getServerEffect(fault) === 'draining';
  // These schedulers keep servers in reserve, so a weight does not imply traffic.
  if (!service || heals || isDrained || ['fo', 'ovf'].includes(service.scheduler)) return { untilUs: 0 };
  const directors = getActiveDirectors(recording, service).filter((d) => d.name !== fault.node);
  const weights = listDisabledServers(lab, service, fault).flatMap((r) =>
    getServerWeights(recording, service, getRealServerName(r), directors),
  );
  const readPinning = mayPinClients(service) ? createPinningAction(phase) : undefined;
  const pinning = readPinning ? recording.result(readPinning).value : [];
  const pinsClients = (director: string) => pinsClientsToDeadServers(lab, service) || pinning.includes(director);
  const stale = weights.find(({ director, weight }) => weight !== 'none' && (weight > 0 || pinsClients(director)));
  return {
    untilUs: Math.max(0, ...weights.map((w) => w.earliestUs)),
    problem: stale && `${stale.director} still sends connections to ${fault.node}`,
  };
}

export function mustRecover({ lasting, budget }: Damage): boolean {
  if (lasting === 'moving') return budget !== undefined;
  return lasting === undefined || lasting === 'erratic' || lasting === 'unprotected';
}

/** Returns whether a UDP flow must resume. */
function awaitsStream({ service, budget, streamBudget, flow }: Damage): boolean {
  if (flow === 'survives') return true;
  if (service.unknownTimers) return false;
  return streamBudget ? streamBudget.ms <= MAX_STREAM_WAIT_MS : budget !== undefined;
}

/** Describes why a service does not count as recovered although requests may succeed. */
export function explainIncompleteRecovery(
  damage: Damage,
  { deadServers, stream, settledUs, requests }: OutageObservation,
): string | undefined {
  const isStreamStuck = stream && stream.metrics.streamLost > 0 && (stream.flowingAtUs ?? 0) < settledUs;
  if (deadServers.problem !== undefined) return deadServers.problem;
  // Wrong responses describe the failure better, and the flow gets them too.
  const last = requests.at(-1);
  if (last?.status && !last.ok) return undefined;
  return isStreamStuck && awaitsStream(damage) ? 'an existing UDP flow gets no responses' : undefined;
}

/** Returns when to stop waiting for a series: for its recovery, or to see that its damage lasts. */
function getDeadlineUs(phase: Phase, damage: Damage, { startUs, settledUs }: OutageObservation): number {
  const { budget, streamBudget, lasting, service } = damage;
  if (lasting === 'unprotected')
    return Math.max(settledUs, startUs + 1000 * maxReactionMs(phase, service)) + 1000 * WATCH_MS;
  if (!mustRecover(damage)) {
    // A takeover can still end the damage, and the removal of a real server can make it worse.
    const reduced = getAnyService(phase.lab, service.name);
    const removal = isVirtualService(reduced) ? getFailureDetectionBudget(phase.lab, reduced, phase.fault) : undefined;
    const predictedMs = (lasting === 'down' ? getOutageBudget(phase, reduced) : removal)?.ms ?? 0;
    return Math.max(settledUs, startUs + 1000 * Math.max(predictedMs + WATCH_MS, getTimerCycleMs(phase.lab)));
  }
  const streamMs = streamBudget && awaitsStream(damage) ? Math.min(streamBudget.ms, MAX_STREAM_WAIT_MS) : 0;
  const limitUs = Math.max(settledUs, startUs + 1000 * Math.max(budget?.ms ?? 0, streamMs));
  const overtimeMs = !budget && dependsOnUserPrograms(phase.lab, service) ? maxUnknownRecoveryMs(phase) : OVERTIME_MS;
  return limitUs + 1000 * (overtimeMs + getRequestTimeoutMs(service, getAddedLatencyMs(phase.active)));
}

/** Returns how long the user's programs may take to end an outage that no timer of keepalived bounds. */
export function maxUnknownRecoveryMs({ lab, fault, heals }: Phase): number {
  const { programs = [], kind, setup } = getNode(lab, fault.node);
  const stopsProxy =
    !heals &&
    kind === 'director' &&
    !faultDefinitions[fault.kind].losslessReason &&
    programs.some(({ name, configPaths }) => name === fault.program && configPaths);
  if (!stopsProxy) return UNKNOWN_RECOVERY_MS + Math.max(0, ...Object.values(lab.proxyTimers ?? {}));
  // The proxy's own timers have stopped with it. Only another program could restart it, or move its VIP.
  return programs.length > 1 || setup || !lab.vrrp[0] ? UNKNOWN_RECOVERY_MS : OVERTIME_MS;
}

/** Returns whether a series has recovered, or has been watched for long enough. */
function isOutageOver(recording: Recording, phase: Phase, damage: Damage): boolean {
  const observed = observeOutage(recording, phase, damage, Infinity);
  const lastUs = observed.requests.at(-1)?.at ?? 0;
  const deadlineUs = getDeadlineUs(phase, damage, observed);
  if (!mustRecover(damage)) return lastUs >= deadlineUs || recording.nowUs > deadlineUs + 1000 * OVERTIME_MS;
  if (recording.nowUs >= deadlineUs) return true;
  return isRecovered(damage, observed);
}

function isRecovered(damage: Damage, observed: OutageObservation): boolean {
  return hasRecovered(observed.outage.attempts, observed.settledUs) && !explainIncompleteRecovery(damage, observed);
}

async function waitForOutages(testbed: Testbed, phase: Phase, damages: readonly Damage[]): Promise<void> {
  const deadlinesUs = damages.map((damage) =>
    getDeadlineUs(phase, damage, observeOutage(testbed.recording, phase, damage, Infinity)),
  );
  const timeoutMs = (Math.max(0, ...deadlinesUs) - testbed.recording.nowUs) / 1000 + OVERTIME_MS;
  const isOver = (recording: Recording) => {
    if (!damages.every((damage) => isOutageOver(recording, phase, damage))) return false;
    // A few slow requests can all have missed the failed part, so the full rate has to confirm them.
    if (!testbed.probes.wasCoarse(WATCH_MS)) return true;
    testbed.pace.markEvent();
    return false;
  };
  await testbed.waitUntil(isOver, timeoutMs);
}

/** Makes the clients resolve the VIPs again, but only once they get responses, because it could otherwise end an outage. */
export function createResolveAction(phase: Phase, damages: readonly Damage[]): Action {
  const run = async (testbed: Testbed) => {
    await waitForOutages(testbed, phase, damages);
    const responds = (damage: Damage) => isRecovered(damage, observeOutage(testbed.recording, phase, damage, Infinity));
    if (damages.every(responds)) await forgetFormerMasters(testbed);
  };
  return { name: 'resolve the VIPs again', run };
}

/** Waits until every series has recovered or run out of time, tests the held connections, and ends the outage. */
export function createOutageEndAction(phase: Phase, damages: readonly Damage[]): Action<OutageEnd> {
  const run = async (testbed: Testbed) => {
    await waitForOutages(testbed, phase, damages);
    const { recording } = testbed;
    const { startUs } = readChange(recording, phase);
    // The probes can be ahead of the capture, and their latest requests may be those that ended the wait.
    const waitEndUs = recording.samples(startUs).reduce((maxUs, s) => Math.max(maxUs, s.timeUs), recording.nowUs);
    const getTimeoutMs = ({ flow, service }: Damage) => {
      const latencyMs = (service.latencyMs ?? 0) + getAddedLatencyMs(phase.active);
      const usualMs = getRequestTimeoutMs({ latencyMs }, PROBE_TIMEOUT_MS);
      // The retransmission timeout doubles, so the next attempt can be as far away as the outage was long.
      if (flow === 'survives') return usualMs + HELD_SILENCE_MS + (testbed.recording.nowUs - startUs) / 1000;
      return usualMs + (flow || phase.step.flows > 1 ? HELD_SILENCE_MS : 0);
    };
    const held = damages.filter((d) => d.isSelected).map((damage) => ({ ...damage, timeoutMs: getTimeoutMs(damage) }));
    await testHeldConnections(testbed, held);
    return { ...(await testbed.probes.sync()), waitEndUs };
  };
  return { name: `wait for the end of the outage (${phase.key})`, run };
}
