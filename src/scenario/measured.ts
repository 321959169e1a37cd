import type { CheckResult } from '../events.ts';
import { type Distribution, distribution } from '../report/distribution.ts';
import { Probe } from './probe.ts';

interface MetricDefinition {
  readonly ids: readonly string[];
  readonly figure: string;
  readonly name: string;
  /** The metric that this one is a percentage of. Omitted for durations. */
  readonly of?: string;
}

/** The metrics collected from each run, and the checks that report them. */
const MEASURED: readonly MetricDefinition[] = [
  { ids: ['failover.master'], figure: 'firstAdvertMs', name: 'first advert' },
  { ids: ['failover.outage', 'fault.outage', 'fault.impact'], figure: 'firstLossMs', name: 'first loss' },
  { ids: ['failover.outage', 'fault.outage', 'fault.impact'], figure: 'outageMs', name: 'outage' },
  { ids: ['failover.outage', 'fault.outage', 'fault.impact'], figure: 'splitBrainMs', name: 'two masters' },
  {
    ids: ['failover.outage', 'fault.outage', 'fault.impact'],
    figure: 'flowsBroken',
    of: 'flows',
    name: 'held connections broken',
  },
  { ids: ['return.master'], figure: 'firstAdvertMs', name: 'first advert on failback' },
  { ids: ['return.outage', 'heal.outage'], figure: 'outageMs', name: 'outage on recovery' },
  { ids: ['return.outage', 'heal.outage'], figure: 'flowsBroken', of: 'flows', name: 'held broken on recovery' },
];
/** One metric across all runs. */
export interface MetricDistribution {
  readonly name: string;
  readonly unit: 'ms' | '%';
  readonly distribution: Distribution;
}

/** Statistics over repeated runs of a fault. */
export interface OutageStatistics {
  readonly measured: readonly MetricDistribution[];
  /** The outage limit in milliseconds, if any. */
  readonly budgetMs: number | undefined;
  /** The measurement uncertainty in milliseconds. */
  readonly uncertaintyMs: number;
}

/** Computes the distribution of each metric from the results of repeated runs. */
export function outagesIn(results: readonly CheckResult[]): OutageStatistics {
  const measured = MEASURED.flatMap(({ ids, figure, of, name }): MetricDistribution[] => {
    const values = figures(results, ids, figure);
    const wholes = of === undefined ? undefined : figures(results, ids, of);
    const known = distribution(wholes ? values.map((v, i) => (100 * v) / (wholes[i] ?? 1)) : values);
    return known ? [{ name, unit: of === undefined ? 'ms' : '%', distribution: known }] : [];
  });
  const lags = figures(
    results,
    MEASURED.flatMap((m) => m.ids),
    'maxLagMs',
  );
  return {
    measured,
    budgetMs: figures(results, ['failover.outage', 'fault.outage'], 'budgetMs')[0],
    uncertaintyMs: Probe.everyMs + Math.max(0, ...lags),
  };
}

function figures(results: readonly CheckResult[], ids: readonly string[], figure: string): number[] {
  return results.filter((r) => ids.includes(r.id)).flatMap((r) => r.metrics?.[figure] ?? []);
}
