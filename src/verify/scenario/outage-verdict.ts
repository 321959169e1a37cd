import type { Budget, CheckExpectation } from '../../core/model/check-summary.ts';
import type { FaultStep } from '../../core/model/step.ts';
import { formatMs } from '../../core/net/duration.ts';
import { findMasterIntervals, SCHEDULING_MARGIN_MS, splitBrainDurationMs } from '../checks/adverts.ts';
import type { StallCriteria } from '../checks/stalls.ts';
import { describeStaleNeighbour } from '../checks/takeover.ts';
import { getUdpFlowBudget, minFailureDetectionMs } from './budget.ts';
import {
  type FaultCase,
  type FaultRun,
  getFaultBudget,
  getOutageCheckId,
  getOutageSubject,
  maxOutageObservationMs,
  OVERTIME_MS,
} from './fault-run.ts';
import type { DatagramStreamStats, HeldConnectionStats, Outage } from './outage.ts';
import { Probe } from './probe.ts';

/** Declares the check of a fault's impact on one client. */
export function declareFaultImpactCheck(faultCase: FaultCase, client: string): CheckExpectation {
  const { step } = faultCase;
  const subject = getOutageSubject(faultCase, client);
  if (step.outage === 'until-healed')
    return { id: 'fault.unreachable', subject, expected: `no responses while ${step.fault.text} is active` };
  const budget = getFaultBudget(faultCase);
  if (budget) return declareOutageCheck(faultCase, 'fault', budget, client);
  const expected = `this fault has no outage limit, so its impact is only measured${step.flow === undefined ? '' : `; ${describeExpectedFlows(step)}`}`;
  return { id: 'fault.impact', subject, expected };
}

/** Declares the check of one client's outage limit. */
export function declareOutageCheck(
  faultCase: FaultCase,
  phase: 'fault' | 'heal',
  budget: Budget,
  client: string,
): CheckExpectation {
  const heldText =
    phase === 'fault' && faultCase.step.flow !== undefined ? `, and ${describeExpectedFlows(faultCase.step)}` : '';
  const udpBudget =
    phase === 'fault' ? getUdpFlowBudget(faultCase.lab, faultCase.service, faultCase.step.fault, budget) : budget;
  const suffix = `${heldText}${udpBudget === budget ? '' : `; for a single UDP flow, ${describeLimit(udpBudget)}`}`;
  return {
    id: getOutageCheckId(faultCase, phase),
    subject: getOutageSubject(faultCase, client),
    expected: budget.lossless
      ? `no requests are lost (${budget.description})${suffix}`
      : `outage at most ${formatMs(budget.ms)} (${budget.description}), margin ${formatMs(SCHEDULING_MARGIN_MS)}${suffix}`,
  };
}

function describeLimit({ ms, description }: Budget): string {
  return Number.isFinite(ms) ? `at most ${formatMs(ms)} (${description})` : `no limit (${description})`;
}

/** Checks that the service is down while the fault is active. */
export async function verifyServiceDown(run: FaultRun, probe: Probe, faultUs: number): Promise<void> {
  const { context } = run;
  const isDown = await probe.waitUntilDown(faultUs, OVERTIME_MS, context.testbed.signal);
  context.report(
    declareFaultImpactCheck(run, probe.client),
    isDown ? 'passed' : 'failed',
    isDown ? 'the most recent connections all failed' : 'connections still succeed',
    { evidence: [describeProbeEvidence(probe)] },
  );
}

/** Reports the impact of a fault that has no outage limit. Only the expectation for held connections can fail. */
export async function reportFaultImpact(run: FaultRun, outage: Outage, probe: Probe): Promise<void> {
  const flowsUnexpected = flowsMatchExpectation(run.step, outage) === false;
  const stall = flowsUnexpected
    ? await run.context.findStall(getBrokenFlowStallCriteria(run, 'fault', outage))
    : undefined;
  const failureVerdict = stall === undefined ? 'failed' : 'inconclusive';
  run.context.report(
    declareFaultImpactCheck(run, probe.client),
    flowsUnexpected ? failureVerdict : 'passed',
    [...describeOutage(outage), ...(stall === undefined ? [] : [stall])].join(', '),
    {
      evidence: [describeProbeEvidence(probe)],
      metrics: toMetrics(outage),
      ...(stall === undefined ? {} : { stalled: true }),
    },
  );
}

function describeProbeEvidence({ file, intervalMs }: Probe): string {
  return `${file} (one connection every ${intervalMs} ms, timeout ${Probe.timeoutMs} ms)`;
}

/** A measured outage and the budget to compare it with. */
interface OutageEvaluation {
  readonly phase: 'fault' | 'heal';
  readonly outage: Outage;
  readonly budget: Budget;
  readonly probe: Probe;
  readonly sinceUs: number;
}

/** Compares an outage with its budget and reports the result. */
export async function evaluateOutage(
  run: FaultRun,
  { phase, outage, budget, probe, sinceUs }: OutageEvaluation,
): Promise<void> {
  const { context, step, moves } = run;
  const { testbed } = context;
  const marginMs = budget.lossless || (budget.ms === 0 && outage.lost === 0) ? 0 : SCHEDULING_MARGIN_MS;
  const flowsAsExpected = phase === 'fault' ? flowsMatchExpectation(step, outage) : undefined;
  const udpBudget = phase === 'fault' ? getUdpFlowBudget(run.lab, run.service, step.fault, budget) : budget;
  const udpGapAcceptable = outage.stream === undefined || outage.stream.maxGapMs <= udpBudget.ms + SCHEDULING_MARGIN_MS;
  const lossAcceptable = !budget.lossless || outage.lost === 0;
  const recoveredInTime = outage.recovered && outage.durationMs <= budget.ms + marginMs;
  const passed = lossAcceptable && recoveredInTime && udpGapAcceptable && flowsAsExpected !== false;
  const overrunCriteria = recoveredInTime ? {} : getOverrunStallCriteria(outage, budget, testbed.capture.latestTimeUs);
  const stall = passed
    ? undefined
    : await context.findStall(getBrokenFlowStallCriteria(run, phase, outage) ?? overrunCriteria);
  const masterHistory = moves.map((m) => ({
    vrrp: m.vrrp,
    intervals: findMasterIntervals(testbed.lab, m.vrrp, testbed.capture.packetsSince(sinceUs)),
  }));
  const parts = [
    ...describeOutage(outage),
    ...masterHistory.map(({ vrrp, intervals }) => `${vrrp.name}: ${describeMasterIntervals(intervals, sinceUs)}`),
    ...(outage.recovered
      ? []
      : moves.flatMap((m) => describeStaleNeighbour(testbed.lab, m.vrrp, testbed.capture.packetsSince(sinceUs)) ?? [])),
    ...(stall === undefined ? [] : [stall]),
  ];
  const failureVerdict = stall === undefined ? 'failed' : 'inconclusive';
  context.report(
    declareOutageCheck(run, phase, budget, probe.client),
    passed ? 'passed' : failureVerdict,
    parts.join(', '),
    {
      evidence: [describeProbeEvidence(probe)],
      metrics: {
        ...toMetrics(outage),
        budgetMs: budget.ms,
        splitBrainMs: Math.max(0, ...masterHistory.map((s) => splitBrainDurationMs(s.intervals))),
      },
      ...(stall === undefined ? {} : { stalled: true }),
    },
  );
}

/**
 * Returns the criteria for a stall to explain a connection that should have survived, or undefined if none broke. A
 * stall only delays packets, unless it is long enough for a peer to declare the node dead.
 */
export function getBrokenFlowStallCriteria(
  { lab, service, step }: Pick<FaultCase, 'lab' | 'service' | 'step'>,
  phase: 'fault' | 'heal',
  { flows }: Pick<Outage, 'flows'>,
): StallCriteria | undefined {
  const broke = phase === 'fault' && step.flow === 'survives' && flows.broken > 0;
  return broke ? { minSingleStallMs: minFailureDetectionMs(lab, service) } : undefined;
}

/**
 * Returns the criteria for a stall to explain an outage that exceeded its budget. A stall can restart the recovery, so
 * it must fall within one observation period of the end. If the service never recovered (see `observeOutage`), stalls
 * must also total `OVERTIME_MS`.
 */
export function getOverrunStallCriteria(
  outage: Pick<Outage, 'recovered' | 'recoveredAtUs'>,
  budget: Budget,
  nowUs: number,
): StallCriteria {
  const windowUs = 1000 * maxOutageObservationMs(budget);
  if (outage.recovered && outage.recoveredAtUs !== undefined) return { sinceUs: outage.recoveredAtUs - windowUs };
  return { sinceUs: nowUs - windowUs, minTotalMs: OVERTIME_MS };
}

/** Returns whether held connections behaved as the step expects, or undefined if it has no expectation. */
function flowsMatchExpectation(step: FaultStep, { flows }: Outage): boolean | undefined {
  if (step.flow === undefined) return undefined;
  return flows.open > 0 && (flows.survived === flows.open) === (step.flow === 'survives');
}

function describeExpectedFlows({ flow, flows }: FaultStep): string {
  if (flows === 1) return `an open connection ${flow}`;
  return flow === 'survives' ? `all ${flows} open connections survive` : `some of ${flows} open connections break`;
}

function describeOutage(outage: Outage): string[] {
  return [
    outage.recovered
      ? `outage ${formatMs(outage.durationMs)}`
      : `the service did not ${outage.recoveredAtUs === undefined ? 'recover' : 'fully recover'}`,
    `± ${formatMs(Probe.defaultIntervalMs + outage.worstLagMs)}`,
    `${outage.lost} of ${outage.attempts} connections lost`,
    ...(outage.firstLossAfterMs === undefined ? [] : [`first loss after ${formatMs(outage.firstLossAfterMs)}`]),
    ...(outage.recoveryAfterMs === undefined ? [] : [`recovered after ${formatMs(outage.recoveryAfterMs)}`]),
    ...(outage.flaps > 0 ? [`${outage.flaps} flaps`] : []),
    ...(outage.flows.open > 0 ? [describeHeldConnections(outage.flows)] : []),
    ...(outage.stream ? [describeStream(outage.stream)] : []),
  ];
}

function describeHeldConnections({ open, survived, broken, firstBreak }: HeldConnectionStats): string {
  const breakText = firstBreak ? `${firstBreak.reason} after ${formatMs(firstBreak.afterMs)}` : '';
  if (open === 1 && firstBreak) return `held connection: ${breakText}`;
  if (open === 1) return `held connection: ${survived === 1 ? 'alive' : 'no response yet'}`;
  const silent = open - survived - broken;
  return `${survived} of ${open} held connections survived${firstBreak ? `, ${broken} broke (first: ${breakText})` : ''}${silent > 0 ? `, ${silent} had no response yet` : ''}`;
}

function describeStream({ sent, lost, duplicates, maxGapMs }: DatagramStreamStats): string {
  return `${lost} of ${sent} streamed datagrams lost, ${duplicates} duplicate responses, longest gap ${formatMs(maxGapMs)}`;
}

function toMetrics(outage: Outage): Record<string, number> {
  return {
    outageMs: outage.durationMs,
    lost: outage.lost,
    attempts: outage.attempts,
    flaps: outage.flaps,
    maxLagMs: outage.worstLagMs,
    ...(outage.flows.open > 0
      ? { flows: outage.flows.open, flowsBroken: outage.flows.open - outage.flows.survived }
      : {}),
    ...(outage.stream
      ? {
          streamLost: outage.stream.lost,
          streamDuplicates: outage.stream.duplicates,
          streamGapMs: outage.stream.maxGapMs,
        }
      : {}),
    ...(outage.firstLossAfterMs === undefined ? {} : { firstLossMs: outage.firstLossAfterMs }),
    ...(outage.recoveryAfterMs === undefined ? {} : { recoveryMs: outage.recoveryAfterMs }),
  };
}

function describeMasterIntervals(intervals: ReturnType<typeof findMasterIntervals>, sinceUs: number): string {
  const formatOffset = (t: number) => formatMs(Math.max(0, (t - sinceUs) / 1000));
  const overlapMs = splitBrainDurationMs(intervals);
  return `${intervals.map((r) => `${r.node} ${formatOffset(r.startUs)} to ${formatOffset(r.endUs)}`).join(', ') || 'no master'}${overlapMs > 0 ? `, two masters for ${formatMs(overlapMs)}` : ''}`;
}
