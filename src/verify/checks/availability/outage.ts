import { faultDefinitions } from '../../../cluster/faults/definitions.ts';
import { isOfStandby } from '../../../cluster/faults/failovers.ts';
import { mayEnableSloppyTcp } from '../../../cluster/provision/sloppy-tcp.ts';
import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { Budget } from '../../../core/model/budget.ts';
import { findFloatingAddress } from '../../../core/model/cloud.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  getDirectors,
  getNode,
  getNodeMacs,
  getPrimaryClient,
  getServiceVrrpInstances,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { isVirtualService, type Service } from '../../../core/model/service.ts';
import { type FaultStep, listStepFaults, type StepOf } from '../../../core/model/step.ts';
import { JITTER_MS, type VrrpInstance } from '../../../core/model/vrrp.ts';
import { formatLatencyMs, formatMs } from '../../../core/net/duration.ts';
import type { Packet } from '../../../core/net/packet.ts';
import { pluralize } from '../../../core/text/format.ts';
import { canHoldIdleConnections, getServiceApp } from '../../../nodes/apps/index.ts';
import { createWorstMomentAction } from '../../actions/fault-timing.ts';
import { createInjectAction } from '../../actions/faults.ts';
import { createHoldAction, createShutdownWaitAction } from '../../actions/held-connections.ts';
import { createOpenAction } from '../../actions/moved-connections.ts';
import {
  explainIncompleteRecovery,
  mustRecover,
  type OutageEnd,
  type OutageObservation,
  OVERTIME_MS,
  observeOutage,
} from '../../actions/outage.ts';
import { readChange } from '../../actions/settle.ts';
import { schedulesBySource } from '../../analysis/client-addresses.ts';
import { findAddressClaims, getActiveDirectors } from '../../analysis/directors.ts';
import { createFaultPathTest } from '../../analysis/fault-path.ts';
import { formatFirstItems, formatTally, minRequestIntervalMs } from '../../analysis/requests.ts';
import {
  describeSeries,
  hasRecovered,
  isHeld,
  measureHeldConnections,
  measureLatency,
  type ProbeSeries,
  readSeries,
} from '../../analysis/samples.ts';
import { getProbedNodes, type TimingFailure } from '../../analysis/stalls.ts';
import { getServerWeights, listServersInService } from '../../analysis/tables.ts';
import { describeFrames, isServiceRequest } from '../../analysis/traffic.ts';
import { readTransitions } from '../../analysis/transitions.ts';
import {
  findAdverts,
  findMasterIntervals,
  hasAnnouncementRace,
  splitBrainDurationMs,
} from '../../analysis/vrrp-sender.ts';
import { extendForAnnouncementRace, minFailureDetectionMs } from '../../prediction/budget.ts';
import { type Damage, mayBlockLipPorts } from '../../prediction/damage.ts';
import { describePhase, mayForgetHealth, type Phase } from '../../prediction/phases.ts';
import { WATCH_MS } from '../../prediction/transitions.ts';
import { PROBE_INTERVAL_MS, PROBE_TIMEOUT_MS, type ProbeSample, RECORDING_FILE } from '../../recording/entries.ts';
import type { ActionRef, Recording, TimeRange } from '../../recording/recording.ts';
import { computeDistribution } from '../../results/statistics.ts';
import { type Check, type Evaluation, type Prerequisite, passIf } from '../check.ts';
import { markUnprotected } from '../unprotected.ts';
import { evaluateDuration, getLossTiming } from '../verdict.ts';
import { evaluateEarlyReturn } from './early-return.ts';

/** Requests that fail for this long in a row show that a service is down. */
const MIN_DOWN_US = 225_000;

/** Up to this interval between requests, an outage is compared with the user's limit as it was measured. */
const MAX_EXACT_INTERVAL_MS = 100;
const MAX_CITED_REQUESTS = 20;

/** Returns whether the outage of a series has a check of its own. Otherwise it may lose nothing. */
export function hasOutageCheck({ isSelected, budget, lasting, continues, flow }: Damage): boolean {
  return isSelected || budget?.ms !== 0 || lasting !== undefined || continues || flow === undefined;
}

/** Returns the time from which a phase accounts for a series' requests. */
export function getDamageStartUs(recording: Recording, phase: Phase, { continues }: Damage): number {
  return continues ? 0 : readChange(recording, phase).startUs;
}

/** Returns the ID and subject of the check of a series' outage. */
export function getOutageCheckKey({ lab, heals, failovers }: Phase, damage: Damage): Prerequisite {
  const { budget, lasting } = damage;
  const subject = describeSeries(lab, damage);
  if (lasting === 'down') return { id: 'fault.unreachable', subject };
  if (heals) return { id: failovers[0] ? 'return.outage' : 'heal.outage', subject };
  if (!budget || (lasting && !budget.exact)) return { id: 'fault.impact', subject };
  return { id: failovers[0] ? 'failover.outage' : 'fault.outage', subject };
}

/** What a series saw in a phase, with the damage that was permitted. */
interface ObservedDamage extends OutageObservation {
  readonly recording: Recording;
  readonly phase: Phase;
  readonly damage: Damage;
  readonly held: ReturnType<typeof measureHeldConnections>;
}

function isGraceful({ kind }: Phase['fault']): boolean {
  return ['reload', 'drain', 'unhealthy'].includes(kind);
}

/** Counts the held connections. Those that matter went through the fault's target before it failed, or after it returned. */
function measureSurvival(recording: Recording, phase: Phase, series: ProbeSeries, samples: readonly ProbeSample[]) {
  if (!samples.some(isHeld)) return undefined;
  const { startUs } = readChange(recording, phase);
  const isOnPath = createFaultPathTest(recording, series, phase.fault, phase.heals ? { startUs } : { endUs: startUs });
  return measureHeldConnections(samples, startUs, { name: phase.fault.node, isOnPath });
}

/** Checks that a series suffers no more than the permitted damage between a phase's change and `end`. */
export function buildOutageCheck(phase: Phase, damage: Damage, end: ActionRef<OutageEnd>): Check {
  const { service, client, budget } = damage;
  const evaluate = (recording: Recording): Evaluation => {
    const { timeUs: endUs, waitEndUs, silent } = recording.result(end).value;
    if (silent.includes(client)) throw new ObservationError(`the probe on ${client} ended or hung`);
    const observed = observeOutage(recording, phase, damage, endUs, waitEndUs);
    const held = measureSurvival(recording, phase, damage, observed.samples);
    const seen = { ...observed, held, recording, phase, damage };
    const { outage, stream } = seen;
    if (outage.attempts.length === 0) throw new ObservationError(`the probe on ${client} sent no request`);
    const outcome = evaluateEarlyReturn(seen, (permitted) =>
      evaluateDelays(seen, evaluateOutage({ ...seen, damage: permitted })),
    );
    const untested = listUntested(seen);
    const extras = measureSideEffects(seen);
    const lostPorts = new Set(outage.lost.slice(0, MAX_CITED_REQUESTS).map((s) => s.port));
    const packets = outage.lost[0] ? recording.packets({ startUs: outage.lost[0].at }) : [];
    const parts = [outage, held, stream, ...extras];
    const result = {
      ...outcome,
      fault: labelFault(phase.step),
      ...(untested[0] && { untested }),
      actual: [outcome.actual, ...parts.flatMap((part) => part?.description ?? [])].join(', '),
      metrics: Object.assign({}, outcome.metrics, ...parts.map((part) => part?.metrics)),
      evidence: [
        RECORDING_FILE,
        ...describeFrames(packets.filter((p) => isServiceRequest(service, p) && lostPorts.delete(p.srcPort))),
      ],
    };
    const latency = extras.find(({ metrics }) => 'latencyMs' in metrics);
    const mayExpectSurvival = isGraceful(phase.fault) || damage.flow === 'survives' || phase.withdrawals.length > 0;
    const breaks = mayExpectSurvival && held?.metrics.flowsBroken ? held : undefined;
    const values = [outcome.value, latency?.description, breaks?.description].filter(Boolean);
    if (values[0]) result.value = values.join(', ');
    // A pause can hide losses, but does not disprove those that were seen.
    if (result.verdict === 'failed') return result;
    const maxPauseMs = Math.min(PROBE_TIMEOUT_MS, budget?.exact ? budget.ms + PROBE_INTERVAL_MS : Infinity);
    return findProbePause(client, outage.attempts, maxPauseMs) ?? evaluateFlows(seen, evaluateReach(seen, result));
  };
  return { ...getOutageCheckKey(phase, damage), expected: describeDamage(phase, damage), evaluate };
}

function labelFault(step: FaultStep): NonNullable<Evaluation['fault']> {
  const texts = listStepFaults(step).map(({ text }) => text);
  return { text: formatFirstItems(texts, 2), ...(step.hazard && { hazard: step.hazard }) };
}

/** Returns the nodes of a series through which no connection was held, and the timer of old workers that has not expired. */
function findUnexercised({ recording, phase, damage: { service, client } }: ObservedDamage) {
  const [holding] = recording.results(createHoldAction(phase));
  const timer = recording.results(createShutdownWaitAction(phase))[0]?.value;
  const paths = holding?.value.find((one) => one.service === service.name && one.client === client);
  return {
    nodes: paths?.missed ?? [],
    reachedTarget: paths?.reachesTarget === true,
    isHiddenFromProbe: paths?.isHiddenFromProbe === true,
    timer: timer?.hasExpired ? undefined : timer,
  };
}

function listUntested(seen: ObservedDamage): readonly string[] {
  const { recording, phase, damage, outage } = seen;
  const { nodes, timer } = findUnexercised(seen);
  const forwarder = nodes.find((name) => ['director', 'switch'].includes(getNode(phase.lab, name).kind));
  const missesServers = nodes.some((name) => name !== forwarder);
  const isUntimed = recording.results(createWorstMomentAction(phase))[0]?.value === false;
  return [
    forwarder && `open connections to ${damage.service.name} through ${forwarder}: those of ${damage.client} avoid it`,
    missesServers &&
      `open connections to every server of ${damage.service.name}: those of ${damage.client} reach only some`,
    timer && `open connections until \`${timer.statement}\` (${timer.location}) closes them after a reload`,
    isUntimed &&
      damage.budget?.exact &&
      outage.lost[0] &&
      `the longest outage of ${phase.fault.text}: it struck at an arbitrary moment of the timers`,
    mayForgetHealth(phase) &&
      outage.lost[0] &&
      `a reload without losses while a server is down: ${phase.fault.program} used that server again until its first health check; see load-server-state-from-file. --strict makes this a failure`,
  ].flatMap((text) => text || []);
}

/** A response can be this late without any fault, on a machine that is only busy. */
const MIN_DELAY_MS = 100;

/** Returns the successful request that took longest, and how long one took before the step's first fault. */
function findSlowestRequest({ recording, phase, damage, outage }: ObservedDamage) {
  const getDurationMs = ({ at, end }: ProbeSample) => (end - at) / 1000;
  const endUs = recording.results(createInjectAction(phase.step.faults[0]))[0]?.startUs ?? 0;
  const { requests } = readSeries(recording, damage, { startUs: recording.stepStartUs, endUs });
  const before = computeDistribution(requests.filter((s) => s.ok && s.end < endUs).map(getDurationMs));
  const usualMs = Math.max(before?.median ?? 0, damage.service.latencyMs ?? 0);
  const [slowest] = outage.attempts.filter((s) => s.ok).sort((a, b) => getDurationMs(b) - getDurationMs(a));
  return slowest && { slowest, usualMs, delayMs: getDurationMs(slowest) - usualMs };
}

/** Adds the longest delay of a response to a result. A delay beyond the step's limit is damage, like a loss. */
function evaluateDelays(seen: ObservedDamage, result: Evaluation): Evaluation {
  const { recording, damage, phase } = seen;
  const found = findSlowestRequest(seen);
  if (!found || found.delayMs <= MIN_DELAY_MS || result.verdict === 'failed') return result;
  const { slowest, usualMs, delayMs } = found;
  const { timing } = evaluateDuration(recording, {
    startUs: slowest.at,
    endUs: slowest.end,
    nodes: getProbedNodes(recording, damage.service, damage.client),
    maxMs: damage.budget?.exact ? usualMs + damage.budget.ms : Infinity,
  });
  // A fault that adds latency has its own figures.
  if (!timing && faultDefinitions[phase.fault.kind].getAddedLatencyMs) return result;
  const text = `responses up to ${formatMs(delayMs)} late`;
  return {
    ...result,
    ...(timing && { verdict: 'failed', timing }),
    actual: `${result.actual}, ${text}`,
    value: [result.value ?? [], text].flat().join(', '),
    metrics: { ...result.metrics, delayMs },
  };
}

/** Returns an inconclusive result if a probe once sent no request for longer than `maxPauseMs`. */
export function findProbePause(
  client: string,
  requests: readonly ProbeSample[],
  maxPauseMs = PROBE_TIMEOUT_MS,
): Evaluation | undefined {
  const late = requests.find((s) => s.lag > 1000 * maxPauseMs);
  if (!late) return undefined;
  const lagMs = late.lag / 1000;
  const timing = { startUs: late.at - late.lag, endUs: late.at, nodes: [client], delayMs: lagMs - maxPauseMs };
  return { verdict: 'inconclusive', actual: `the probe on ${client} hung for ${formatMs(lagMs)}`, timing };
}

/** Measures the latency that a fault adds, and for how long a failover left two masters. */
function measureSideEffects({ recording, phase, requests, startUs }: ObservedDamage) {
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

/** Makes the limit of a step inconclusive if the probe's requests avoided the fault, which those of other clients do not. */
function evaluateReach(seen: ObservedDamage, result: Evaluation): Evaluation {
  const { recording, phase, damage, outage, startUs } = seen;
  const hasLimit = phase.step.outage !== undefined && !phase.heals;
  if (!hasLimit || !findUnexercised(seen).isHiddenFromProbe) return result;
  // A request that was lost elsewhere, such as during a route change, does not show how long the target loses them.
  const isOnPath = createFaultPathTest(recording, damage, phase.fault, { startUs });
  if (outage.lost.some((request) => isOnPath([request]))) return result;
  const reason = `the address of ${damage.client} is not hashed to ${phase.fault.node}, as others are; give it another one`;
  return { verdict: 'inconclusive', actual: `${result.actual}, but ${reason}` };
}

function evaluateFlows(seen: ObservedDamage, result: Evaluation): Evaluation {
  const { recording, damage, held } = seen;
  const { flow, service, budget } = damage;
  const knownGap = result.verdict === 'passed' && findConnectionGap(seen);
  if (knownGap) return markUnprotected({ ...result, verdict: 'failed' }, knownGap, seen.phase);
  const isStated = flow !== undefined && !seen.phase.step.hazard && (flow === 'breaks' || budget?.ms !== 0);
  if (!held)
    return isStated && damage.isSelected && service.protocol !== 'udp'
      ? { verdict: 'inconclusive', actual: `${result.actual}, but no connection to ${service.name} could be held open` }
      : result;
  if (!flow) return result;
  // A sync daemon may send the active connections again just in time, so that only the idle ones break.
  const isDecidedLater =
    hasIdleConnectionsCheck(seen) && damage.client === getPrimaryClient(recording.lab, service).name;
  if (flow === 'breaks' && held.metrics.flowsBroken === 0 && isDecidedLater) return result;
  const gap = held.metrics.flowsBroken === 0 ? explainUntestedSurvival(seen) : undefined;
  if (gap) return { verdict: 'inconclusive', actual: `${result.actual}, but ${gap}` };
  if ((held.metrics.flowsBroken === 0) === (flow === 'survives'))
    return result.verdict === 'measured' ? { ...result, verdict: 'passed' } : result;
  // A stall breaks a connection only if it is long enough for a peer to declare the node dead.
  const delayMs = minFailureDetectionMs(recording.lab, service);
  const timing = { ...getProbedPeriod(seen), delayMs, needsSingleStall: true };
  return { ...result, verdict: 'failed', timing: flow === 'survives' ? timing : undefined };
}

/** Returns whether `fault.connections` also judges the phase, with many more connections. */
function hasIdleConnectionsCheck({ recording, phase, damage: { service } }: ObservedDamage): boolean {
  return isVirtualService(service) && recording.results(createOpenAction(phase, service)).length > 0;
}

/** Names a setting because of which the loss of a director costs more connections than its users expect. */
function findConnectionGap({ phase, damage: { service }, held }: ObservedDamage): string | undefined {
  const { lab, step, heals, withdrawals } = phase;
  if (step.hazard !== 'lost director' || heals || !isVirtualService(service)) return undefined;
  if (mayBlockLipPorts(phase, service))
    return 'open connections break, and with synproxy each can make a later one time out; the test therefore holds none';
  // Behind ECMP, a hash is chosen so that another director can take a connection over (ipvs-sysctl.rst, sloppy_tcp).
  const hashes = withdrawals.length > 0 && ['mh', 'sh'].includes(service.scheduler);
  if (!hashes || !held?.metrics.flowsBroken || getDirectors(lab).every(mayEnableSloppyTcp)) return undefined;
  return `${service.scheduler} keeps the connections that move to another director only with net.ipv4.vs.sloppy_tcp=1`;
}

/** Returns why connections that all still work do not answer what the step asks about them. */
function explainUntestedSurvival(seen: ObservedDamage): string | undefined {
  const { fault, step, heals, failovers, withdrawals } = seen.phase;
  if (!(step.flow ?? (heals && step.failback?.flow))) return undefined;
  const { nodes, reachedTarget, timer } = findUnexercised(seen);
  if (nodes.includes(fault.node)) return `none went through ${fault.node}`;
  const hasNoSurvivor = seen.held?.metrics.flowsSurvived === 0;
  // After a graceful fault, a server may finish a connection in order.
  if (reachedTarget && hasNoSurvivor && !heals && !isGraceful(fault))
    return `none was still open through ${fault.node}`;
  if (timer) return `\`${timer.statement}\` has not expired`;
  const { service } = seen.damage;
  const takesTrafficBack =
    failovers.some(
      ({ vrrp, failsBack }) => failsBack && getServiceVrrpInstances(seen.phase.lab, service).includes(vrrp),
    ) || withdrawals.some((w) => w.domain.services.includes(service.name) && !isOfStandby(w));
  const isMissed = heals && takesTrafficBack && hasNoSurvivor && !hasIdleConnectionsCheck(seen);
  return isMissed ? `none moved to ${fault.node}; set \`flows\` to hold more` : undefined;
}

function evaluateOutage(seen: ObservedDamage): Evaluation {
  const { recording, damage, outage, settledUs } = seen;
  const { service, client, lasting } = damage;
  if (lasting === 'down') return evaluateDown(seen);
  const obstacle = lasting === 'most' ? describeSilencedServer(seen) : explainIncompleteRecovery(damage, seen);
  const value = `${Math.round((100 * outage.lost.length) / outage.attempts.length)}% lost`;
  const recent = outage.attempts.filter((s) => s.at > (outage.attempts.at(-1)?.at ?? 0) - 1000 * WATCH_MS);
  const successCount = recent.filter((s) => s.ok).length;
  if (lasting === 'moving' && !mustRecover(damage)) {
    const unexplained = outage.lost.filter((s) => !isLostWhileMoving(recording, service, s));
    if (unexplained[0])
      return {
        verdict: 'failed',
        value,
        actual: `${pluralize(unexplained.length, 'request')} failed while the VIP did not move (${tallyFailures(unexplained)})`,
        timing: getLossTiming(recording, service, client, unexplained),
      };
    return { verdict: 'passed', value, actual: 'requests were lost only as the VIP moved' };
  }
  if (!obstacle && hasRecovered(outage.attempts, settledUs)) return evaluateRecoveredOutage(seen);
  const isEnough =
    (lasting === 'most' && !obstacle && 2 * successCount > recent.length) ||
    (lasting === 'some' && successCount > 0) ||
    (lasting === 'pinned' && hasServerInService(recording, service));
  if (isEnough) return { verdict: 'measured', actual: 'the service is degraded', value };
  if (!obstacle && outage.lost.length === 0)
    return { verdict: 'inconclusive', actual: 'the service was not observed for long enough' };
  const reason = obstacle ?? tallyFailures(recent.filter((s) => !s.ok));
  const actual = `the service did not ${successCount > 0 ? 'fully ' : ''}recover (${reason})`;
  const timing = { ...getProbedPeriod(seen), delayMs: OVERTIME_MS };
  return { verdict: 'failed', actual, value, timing };
}

/** Returns the time since the outage's start, and the nodes whose stalls in it could have harmed the series. */
function getProbedPeriod({ recording, damage: { service, client }, startUs }: ObservedDamage) {
  return { startUs, endUs: recording.nowUs, nodes: getProbedNodes(recording, service, client) };
}

function hasServerInService(recording: Recording, service: Service): boolean {
  const directors = getActiveDirectors(recording, service).map((d) => d.name);
  return isVirtualService(service) && listServersInService(recording, service, directors, Infinity).length > 0;
}

function tallyFailures(lost: readonly ProbeSample[]): string {
  return formatTally(lost.map((s) => s.why ?? 'error'));
}

/** Checks that a service went down, and stayed down until the timers that could bring it back had expired. */
function evaluateDown({ outage, startUs, changeMs, settledUs }: ObservedDamage): Evaluation {
  const { attempts, lost, endUs } = outage;
  // Links are cut one at a time, so a bond can fail over and recover before the change is complete.
  const earlyUs = attempts.findLast((s) => s.ok && s.at < startUs + 1000 * changeMs)?.at ?? 0;
  const down = lost.find(
    (s) => s.at > earlyUs && !attempts.some((next) => next.ok && next.at > s.at && next.at <= s.at + MIN_DOWN_US),
  );
  if (!down || attempts.some((s) => s.ok && (s.at > down.at || s.at >= endUs - MIN_DOWN_US)))
    return { verdict: 'failed', actual: 'connections still succeed' };
  if (endUs < settledUs) return { verdict: 'inconclusive', actual: 'the observation ended before the timers expired' };
  const value = `down for ${formatMs((endUs - down.at) / 1000)}`;
  return { verdict: 'passed', actual: value, value };
}

/** Describes a real server that packet loss has silenced while it still gets requests. The others can outweigh that. */
function describeSilencedServer({ recording, phase, damage, requests, startUs, changeMs }: ObservedDamage) {
  const { fault } = phase;
  const { service } = damage;
  if (!isVirtualService(service) || !service.realServers.some((r) => r.node === fault.node)) return undefined;
  const changedUs = startUs + 1000 * changeMs;
  const lastResponse = requests.findLast((s) => s.ok && s.server === fault.node);
  const isSilent =
    !(lastResponse && lastResponse.at >= changedUs) &&
    getServiceApp(service).identifiesServer &&
    !schedulesBySource(service);
  const weights = getServerWeights(recording, service, fault.node, getActiveDirectors(recording, service));
  const hasLoss = requests.some((s) => !s.ok && s.at >= changedUs);
  const isInService = weights.some((w) => Number(w.weight) > 0);
  return isSilent && hasLoss && isInService ? `${fault.node} serves no requests` : undefined;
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

/** Compares the outage of a service that has recovered with its budget. */
function evaluateRecoveredOutage(seen: ObservedDamage): Evaluation {
  const { recording, damage, outage, stream, startUs, changeMs, deadServers, settledUs } = seen;
  const { service, client, streamBudget } = damage;
  const outageMs = (outage.endUs - outage.startUs) / 1000;
  const errorMs = outage.intervalMs + outage.lagMs;
  const recoveryMs = (outage.endUs - startUs) / 1000;
  const value = `outage ${formatMs(outageMs)}`;
  const actual = `${value} ± ${formatMs(errorMs)}${outage.lost[0] ? `, recovered after ${formatMs(recoveryMs)}` : ''}`;
  const metrics = { outageMs, errorMs, ...(outage.lost[0] && { recoveryMs }) };
  const budget = mustRecover(damage) && damage.budget && extendAfterRace(seen, damage.budget);
  // Without a health check, the losses only pause until the proxy tries the server again.
  const mayRecur =
    damage.lasting === 'unprotected' && seen.phase.step.hazard === 'lost server' && outage.lost.length > 0;
  if (!budget) return { verdict: mayRecur ? 'failed' : 'measured', actual, value, metrics };
  // Requests can be lost before the change is complete and the timers start. A drain is meant to prevent just that.
  const isDrain = seen.phase.fault.kind === 'drain';
  const earlyLossMs = isDrain ? 0 : Math.max(0, changeMs - (outage.metrics.firstLossMs ?? changeMs));
  const nodes = getProbedNodes(recording, service, client);
  const limit = { nodes, maxMs: budget.ms, errorMs: errorMs + earlyLossMs, exact: budget.exact ?? budget.ms === 0 };
  const duration = evaluateDuration(recording, { ...outage, ...limit });
  const result = { actual, value, metrics: { ...duration.metrics, ...metrics } };
  const hasForbiddenLoss = budget.ms === 0 && outage.lost.length > 0;
  const isCoarse = budget.exact && outage.intervalMs > MAX_EXACT_INTERVAL_MS;
  if (isCoarse && !hasForbiddenLoss && Math.abs(outageMs - budget.ms) < outage.intervalMs) {
    const advice = explainSlowProbe(service);
    return { ...result, verdict: 'inconclusive', actual: `${actual} is too close to the limit; ${advice}` };
  }
  if (duration.verdict === 'failed' || hasForbiddenLoss) {
    const timing = findLateLossTiming(seen, budget) ?? duration.timing;
    return { ...result, verdict: 'failed', actual: `${actual} (${tallyFailures(outage.lost)})`, timing };
  }
  const changedUs = startUs + 1000 * changeMs;
  const dead = evaluateDuration(recording, { ...limit, startUs: changedUs, endUs: deadServers.untilUs });
  if (dead.verdict === 'failed') {
    const problem = `the dead real server stayed in service for ${dead.value}`;
    return { ...result, ...dead, actual: `${problem}; ${client} saw ${actual}` };
  }
  // The line must show the longest of the durations that were compared with the budget.
  if (dead.metrics.durationMs > outageMs + JITTER_MS)
    result.value += `, ${seen.phase.fault.node} still in service for ${dead.value}`;
  if (!stream) return { ...result, verdict: 'passed' };
  if (stream.metrics.streamGapMs > outageMs + JITTER_MS)
    result.value += `, UDP flow down for ${formatMs(stream.metrics.streamGapMs)}`;
  if (stream.metrics.streamLost > 0 && (stream.flowingAtUs ?? 0) < settledUs)
    return { ...result, verdict: 'measured', actual: `${actual}, but a UDP flow has not resumed yet` };
  const maxMs = (streamBudget ?? budget).ms;
  const { verdict, timing } = evaluateDuration(recording, { ...stream.gap, ...limit, maxMs });
  return { ...result, verdict, timing };
}

function explainSlowProbe(service: Service): string {
  if (service.requestPauseMs) return 'its rate limit allows no faster probe';
  const isPaced = minRequestIntervalMs(service) > MAX_EXACT_INTERVAL_MS;
  return isPaced
    ? 'its slow greeting or large page allows no faster probe'
    : 'select fewer services to probe them faster';
}

/** Extends a derived budget if the capture shows that the yielding director announced the addresses last. */
function extendAfterRace({ recording, phase, damage: { service } }: ObservedDamage, budget: Budget): Budget {
  if (!phase.heals || budget.exact || findFloatingAddress(phase.lab, service.vip)) return budget;
  const packets = recording.packets({ startUs: readChange(recording, phase).startUs }, 'control');
  const race = phase.failovers
    .filter((failover) => failover.failsBack && getServiceVrrpInstances(phase.lab, service).includes(failover.vrrp))
    .find(({ vrrp, from, to }) => hasAnnouncementRace(vrrp, to, from, packets));
  return race ? extendForAnnouncementRace(budget, race.to.name) : budget;
}

/** Returns what it takes to cause the losses that began after the budget, if they do not continue an earlier outage. */
function findLateLossTiming({ recording, damage, outage }: ObservedDamage, budget: Budget): TimingFailure | undefined {
  const { service, client } = damage;
  const late = outage.lost.filter((s) => s.at >= outage.startUs + 1000 * budget.ms);
  const previousUs = outage.lost.at(-late.length - 1)?.end ?? -Infinity;
  if (!late[0] || late[0].at - previousUs <= 1000 * PROBE_TIMEOUT_MS) return undefined;
  // If the later losses fit the budget, they may be the expected outage, and the earlier ones the unexpected.
  const earlier = outage.endUs - late[0].at <= 1000 * budget.ms ? outage.lost.slice(0, -late.length) : [];
  const [timing, alternative] = [late, earlier].map((lost) => getLossTiming(recording, service, client, lost));
  return timing ? { ...timing, alternative } : alternative;
}

const LASTING_DESCRIPTIONS = {
  down: 'no responses',
  most: 'most requests succeed',
  some: 'some requests succeed',
  pinned: 'this client may get no response',
  moving: 'requests are lost only as the VIP moves between the masters',
  erratic: '',
  unprotected: '',
};

function describeDamage(phase: Phase, damage: Damage): string {
  const { budget, streamBudget, lasting, flow, isSelected, service } = damage;
  const describeLimit = ({ ms, description }: Budget) =>
    `${Number.isFinite(ms) ? `at most ${formatMs(ms)}` : 'no limit'} (${description})`;
  let text = 'the service recovers (the outage has no limit)';
  if (budget)
    text = budget.ms === 0 ? `no requests are lost (${budget.description})` : `outage ${describeLimit(budget)}`;
  if (lasting && !mustRecover(damage)) text = `${LASTING_DESCRIPTIONS[lasting]} ${describePhase(phase)}`;
  if (flow && isSelected && canHoldIdleConnections(service))
    text += flow === 'survives' ? ', and all open connections survive' : ', and some open connections break';
  return streamBudget ? `${text}; for a single UDP flow, ${describeLimit(streamBudget)}` : text;
}

/**
 * Returns the period in which a phase can disturb other requests of a series: from its change until the probe's last loss
 * and the last transition. Undefined if it permits no damage.
 */
export function findDamagePeriod(
  recording: Recording,
  phase: Phase,
  damage: Damage,
  end: ActionRef<OutageEnd>,
): TimeRange | undefined {
  const { budget, lasting, continues, flow } = damage;
  if (budget?.ms === 0 && flow === 'survives' && !lasting && !continues) return undefined;
  const change = readChange(recording, phase);
  const endUs = recording.result(end).value.timeUs;
  const { lost } = observeOutage(recording, phase, damage, endUs).outage;
  const transitions = readTransitions(recording, change.startUs).filter(({ timeUs }) => timeUs <= endUs);
  const lastUs = Math.max(change.endUs, lost.at(-1)?.end ?? 0, transitions.at(-1)?.timeUs ?? 0);
  const nextChangeUs = recording.entries('fault').find(({ timeUs }) => timeUs > endUs)?.timeUs ?? Infinity;
  const marginUs = 1000 * PROBE_TIMEOUT_MS;
  return { startUs: change.startUs - marginUs, endUs: (lasting ? nextChangeUs : lastUs) + marginUs };
}

/** Checks what has happened to connections that were idle for the time of a step. */
export function buildIdleCheck(
  lab: Lab,
  { flow, durationMs }: StepOf<'idle'>,
  series: ProbeSeries,
  idle: ActionRef<OutageEnd>,
): Check {
  const { service, client } = series;
  const evaluate = (recording: Recording): Evaluation => {
    const { startUs, value } = recording.result(idle);
    if (value.silent.includes(client)) throw new ObservationError(`the probe on ${client} ended or hung`);
    const { samples } = readSeries(recording, series, { startUs, endUs: value.timeUs });
    const held = measureHeldConnections(samples, startUs);
    if (!held) return { verdict: 'inconclusive', actual: `no connection to ${service.name} could be held open` };
    const verdict = passIf((held.metrics.flowsBroken === 0) === (flow === 'survives'));
    return { verdict, actual: held.description, metrics: held.metrics, evidence: [RECORDING_FILE] };
  };
  const expected = `${flow === 'survives' ? 'all connections work' : 'some connections have broken'} after ${formatMs(durationMs)} without traffic`;
  return { id: 'service.idle', subject: describeSeries(lab, series), expected, evaluate };
}
