/** Formats results for snapshots. They have no message, so that a new wording cannot hide a changed verdict. */
import type { CheckResult, Diagnosis } from '../../src/core/events.ts';

/** Formats a result as `failed failover.outage web (limit 3690 ms)` or `warning fault.impact web (untracked-link)`. */
export function formatVerdict({ verdict, id, subject, warning, metrics }: CheckResult): string {
  const limitMs = metrics?.['budgetMs'];
  const limit = limitMs === undefined ? '' : ` (limit ${Math.round(limitMs)} ms)`;
  return `${verdict} ${id} ${subject}${warning ? ` (${warning})` : ''}${limit}`;
}

interface ReplayedRun {
  readonly code: number | null;
  readonly results: readonly CheckResult[];
  readonly changeResults: readonly CheckResult[];
  readonly diagnoses: readonly Diagnosis[];
  readonly unrecordedCheckCount: number;
}

function formatCause({ cause, nodes, fix }: Diagnosis): string {
  return `cause ${cause} on ${nodes.join(', ') || 'no node'}${fix === '' ? '' : ', with a fix'}`;
}

/** Formats a whole run. Blocked checks, and passed ones without a limit, are only counted. */
export function formatRunVerdicts({
  code,
  results,
  changeResults,
  diagnoses,
  unrecordedCheckCount,
}: ReplayedRun): string {
  const blocked = results.filter(({ verdict }) => verdict === 'blocked');
  const passed = results.filter(({ verdict, metrics }) => verdict === 'passed' && metrics?.['budgetMs'] === undefined);
  const listed = results.filter((result) => !blocked.includes(result) && !passed.includes(result));
  const unrecorded = unrecordedCheckCount === 0 ? '' : `, ${unrecordedCheckCount} not recorded`;
  const summary = `exit code ${code}; ${passed.length} more passed, ${blocked.length} blocked${unrecorded}`;
  // Their subjects are messages.
  const sections = new Set(changeResults.map(({ verdict, id }) => `${verdict} ${id}`));
  return [...sections, ...listed.map(formatVerdict), ...diagnoses.map(formatCause), summary].join('\n');
}
