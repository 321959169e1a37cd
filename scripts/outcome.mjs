/** Skipped and inconclusive labs both exit with code 3, so the report counts are needed to distinguish them. */
export function classifyOutcome(status, counts) {
  if (status === 0) return 'passed';
  const evaluatedCount = counts ? counts.passed + counts.failed + counts.inconclusive : 0;
  return status === 3 && counts?.skipped > 0 && evaluatedCount === 0 ? 'skipped' : 'failed';
}
