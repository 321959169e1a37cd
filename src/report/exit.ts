import { EXIT_CODES } from '../core/errors/failure.ts';
import type { Report } from '../verify/results/report-types.ts';

/**
 * Returns 1 if a check failed or a lab failed to start, 130 if interrupted, 3 if a run ended early or a check was
 * inconclusive, and 0 otherwise.
 */
export function getReportsExitCode(reports: readonly Report[]): number {
  if (reports.some((r) => r.counts.failed > 0 || r.errorKind === 'failed')) return EXIT_CODES.failed;
  if (reports.some((r) => r.interrupted)) return EXIT_CODES.interrupted;
  return reports.some((r) => r.error !== undefined || r.counts.inconclusive > 0)
    ? EXIT_CODES.environment
    : EXIT_CODES.ok;
}
