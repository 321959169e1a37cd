import type { CheckResult } from '../../core/events.ts';
import { CHECKS, type CheckId, listCheckIds } from '../../core/model/checks.ts';
import { PROBE_INTERVAL_MS } from '../recording/entries.ts';

/** Summary statistics of repeated measurements. */
export interface Distribution {
  readonly runs: number;
  readonly min: number;
  readonly median: number;
  readonly p95: number;
  readonly max: number;
  readonly values: readonly number[];
}

/** Returns a nearest-rank percentile, or 0 if there are no values. `fraction` is from 0 to 1. */
export function getPercentile(sorted: readonly number[], fraction: number): number {
  return sorted[Math.max(0, Math.ceil(fraction * sorted.length) - 1)] ?? 0;
}

/** Returns undefined if there are no values. */
export function computeDistribution(values: readonly number[]): Distribution | undefined {
  const sorted = [...values].sort((a, b) => a - b);
  const quantile = (fraction: number) => getPercentile(sorted, fraction);
  if (sorted.length === 0) return undefined;
  return {
    runs: sorted.length,
    min: quantile(0),
    median: quantile(0.5),
    p95: quantile(0.95),
    max: quantile(1),
    values,
  };
}

/** Covers the range [from, to). The last bin also includes `to`. */
export interface HistogramBin {
  readonly from: number;
  readonly to: number;
  readonly count: number;
}

/** Groups values into equal-width bins, or a single bin if all are equal. */
export function buildHistogram({ values, min, max }: Distribution, binCount: number): readonly HistogramBin[] {
  if (max === min) return [{ from: min, to: max, count: values.length }];
  const width = (max - min) / binCount;
  return Array.from({ length: binCount }, (_, i) => ({
    from: min + i * width,
    to: min + (i + 1) * width,
    count: values.filter((v) => Math.min(binCount - 1, Math.floor((v - min) / width)) === i).length,
  }));
}

interface MetricDefinition {
  readonly ids: readonly CheckId[];
  readonly metric: string;
  readonly name: string;
  /** The metric that this one is a percentage of. Omitted for durations. */
  readonly denominator?: string;
}

const FAULT_IDS = listCheckIds('outage').filter((id) => !CHECKS[id].isRecovery);
const RECOVERY_OUTAGE_IDS = listCheckIds('outage').filter((id) => CHECKS[id].isRecovery);

/** The metrics collected from each run, and the checks that report them. */
const METRICS: readonly MetricDefinition[] = [
  { ids: ['failover.master'], metric: 'firstAdvertMs', name: 'first advert' },
  { ids: FAULT_IDS, metric: 'firstLossMs', name: 'first loss' },
  { ids: FAULT_IDS, metric: 'outageMs', name: 'outage' },
  { ids: FAULT_IDS, metric: 'latencyBeforeMs', name: 'latency p50 before' },
  { ids: FAULT_IDS, metric: 'latencyMs', name: 'latency p50' },
  { ids: FAULT_IDS, metric: 'latencyP95Ms', name: 'latency p95' },
  { ids: FAULT_IDS, metric: 'latencyMaxMs', name: 'latency max' },
  { ids: FAULT_IDS, metric: 'splitBrainMs', name: 'two masters' },
  { ids: FAULT_IDS, metric: 'flowsBroken', denominator: 'flows', name: 'open connections broken' },
  { ids: ['return.master'], metric: 'firstAdvertMs', name: 'first advert on failback' },
  { ids: RECOVERY_OUTAGE_IDS, metric: 'outageMs', name: 'outage on recovery' },
  {
    ids: RECOVERY_OUTAGE_IDS,
    metric: 'flowsBroken',
    denominator: 'flows',
    name: 'open connections broken on recovery',
  },
];
/** One metric across all runs. */
interface MetricDistribution {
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
  /** How often a client saw no recovery while the fault was active. These runs have no outage duration. */
  readonly unrecovered: number;
}

/** Computes the distribution of each metric from the results of repeated runs. */
export function summarizeOutages(results: readonly CheckResult[]): OutageStatistics {
  const measured = METRICS.flatMap(({ ids, metric, denominator, name }): MetricDistribution[] => {
    const values = collectMetric(results, ids, metric);
    const totals = denominator === undefined ? undefined : collectMetric(results, ids, denominator);
    const summary = computeDistribution(totals ? values.map((v, i) => (100 * v) / (totals[i] ?? 1)) : values);
    return summary ? [{ name, unit: denominator === undefined ? 'ms' : '%', distribution: summary }] : [];
  });
  return {
    measured,
    budgetMs: collectMetric(results, ['failover.outage', 'fault.outage'], 'budgetMs')[0],
    uncertaintyMs: Math.max(PROBE_INTERVAL_MS, ...collectMetric(results, FAULT_IDS, 'errorMs')),
    unrecovered: results.filter(({ id, metrics }) => FAULT_IDS.includes(id) && metrics && !('outageMs' in metrics))
      .length,
  };
}

function collectMetric(results: readonly CheckResult[], ids: readonly CheckId[], metric: string): number[] {
  return results.filter((r) => ids.includes(r.id)).flatMap((r) => r.metrics?.[metric] ?? []);
}
