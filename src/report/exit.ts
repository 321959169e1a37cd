import { EXIT_CODES } from '../core/errors/failure.ts';
import { getWorstRunVerdict } from '../verify/results/history.ts';
import type { Report } from '../verify/results/report-types.ts';

/**
 * Returns 1 if a check failed or a lab failed to start, 130 if interrupted, 3 if a run ended early or a check was
 * inconclusive or every lab was skipped, 2 if there was nothing to test, and 0 otherwise.
 */
export function getReportsExitCode(reports: readonly Report[]): number {
  const verdict = getWorstRunVerdict(reports);
  if (verdict === 'passed') return EXIT_CODES.ok;
  if (verdict === 'untested') return EXIT_CODES.usage;
  if (verdict === 'failed' || reports.some((r) => r.errorKind === 'failed')) return EXIT_CODES.failed;
  return reports.some((r) => r.interrupted) ? EXIT_CODES.interrupted : EXIT_CODES.environment;
}
