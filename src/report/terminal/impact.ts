// Words what the clients have seen in a fault.

import type { CheckResult } from '../../core/events.ts';
import { formatMs } from '../../core/net/duration.ts';
import { sum } from '../../core/util/lists.ts';
import { RECOVERY_OUTAGE_IDS } from '../../verify/results/statistics.ts';
import { listMetrics } from './faults.ts';

function describeShare(share: number): string {
  if (share > 0.95) return 'all';
  if (share > 0.6) return 'most';
  return share >= 0.4 ? 'half' : 'some';
}

function formatSeconds(ms: number): string {
  return ms < 100 ? formatMs(ms) : `${(ms / 1000).toFixed(1)} s`;
}

/** Returns the highest value of a metric, or 0. */
function findMax(results: readonly CheckResult[], name: string): number {
  return Math.max(0, ...listMetrics(results, name));
}

function describeLoss(results: readonly CheckResult[], lastingText: string): string | undefined {
  const lossy = results.filter(({ metrics }) => metrics?.['lost']);
  const share = lossy.length > 0 ? describeShare(findMax(lossy, 'lostShare')) : 'some';
  const harmful = results.filter((result) => lossy.includes(result) || ['failed', 'warning'].includes(result.verdict));
  if (harmful.some(({ metrics }) => metrics?.['outageMs'] === undefined)) return `${share}, ${lastingText}`;
  const worstCaseMs = findMax(results, 'worstCaseMs');
  if (worstCaseMs > 0) return `${share}, for up to ${formatSeconds(worstCaseMs)}`;
  return lossy.length > 0 ? `${share}, for ${formatSeconds(findMax(lossy, 'outageMs'))}` : undefined;
}

/** Says which new connections fail, for the worst client and service. `outages` are the results of a step that measure that. */
export function describeNewConnections(outages: readonly CheckResult[]): string {
  if (outages.length === 0) return 'not measured';
  const returns = outages.filter(({ id }) => RECOVERY_OUTAGE_IDS.includes(id));
  const injections = outages.filter((result) => !returns.includes(result));
  const loss = describeLoss(injections, 'until repaired');
  // After a lasting outage, the time that the repair takes is no news.
  const hasRecovered = injections.every(({ metrics }) => metrics?.['outageMs'] !== undefined);
  const isReturnShown = hasRecovered || returns.some(({ verdict }) => verdict === 'failed');
  const returnLoss = isReturnShown ? describeLoss(returns, 'without end') : undefined;
  if (returnLoss) return `${loss ?? 'none'}; on return ${returnLoss}`;
  if (loss) return loss;
  const delayMs = findMax(injections, 'delayMs');
  if (delayMs > 0) return `none, but ${formatSeconds(delayMs)} late`;
  return findMax(injections, 'missedTargets') > 0 ? 'not measured' : 'none';
}

/** Says what has happened to the connections that were open during the results of a step. */
export function describeOpenConnections(results: readonly CheckResult[]): string {
  const injections = results.filter(({ id }) => !RECOVERY_OUTAGE_IDS.includes(id));
  const count = (name: string) => sum(listMetrics(injections, name));
  // The idle connections are many, so they give the better share.
  const idleShare = findMax(injections, 'broken') / (findMax(injections, 'connections') || 1);
  const share = idleShare || count('flowsBroken') / count('flows');
  if (Number.isNaN(share)) return '';
  if (share === 0) return findMax(results, 'flowsBroken') > 0 ? 'break on return' : 'survive';
  const isLasting = injections.some(({ fault, metrics }) => fault && metrics?.['outageMs'] === undefined);
  // A connection that has timed out in the lab might still get its reset with a later retransmission.
  const silence = count('flowsHanging') > 0 || isLasting ? 'hang' : 'break';
  return `${describeShare(share)} ${count('flowsTimedOut') > 0 ? silence : 'are reset'}`;
}
