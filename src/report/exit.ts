import { EXIT } from '../failure.ts';
import type { Report } from './report-types.ts';

/**
 * Returns 1 if a check failed or a lab failed to start, 130 if interrupted, 3 if a run ended early or a check was
 * inconclusive, and 0 otherwise.
 */
export function exitOf(reports: readonly Report[]): number {
  if (reports.some((r) => r.counts.failed > 0 || r.errorKind === 'failed')) return EXIT.failed;
  if (reports.some((r) => r.interrupted)) return EXIT.interrupted;
  return reports.some((r) => r.error !== undefined || r.counts.inconclusive > 0) ? EXIT.environment : EXIT.ok;
}
