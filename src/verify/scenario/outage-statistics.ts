import type { CheckResult } from '../../core/events.ts';
import { computeDistribution, type Distribution } from '../results/distribution.ts';
import { Probe } from './probe.ts';

interface MetricDefinition {
  readonly ids: readonly string[];
  readonly metric: string;
  readonly name: string;
  /** The metric that this one is a percentage of. Omitted for durations. */
  readonly denominator?: string;
}

/** The metrics collected from each run, and the checks that report them. */
const METRICS: readonly MetricDefinition[] = [
  { ids: ['failover.master'], metric: 'firstAdvertMs', name: 'first advert' },
  { ids: ['failover.outage', 'fault.outage', 'fault.impact'], metric: 'firstLossMs', name: 'first loss' },
  { ids: ['failover.outage', 'fault.outage', 'fault.impact'], metric: 'outageMs', name: 'outage' },
  { ids: ['failover.outage', 'fault.outage', 'fault.impact'], metric: 'splitBrainMs', name: 'two masters' },
  {
    ids: ['failover.outage', 'fault.outage', 'fault.impact'],
    metric: 'flowsBroken',
    denominator: 'flows',
    name: 'held connections broken',
  },
  { ids: ['return.master'], metric: 'firstAdvertMs', name: 'first advert on failback' },
  { ids: ['return.outage', 'heal.outage'], metric: 'outageMs', name: 'outage on recovery' },
  {
    ids: ['return.outage', 'heal.outage'],
    metric: 'flowsBroken',
    denominator: 'flows',
    name: 'held broken on recovery',
  },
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
export function summarizeOutages(results: readonly CheckResult[]): OutageStatistics {
  const measured = METRICS.flatMap(({ ids, metric, denominator, name }): MetricDistribution[] => {
    const values = collectMetric(results, ids, metric);
    const totals = denominator === undefined ? undefined : collectMetric(results, ids, denominator);
    const summary = computeDistribution(totals ? values.map((v, i) => (100 * v) / (totals[i] ?? 1)) : values);
    return summary ? [{ name, unit: denominator === undefined ? 'ms' : '%', distribution: summary }] : [];
  });
  const lagsMs = collectMetric(
    results,
    METRICS.flatMap((m) => m.ids),
    'maxLagMs',
  );
  return {
    measured,
    budgetMs: collectMetric(results, ['failover.outage', 'fault.outage'], 'budgetMs')[0],
    uncertaintyMs: Probe.defaultIntervalMs + Math.max(0, ...lagsMs),
  };
}

function collectMetric(results: readonly CheckResult[], ids: readonly string[], metric: string): number[] {
  return results.filter((r) => ids.includes(r.id)).flatMap((r) => r.metrics?.[metric] ?? []);
}
