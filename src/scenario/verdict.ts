import { reigns, SCHEDULING_MARGIN_MS, twoMasters } from '../checks/adverts.ts';
import type { StallCriteria } from '../checks/stalls.ts';
import { misled } from '../checks/takeover.ts';
import type { Budget, CheckExpectation } from '../model/check-summary.ts';
import type { FaultStep } from '../model/step.ts';
import { formatMs } from '../net/duration.ts';
import { flowBudget, unnoticed } from './budget.ts';
import { budgetOf, type FaultCase, type FaultRun, idOf, longest, OVERTIME_MS, subjectOf } from './fault-run.ts';
import type { DatagramStreamStats, HeldConnectionStats, Outage } from './outage.ts';
import { Probe } from './probe.ts';

/** Declares the check of a fault's impact on one client. */
export function standingPromise(of: FaultCase, client: string): CheckExpectation {
  const { step } = of;
  const subject = subjectOf(of, client);
  if (step.outage === 'lasts')
    return { id: 'fault.unreachable', subject, expected: `no responses while ${step.fault.text} is active` };
  const budget = budgetOf(of);
  if (budget) return outagePromise(of, 'fault', budget, client);
  const promised = `this fault has no outage limit, so its impact is only measured${step.flow === undefined ? '' : `; ${flowWords(step)}`}`;
  return { id: 'fault.impact', subject, expected: promised };
}

/** Declares the check of one client's outage limit. */
export function outagePromise(of: FaultCase, half: 'fault' | 'heal', budget: Budget, client: string): CheckExpectation {
  const fate = half === 'fault' && of.step.flow !== undefined ? `, and ${flowWords(of.step)}` : '';
  const own = half === 'fault' ? flowBudget(of.lab, of.service, of.step.fault, budget) : budget;
  const flow = `${fate}${own === budget ? '' : `; for a single UDP flow, ${limitWords(own)}`}`;
  return {
    id: idOf(of, half),
    subject: subjectOf(of, client),
    expected: budget.lossless
      ? `no requests are lost (${budget.words})${flow}`
      : `outage at most ${formatMs(budget.ms)} (${budget.words}), margin ${formatMs(SCHEDULING_MARGIN_MS)}${flow}`,
  };
}

function limitWords({ ms, words }: Budget): string {
  return Number.isFinite(ms) ? `at most ${formatMs(ms)} (${words})` : `no limit (${words})`;
}

/** Checks that the service is down while the fault is active. */
export async function lost(run: FaultRun, probe: Probe, at: number): Promise<void> {
  const { context } = run;
  const gone = await probe.gone(at, OVERTIME_MS, context.bed.signal);
  context.report(
    standingPromise(run, probe.client),
    gone ? 'passed' : 'failed',
    gone ? 'the most recent connections all failed' : 'connections still succeed',
    { evidence: [evidenceOf(probe)] },
  );
}

/** Reports the impact of a fault that has no outage limit. Only the expectation for held connections can fail. */
export async function tell(run: FaultRun, o: Outage, probe: Probe): Promise<void> {
  const wrong = flowHolds(run.step, o) === false;
  const stall = wrong ? await run.context.stall(brokenBy(run, 'fault', o)) : undefined;
  const failureVerdict = stall === undefined ? 'failed' : 'inconclusive';
  run.context.report(
    standingPromise(run, probe.client),
    wrong ? failureVerdict : 'passed',
    [...outageWords(o), ...(stall === undefined ? [] : [stall])].join(', '),
    {
      evidence: [evidenceOf(probe)],
      metrics: figuresOf(o),
      ...(stall === undefined ? {} : { stalled: true }),
    },
  );
}

function evidenceOf({ file, pace }: Probe): string {
  return `${file} (one connection every ${pace} ms, timeout ${Probe.timeoutMs} ms)`;
}

/** A measured outage and the budget to compare it with. */
interface OutageEvaluation {
  readonly half: 'fault' | 'heal';
  readonly outage: Outage;
  readonly budget: Budget;
  readonly probe: Probe;
  readonly since: number;
}

/** Compares an outage with its budget and reports the result. */
export async function judgeOutage(
  run: FaultRun,
  { half, outage: o, budget, probe, since }: OutageEvaluation,
): Promise<void> {
  const { context, step, moves } = run;
  const { bed } = context;
  const margin = budget.lossless || (budget.ms === 0 && o.lost === 0) ? 0 : SCHEDULING_MARGIN_MS;
  const held = half === 'fault' ? flowHolds(step, o) : undefined;
  const flow = half === 'fault' ? flowBudget(run.lab, run.service, step.fault, budget) : budget;
  const streamed = o.stream === undefined || o.stream.gap <= flow.ms + SCHEDULING_MARGIN_MS;
  const kept = !budget.lossless || o.lost === 0;
  const intime = o.over && o.outage <= budget.ms + margin;
  const within = kept && intime && streamed && held !== false;
  const late = intime ? {} : excusable(o, budget, bed.wire.newest);
  const stall = within ? undefined : await context.stall(brokenBy(run, half, o) ?? late);
  const stretches = moves.map((m) => ({ vrrp: m.vrrp, reigns: reigns(bed.lab, m.vrrp, bed.wire.since(since)) }));
  const parts = [
    ...outageWords(o),
    ...stretches.map(({ vrrp, reigns: r }) => `${vrrp.name}: ${reignWords(r, since)}`),
    ...(o.over ? [] : moves.flatMap((m) => misled(bed.lab, m.vrrp, bed.wire.since(since)) ?? [])),
    ...(stall === undefined ? [] : [stall]),
  ];
  const failureVerdict = stall === undefined ? 'failed' : 'inconclusive';
  context.report(outagePromise(run, half, budget, probe.client), within ? 'passed' : failureVerdict, parts.join(', '), {
    evidence: [evidenceOf(probe)],
    metrics: {
      ...figuresOf(o),
      budgetMs: budget.ms,
      splitBrainMs: Math.max(0, ...stretches.map((s) => twoMasters(s.reigns))),
    },
    ...(stall === undefined ? {} : { stalled: true }),
  });
}

/**
 * Returns the criteria for a stall to explain a connection that should have survived, or undefined if none broke. A
 * stall only delays packets, unless it is long enough for a peer to declare the node dead.
 */
export function brokenBy(
  { lab, service, step }: Pick<FaultCase, 'lab' | 'service' | 'step'>,
  half: 'fault' | 'heal',
  { flows }: Pick<Outage, 'flows'>,
): StallCriteria | undefined {
  const broke = half === 'fault' && step.flow === 'survives' && flows.broken > 0;
  return broke ? { atOnce: unnoticed(lab, service) } : undefined;
}

/**
 * Returns the criteria for a stall to explain an outage that exceeded its budget. A stall can restart the recovery, so
 * it must fall within one observation period of the end. If the service never recovered (see `observeOutage`), stalls
 * must also total `OVERTIME_MS`.
 */
export function excusable(o: Pick<Outage, 'over' | 'recoveredAt'>, budget: Budget, now: number): StallCriteria {
  const before = 1000 * longest(budget);
  if (o.over && o.recoveredAt !== undefined) return { from: o.recoveredAt - before };
  return { from: now - before, least: OVERTIME_MS };
}

/** Returns whether held connections behaved as the step expects, or undefined if it has no expectation. */
function flowHolds(step: FaultStep, { flows }: Outage): boolean | undefined {
  if (step.flow === undefined) return undefined;
  return flows.open > 0 && (flows.survived === flows.open) === (step.flow === 'survives');
}

function flowWords({ flow, flows }: FaultStep): string {
  if (flows === 1) return `an open connection ${flow}`;
  return flow === 'survives' ? `all ${flows} open connections survive` : `some of ${flows} open connections break`;
}

function outageWords(o: Outage): string[] {
  return [
    o.over
      ? `outage ${formatMs(o.outage)}`
      : `the service did not ${o.recoveredAt === undefined ? 'recover' : 'fully recover'}`,
    `± ${formatMs(Probe.everyMs + o.worstLag)}`,
    `${o.lost} of ${o.attempts} connections lost`,
    ...(o.firstLossAfter === undefined ? [] : [`first loss after ${formatMs(o.firstLossAfter)}`]),
    ...(o.recoveryAfter === undefined ? [] : [`recovered after ${formatMs(o.recoveryAfter)}`]),
    ...(o.flaps > 0 ? [`${o.flaps} flaps`] : []),
    ...(o.flows.open > 0 ? [heldWords(o.flows)] : []),
    ...(o.stream ? [streamWords(o.stream)] : []),
  ];
}

function heldWords({ open, survived, broken, first }: HeldConnectionStats): string {
  const how = first ? `${first.why} after ${formatMs(first.after)}` : '';
  if (open === 1 && first) return `held connection: ${how}`;
  if (open === 1) return `held connection: ${survived === 1 ? 'alive' : 'no response yet'}`;
  const silent = open - survived - broken;
  return `${survived} of ${open} held connections survived${first ? `, ${broken} broke (first: ${how})` : ''}${silent > 0 ? `, ${silent} had no response yet` : ''}`;
}

function streamWords({ sent, lost, again, gap }: DatagramStreamStats): string {
  return `${lost} of ${sent} streamed datagrams lost, ${again} duplicate responses, longest gap ${formatMs(gap)}`;
}

function figuresOf(o: Outage): Record<string, number> {
  return {
    outageMs: o.outage,
    lost: o.lost,
    attempts: o.attempts,
    flaps: o.flaps,
    maxLagMs: o.worstLag,
    ...(o.flows.open > 0 ? { flows: o.flows.open, flowsBroken: o.flows.open - o.flows.survived } : {}),
    ...(o.stream ? { streamLost: o.stream.lost, streamDuplicates: o.stream.again, streamGapMs: o.stream.gap } : {}),
    ...(o.firstLossAfter === undefined ? {} : { firstLossMs: o.firstLossAfter }),
    ...(o.recoveryAfter === undefined ? {} : { recoveryMs: o.recoveryAfter }),
  };
}

function reignWords(all: ReturnType<typeof reigns>, since: number): string {
  const at = (t: number) => formatMs(Math.max(0, (t - since) / 1000));
  const both = twoMasters(all);
  return `${all.map((r) => `${r.node} ${at(r.from)} to ${at(r.to)}`).join(', ') || 'no master'}${both > 0 ? `, two masters for ${formatMs(both)}` : ''}`;
}
