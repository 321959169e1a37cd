import { ObservationError } from '../../../core/errors/observation-error.ts';
import type { Budget } from '../../../core/model/check-summary.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import type { FaultStep } from '../../../core/model/step.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { describeFrames } from '../../analysis/frames.ts';
import { measureHeldConnections, measureOutage, measureStream } from '../../analysis/outage-measurement.ts';
import { isServiceRequest } from '../../analysis/traffic.ts';
import { minFailureDetectionMs } from '../../prediction/budget.ts';
import { RECORDING_FILE } from '../../recording/entries.ts';
import type { ProbeSample } from '../../recording/probe-sample.ts';
import { PROBE_TIMEOUT_MS } from '../../recording/probe-sample.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Check, Evaluation } from '../check.ts';
import {
  findProbePause,
  getFaultProbe,
  getLossTiming,
  getProbedNodes,
  hasRecovered,
  hasServerInService,
  maxRecoveryConfirmationMs,
  OVERTIME_MS,
  probeIntervalMs,
  readProbe,
  STEADY_SAMPLE_COUNT,
  WATCH_MS,
} from '../recovery.ts';
import { evaluateDuration } from '../tolerance.ts';

/** How long an open connection may stay silent after a short outage, due to retransmission backoff. */
const HELD_SILENCE_MS = 6000;

/** The longest wait for a UDP flow to be rescheduled. By default, its connection entry lasts for five minutes. */
const MAX_STREAM_WAIT_MS = 30_000;

/** What the recording shows about the change whose effect is measured. */
interface OutageWindow {
  readonly startUs: number;
  /** Until when timers can change the outcome. */
  readonly settledUs: number;
  /** How long the change itself took. */
  readonly changeMs?: number;
  /** Replaces the budget of the check. */
  readonly budget?: Budget;
  /** Describes a path that does not work, even if the probe's requests do not take it. */
  readonly deadPath?: string | undefined;
  /** Until when a dead real server was in a table. Hashing or a small weight can hide that from the probe. */
  readonly deadUntilUs?: number;
}

interface ProbeCheckOptions extends Pick<Check, 'id' | 'subject'> {
  readonly service: VirtualService;
  readonly client: string;
  readonly phase?: 'fault' | 'heal';
  readonly getWindow: (recording: Recording) => OutageWindow;
  /** How long after its start the window can settle. */
  readonly settleMs: number;
}

interface OutageOptions extends ProbeCheckOptions, Partial<Pick<FaultStep, 'flow' | 'flows'>> {
  /** Without a budget, the service must recover but the duration is only measured. */
  readonly budget?: Budget | undefined;
  /** The budget for a single UDP flow, if it is longer. */
  readonly streamBudget?: Budget | undefined;
  /** If set, the service need not recover as long as this many of the requests succeed. */
  readonly mustSucceed?: 'most' | 'some' | 'none' | undefined;
}

type Observation = OutageWindow & ReturnType<typeof readProbe> & { readonly outage: ReturnType<typeof measureOutage> };

/** Returns whether the check waits for a UDP flow to resume. */
function awaitsStream({ budget, streamBudget }: OutageOptions): boolean {
  return streamBudget ? streamBudget.ms <= MAX_STREAM_WAIT_MS : budget !== undefined;
}

/** Defines a check of a fault probe's samples, which cannot pass if the probe ended or hung. */
export function defineProbeCheck(
  { id, subject, service, client, phase, getWindow, settleMs, budget }: OutageOptions,
  expected: string,
  evaluate: (recording: Recording, observation: Observation, isOverdue: boolean) => Evaluation,
): Check {
  const probe = getFaultProbe(service, client, phase);
  const maxPauseMs = Math.min(PROBE_TIMEOUT_MS, budget?.exact ? budget.ms + probe.intervalMs : Infinity);
  const evaluateProbe = (recording: Recording): Evaluation => {
    const window = getWindow(recording);
    const { samples, requests: all } = readProbe(recording, probe);
    const rerouted = budget?.lossless ? [] : findResetsByRouteChange(recording, service, all);
    const requests = all.filter((s) => !rerouted.includes(s));
    const outage = measureOutage(requests, window.startUs, rerouted);
    const deadlineUs = window.startUs + 1000 * (settleMs + ((window.budget ?? budget)?.ms ?? 0) + OVERTIME_MS);
    const isOverdue = recording.nowUs > Math.max(deadlineUs, recording.stageStartUs + 1000 * OVERTIME_MS);
    const result = evaluate(recording, { ...window, samples, requests, outage }, isOverdue);
    const pause = findProbePause(recording, probe, outage.attempts, maxPauseMs);
    if (pause && !pause.final) return { ...pause, final: isOverdue };
    // A pause in the past can hide losses, but does not disprove those that were seen.
    if (result.verdict === 'failed' ? !result.final : result.verdict === 'inconclusive') return result;
    if (pause && result.verdict !== 'failed') return pause;
    const lostPorts = new Set(outage.lost.map((s) => s.port));
    const packets = outage.lost[0] ? recording.packets({ startUs: outage.lost[0].at }) : [];
    const frames = packets.filter((p) => isServiceRequest(service, p) && lostPorts.delete(p.srcPort));
    return { ...result, evidence: [RECORDING_FILE, ...describeFrames(frames)] };
  };
  return {
    id,
    subject,
    expected,
    waitMs: settleMs + 2 * (budget?.ms ?? 0) + OVERTIME_MS + maxRecoveryConfirmationMs(probe.intervalMs),
    evaluate: (recording) => {
      try {
        return evaluateProbe(recording);
      } catch (error) {
        if (!(error instanceof ObservationError)) throw error;
        return { verdict: 'inconclusive', actual: `could not be checked: ${error.message}`, final: true };
      }
    },
  };
}

/**
 * Returns the requests that were reset because a router moved them to another director, like any open connection. That says
 * nothing about whether new connections work. The probe has one request in flight, so a route change explains one reset.
 */
function findResetsByRouteChange(recording: Recording, { vip }: VirtualService, requests: readonly ProbeSample[]) {
  const resets = requests.filter((s) => s.why === 'reset');
  return recording
    .entries('route')
    .filter(({ destination }) => destination === vip)
    .flatMap(({ sinceUs = Infinity, timeUs }) => resets.find((s) => sinceUs <= s.end && s.at <= timeUs) ?? []);
}

/** Checks that a service goes down, and stays down until the timers that could bring it back have expired. */
export function buildUnreachableCheck(options: ProbeCheckOptions & Pick<Check, 'expected'>): Check {
  return defineProbeCheck(options, options.expected, (_, { outage, startUs, changeMs = 0, settledUs }, isOverdue) => {
    const { attempts, description, metrics } = outage;
    // Links are cut one at a time, so a bond can fail over and recover before the change is complete.
    const lastEarlySuccess = attempts.findLast((s) => s.ok && s.at < startUs + 1000 * changeMs);
    const lost = outage.lost.filter((s) => s.n > (lastEarlySuccess?.n ?? -1));
    const down = lost.find((s, i) => lost[i + STEADY_SAMPLE_COUNT - 1]?.n === s.n + STEADY_SAMPLE_COUNT - 1);
    if (!down || attempts.some((s) => s.ok && s.n > down.n))
      return { verdict: 'failed', actual: `connections still succeed: ${description}`, final: !!down || isOverdue };
    if (outage.endUs < settledUs)
      return { verdict: 'inconclusive', actual: `the observation ended before the timers expired: ${description}` };
    const value = `down for ${formatMs((outage.endUs - down.at) / 1000)}`;
    return { verdict: 'passed', actual: `${value}, ${description}`, value, metrics };
  });
}

/** Checks that a service recovers from a change within its budget, and what happens to held connections. */
export function buildOutageCheck(options: OutageOptions): Check {
  const { service, client, flow, flows = 0, streamBudget } = options;
  const settleMs = options.settleMs + (streamBudget && awaitsStream(options) ? streamBudget.ms : 0);
  return defineProbeCheck(
    { ...options, settleMs },
    describeExpectedOutage(options),
    (recording, observation, isOverdue) => {
      const { samples, outage, startUs, settledUs } = observation;
      const stream = measureStream(samples, startUs);
      const recovery = evaluateRecovery(recording, options, observation, stream, isOverdue);
      const recoveredUs = Math.max(settledUs, options.mustSucceed ? 0 : outage.endUs);
      const held = measureHeldConnections(samples, startUs, recoveredUs);
      const result = {
        ...recovery,
        actual: [recovery.actual, ...[outage, held, stream].flatMap((part) => part?.description ?? [])].join(', '),
        metrics: { ...recovery.metrics, ...outage.metrics, ...held?.metrics, ...stream?.metrics },
      };
      if (result.verdict === 'failed' || result.verdict === 'inconclusive') return result;
      // The retransmission timeout doubles, so the next attempt can be as far away as the outage was long.
      const backoffUs = flow === 'survives' ? recoveredUs - startUs : 0;
      if ((flow || flows > 1) && held?.silent && recording.nowUs < recoveredUs + backoffUs + 1000 * HELD_SILENCE_MS)
        return { ...result, verdict: 'inconclusive', final: false };
      if (!flow) return result;
      if (held && (held.metrics.flowsBroken === 0) === (flow === 'survives')) return { ...result, verdict: 'passed' };
      // A stall breaks a connection only if it is long enough for a peer to declare the node dead.
      const delayMs = minFailureDetectionMs(recording.lab, service);
      const timing = { startUs, endUs: recording.nowUs, nodes: getProbedNodes(recording, service, client), delayMs };
      return {
        ...result,
        verdict: 'failed',
        final: true,
        timing: flow === 'survives' ? { ...timing, needsSingleStall: true } : undefined,
      };
    },
  );
}

function evaluateRecovery(
  recording: Recording,
  options: OutageOptions,
  observation: Observation,
  stream: ReturnType<typeof measureStream>,
  isOverdue: boolean,
): Evaluation {
  const { service, client, streamBudget, mustSucceed } = options;
  const { outage, startUs, settledUs, deadPath, deadUntilUs = 0, changeMs = 0, budget = options.budget } = observation;
  const isStreamPending = stream && (stream.flowingAtUs ?? 0) < settledUs;
  const isStreamStuck = isStreamPending && stream.metrics.streamLost > 0;
  const needsStream = isStreamPending && awaitsStream(options);
  const obstacle = deadPath ?? (needsStream && isStreamStuck ? 'the existing UDP flow gets no responses' : undefined);
  const nodes = getProbedNodes(recording, service, client);
  if (obstacle || needsStream || !hasRecovered(recording, service, outage.attempts, settledUs)) {
    if (!obstacle && outage.lost.length === 0)
      return { verdict: 'inconclusive', actual: 'the service was not observed for long enough' };
    const latestUs = outage.attempts.at(-1)?.at ?? 0;
    const recent = outage.attempts.filter((s) => s.at > latestUs - 1000 * WATCH_MS);
    const successCount = recent.filter((s) => s.ok).length;
    const value = `${Math.round((100 * outage.lost.length) / outage.attempts.length)}% lost`;
    const isLosing = obstacle !== undefined || recent.slice(-STEADY_SAMPLE_COUNT).some((s) => !s.ok);
    const isEnough = {
      most: !obstacle && 2 * successCount > recent.length,
      some: successCount > 0,
      none: hasServerInService(recording, service),
    };
    if (mustSucceed && isEnough[mustSucceed] && isLosing && latestUs >= settledUs)
      return { verdict: 'measured', actual: 'the service is degraded', value };
    const actual = `the service did not ${successCount > 0 ? 'fully ' : ''}recover${obstacle ? ` (${obstacle})` : ''}`;
    const timing = { startUs, endUs: recording.nowUs, nodes, delayMs: OVERTIME_MS };
    return { verdict: 'failed', actual, value, timing, final: isOverdue && isLosing };
  }
  const outageMs = (outage.endUs - outage.startUs) / 1000;
  const errorMs = probeIntervalMs(service) + outage.lagMs;
  const recoveryMs = (outage.endUs - startUs) / 1000;
  const value = `outage ${formatMs(outageMs)}`;
  const actual = `${value} ± ${formatMs(errorMs)}${outage.lost[0] ? `, recovered after ${formatMs(recoveryMs)}` : ''}`;
  const metrics = { outageMs, errorMs, ...(outage.lost[0] && { recoveryMs }) };
  if (!budget) return { verdict: 'measured', actual, value, metrics };

  const exact = budget.exact ?? budget.lossless ?? false;
  // Requests can be lost before the change is complete and the timers start.
  const earlyLossMs = Math.max(0, changeMs - (outage.metrics.firstLossMs ?? changeMs));
  const limit = { nodes, maxMs: budget.ms, errorMs: errorMs + earlyLossMs, exact };
  const duration = evaluateDuration(recording, { ...outage, ...limit });
  const gap = stream && evaluateDuration(recording, { ...stream.gap, ...limit, maxMs: (streamBudget ?? budget).ms });
  const result = { actual, value, final: true, metrics: { ...duration.metrics, ...metrics } };
  const dead = evaluateDuration(recording, { ...limit, startUs: startUs + 1000 * changeMs, endUs: deadUntilUs });
  if (duration.verdict === 'passed' && dead.verdict === 'failed')
    return {
      ...result,
      ...dead,
      actual: `the dead real server stayed in service for ${dead.value}; ${client} saw ${actual}`,
    };
  if (duration.verdict === 'passed' && !(budget.lossless && outage.lost[0]))
    return isStreamStuck
      ? { ...result, verdict: 'measured', actual: `${actual}, but the UDP flow has not resumed yet` }
      : { ...result, verdict: gap?.verdict ?? 'passed', timing: gap?.timing };
  const relapse = findRelapse(outage.lost, outage.startUs + 1000 * budget.ms);
  if (!relapse?.[0]) return { ...result, verdict: 'failed', timing: duration.timing };
  // If the later losses fit the budget, they may be the expected outage, and the earlier ones the unexpected.
  const fitsBudget = outage.endUs - relapse[0].at <= 1000 * budget.ms;
  const earlier = fitsBudget ? outage.lost.slice(0, -relapse.length) : [];
  const [timing, alternative] = [relapse, earlier].map((lost) => getLossTiming(recording, service, client, lost));
  return { ...result, verdict: 'failed', timing: timing ? { ...timing, alternative } : alternative };
}

/** Returns the losses after `dueUs`, unless they continue an outage that began earlier. */
function findRelapse(lost: readonly ProbeSample[], dueUs: number): readonly ProbeSample[] | undefined {
  const late = lost.filter((s) => s.at >= dueUs);
  const previousUs = lost.at(-late.length - 1)?.end ?? -Infinity;
  return late[0] && late[0].at - previousUs > 1000 * PROBE_TIMEOUT_MS ? late : undefined;
}

function describeExpectedOutage({ budget, streamBudget, mustSucceed, flow, flows }: OutageOptions): string {
  const describeLimit = ({ ms, description }: Budget) =>
    `${Number.isFinite(ms) ? `at most ${formatMs(ms)}` : 'no limit'} (${description})`;
  let text = 'the service recovers (the outage has no limit)';
  if (mustSucceed)
    text = mustSucceed === 'none' ? 'this client may get no response' : `${mustSucceed} requests succeed`;
  if (budget)
    text = budget.lossless ? `no requests are lost (${budget.description})` : `outage ${describeLimit(budget)}`;
  if (flow && flows === 1) text += `, and an open connection ${flow}`;
  else if (flow === 'survives') text += `, and all ${flows} open connections survive`;
  else if (flow) text += `, and some of ${flows} open connections break`;
  return streamBudget ? `${text}; for a single UDP flow, ${describeLimit(streamBudget)}` : text;
}
