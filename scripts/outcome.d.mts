import type { Report } from '../src/verify/results/report.ts';

/** Classifies a run by the exit code of `lab test` and the counts in its report, if any. */
export function classifyOutcome(
  status: number | null,
  counts: Report['counts'] | undefined,
): 'passed' | 'failed' | 'skipped';
