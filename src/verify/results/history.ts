import { Failure } from '../../core/errors/failure.ts';
import type { Verdict } from '../../core/events.ts';
import type { CheckHistory, Report, RunHistory, RunVerdict } from './report-types.ts';

/** Decides the outcome of a run. It passes only if it finished, a check passed, and all others passed or are measurements. */
export function getRunVerdict({ error, interrupted, counts, skipReason }: Report): RunVerdict {
  if (counts.failed > 0) return 'failed';
  if (error !== undefined || interrupted) return 'error';
  if (skipReason !== undefined) return 'skipped';
  if (counts.inconclusive + counts.blocked + counts.skipped > 0) return 'inconclusive';
  return counts.passed > 0 ? 'passed' : 'untested';
}

/** Returns the error for a run that verified nothing, or undefined for any other run. */
export function findUntestedFailure(report: Report): Failure | undefined {
  if (getRunVerdict(report) !== 'untested') return undefined;
  return new Failure('nothing-to-test', { lab: report.lab, measurements: report.counts.measured });
}

/** Describes what went wrong with a run itself, as opposed to its checks. */
export function describeRunError(report: Report): string | undefined {
  if (report.interrupted) return 'interrupted before the end of the scenario';
  return report.error ?? findUntestedFailure(report)?.message;
}

const WORST_FIRST: readonly RunVerdict[] = ['failed', 'error', 'inconclusive', 'untested', 'passed', 'skipped'];

export function getWorstRunVerdict(runs: readonly Report[]): RunVerdict {
  const verdicts = runs.map(getRunVerdict);
  return WORST_FIRST.find((verdict) => verdicts.includes(verdict)) ?? 'untested';
}

/** `reports` must be in chronological order. */
export function buildRunHistory(reports: readonly Report[]): RunHistory {
  const runs = reports.map(getRunVerdict);
  const failed = reports.some((r, i) => runs[i] === 'failed' || (runs[i] === 'error' && !r.interrupted));
  return { runs, flaky: failed && runs.includes('passed'), unstableChecks: findFlakyChecks(reports) };
}

/** Returns the history stored in the last report, or builds one. Returns undefined for a single run. */
export function findRunHistory(reports: readonly Report[]): RunHistory | undefined {
  return reports.at(-1)?.history ?? (reports.length > 1 ? buildRunHistory(reports) : undefined);
}

/** Returns each check's verdict per run, keyed by `getCheckKey`. */
export function groupVerdictsByCheck(reports: readonly Report[]): ReadonlyMap<string, CheckHistory> {
  const groups = new Map<string, { check: string; step: string; verdicts: (Verdict | null)[] }>();
  for (const [run, { results }] of reports.entries()) {
    for (const result of results) {
      const key = getCheckKey(result);
      const entry = groups.get(key) ?? {
        check: `${result.id} ${result.subject}`,
        step: result.step,
        verdicts: reports.map(() => null),
      };
      groups.set(key, entry);
      // If a step reports a check several times, a failure takes precedence.
      if (entry.verdicts[run] !== 'failed') entry.verdicts[run] = result.verdict;
    }
  }
  return groups;
}

/** Identifies a check across runs. */
export function getCheckKey({ step, id, subject }: Report['results'][number]): string {
  return JSON.stringify([step, id, subject]);
}

function findFlakyChecks(reports: readonly Report[]): readonly CheckHistory[] {
  return [...groupVerdictsByCheck(reports).values()].filter(({ verdicts }) => {
    const reported = verdicts.filter((v) => v !== null && v !== 'blocked');
    return new Set(reported).size > 1;
  });
}

/** Describes how often a lab passed: `passed in 3 of 5 runs (passed, failed, passed, failed, passed)`. */
export function describeRunHistory({ runs }: RunHistory): string {
  return `passed in ${runs.filter((r) => r === 'passed').length} of ${runs.length} runs (${runs.join(', ')})`;
}

/** Returns the reports of each lab, in the order in which the labs appear. */
export function groupReportsByLab(reports: readonly Report[]): readonly (readonly Report[])[] {
  const groups = new Map<string, Report[]>();
  for (const report of reports) groups.set(report.lab, [...(groups.get(report.lab) ?? []), report]);
  return [...groups.values()];
}
