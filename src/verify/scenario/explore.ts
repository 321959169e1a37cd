import { createHash } from 'node:crypto';
import { stringify } from 'yaml';
import { listSingleFaults } from '../../cluster/faults/enumerate.ts';
import { describeFaultTarget } from '../../cluster/faults/fault.ts';
import type { EventSink } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { Fault, FaultStep } from '../../core/model/step.ts';
import { realClock } from '../../core/util/clock.ts';
import { listDisconnectedClients } from '../prediction/probe-series.ts';
import { getRunVerdict, type Report } from '../results/history.ts';
import { compareTrials, describeImpact, type Trial } from '../results/statistics.ts';

export interface ExplorationOptions {
  /** Tests the lab with this step as its scenario. `index` counts the runs, from 1. */
  readonly runStep: (step: FaultStep, index: number) => Promise<{ readonly report: Report; readonly folder: string }>;
  /** Runs `work` on the items, as many at a time as the machine allows. */
  readonly forEach: <T>(items: readonly T[], work: (item: T) => Promise<void>) => Promise<unknown>;
  /** How long new pairs of faults may be started, in real time. */
  readonly pairsBudgetMs: number;
  /** Decides the order of the pairs. */
  readonly seed: number;
  readonly emit: EventSink;
}

export interface Exploration {
  /** Single points of failure first. */
  readonly trials: readonly Trial[];
  /** How many pairs the time did not allow. */
  readonly untriedPairs: number;
}

/**
 * Returns the pairs of these faults that hit two nodes and leave a path, in an order that depends only on the seed. Both
 * faults of a pair pass alone, so a failing pair cannot be shrunk any further.
 */
export function listFaultPairs(
  lab: Lab,
  harmless: readonly Fault[],
  seed: number,
): readonly (readonly [Fault, Fault])[] {
  const hash = (text: string) => createHash('sha256').update(text).digest('hex');
  return harmless
    .flatMap((first) => harmless.filter(({ node }) => node !== first.node).map((second) => [first, second] as const))
    .filter((pair) => listDisconnectedClients(lab, pair).length === 0)
    .map((pair) => ({ pair, key: hash(`${seed} ${pair[0].text} ${pair[1].text}`) }))
    .sort((a, b) => a.key.localeCompare(b.key, 'en'))
    .map(({ pair }) => pair);
}

/** Tests every single fault in a lab of its own, and then pairs of those that the cluster survives. */
export async function explore(lab: Lab, options: ExplorationOptions): Promise<Exploration> {
  const { forEach, emit, pairsBudgetMs, seed } = options;
  const trials: Trial[] = [];
  let runCount = 0;
  const runStep = (step: FaultStep) => options.runStep(step, ++runCount);
  const tryAll = async (candidates: readonly FaultStep['faults'][], deadlineMs = Infinity) => {
    const [before, total] = [trials.length, candidates.length];
    emit({ type: 'progress', lab: lab.name, done: 0, total, text: '' });
    await forEach(candidates, async (faults) => {
      if (realClock.nowMs() >= deadlineMs) return;
      const trial = await runTrial(lab, faults, runStep);
      const text = `${trial.faults.join(' + ')}: ${trial.verdict}, outage ${describeImpact(trial)}`;
      emit({ type: 'progress', lab: lab.name, done: trials.push(trial) - before, total, text });
    });
    return total - (trials.length - before);
  };
  const singles = listSingleFaults(lab);
  await tryAll(singles.map((fault) => [fault]));
  const survived = trials.filter(({ verdict, outage }) => verdict === 'passed' && outage !== 'until-healed');
  const harmless = singles.filter(({ text }) => survived.some(({ faults }) => faults[0] === text));
  const untriedPairs = await tryAll(listFaultPairs(lab, harmless, seed), realClock.nowMs() + pairsBudgetMs);
  return { trials: trials.sort(compareTrials), untriedPairs };
}

const STEP_DEFAULTS = { flows: 1, expectsSameServer: false, during: [], healed: [], repeat: 1 } as const;

async function runTrial(
  lab: Lab,
  faults: FaultStep['faults'],
  runStep: (step: FaultStep) => ReturnType<ExplorationOptions['runStep']>,
): Promise<Trial> {
  const run = async (limits: Pick<FaultStep, 'services' | 'clients' | 'outage'>) => {
    const { report, folder } = await runStep({ kind: 'fault', faults, ...STEP_DEFAULTS, ...limits });
    const texts = faults.map(({ text }) => text);
    const fault = { inject: texts[1] ? texts : texts[0], ...limits };
    const yaml = stringify(fault, { collectionStyle: 'flow', lineWidth: 0 }).trim();
    return { report, trial: { faults: texts, ...summarizeTrial(report), step: `- fault: ${yaml}`, folder } };
  };
  const disconnected = listDisconnectedClients(lab, faults);
  if (disconnected.length === 0) return (await run({})).trial;
  const services = [...new Set(disconnected.flatMap(({ service }) => service?.name ?? []))];
  const { report, trial } = await run({
    ...(services[0] && { services }),
    clients: [...new Set(disconnected.map(({ client }) => client))],
    outage: 'until-healed',
  });
  // The node works without this program, so the usual limits apply.
  if (report.results.some(({ id, verdict }) => id === 'fault.unreachable' && verdict === 'failed'))
    return (await run({})).trial;
  const reason = `no path is left: nothing can take the place of ${describeFaultTarget(faults[0])}`;
  return { ...trial, finding: trial.finding || reason };
}

/** Returns the verdict of a run, its longest outage, and its first problem. */
function summarizeTrial(report: Report): Pick<Trial, 'verdict' | 'outage' | 'finding'> {
  const runVerdict = getRunVerdict(report);
  const verdict = runVerdict === 'passed' || runVerdict === 'failed' ? runVerdict : 'inconclusive';
  const outages = report.results.filter(({ id }) => /\.(outage|impact|unreachable)$/.test(id));
  const unmeasured = outages.filter(({ metrics }) => metrics?.['outageMs'] === undefined);
  const lasting = unmeasured.find((r) => r.verdict !== 'inconclusive' && r.metrics?.['lost']);
  const problem = [lasting, ...report.results].find((result) => result?.verdict === verdict && verdict !== 'passed');
  const longestMs = Math.max(...outages.map(({ metrics }) => metrics?.['outageMs'] ?? 0));
  const measured = outages[0] && !unmeasured[0] ? longestMs : 'unknown';
  return {
    verdict,
    outage: lasting ? 'until-healed' : measured,
    finding: problem ? `${problem.id} ${problem.subject}: ${problem.actual}` : (report.error ?? ''),
  };
}
