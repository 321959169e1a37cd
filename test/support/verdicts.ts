/** Formats results for snapshots. They have no message, so that a new wording cannot hide a changed verdict. */
import type { CheckResult } from '../../src/core/events.ts';

/** Formats a result as `failed failover.outage web (limit 3690 ms)`. */
export function formatVerdict({ verdict, id, subject, metrics }: CheckResult): string {
  const limitMs = metrics?.['budgetMs'];
  const limit = limitMs === undefined ? '' : ` (limit ${Math.round(limitMs)} ms)`;
  return `${verdict} ${id} ${subject}${limit}`;
}

/** Formats a whole run. Blocked checks, and passed ones without a limit, are only counted. */
export function formatRunVerdicts(exitCode: number | null, results: readonly CheckResult[]): string {
  const blocked = results.filter(({ verdict }) => verdict === 'blocked');
  const passed = results.filter(({ verdict, metrics }) => verdict === 'passed' && metrics?.['budgetMs'] === undefined);
  const listed = results.filter((result) => !blocked.includes(result) && !passed.includes(result));
  const summary = `exit code ${exitCode}; ${passed.length} more passed, ${blocked.length} blocked`;
  return [...listed.map(formatVerdict), summary].join('\n');
}
