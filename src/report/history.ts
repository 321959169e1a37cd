import type { Verdict } from '../events.ts';
import type { CheckHistory, Report, RunHistory, RunVerdict } from './report-types.ts';

export function runVerdict({ error, interrupted, counts }: Report): RunVerdict {
  if (counts.failed > 0) return 'failed';
  if (error !== undefined || interrupted) return 'error';
  return counts.inconclusive > 0 ? 'inconclusive' : 'passed';
}

const ORDER: readonly RunVerdict[] = ['failed', 'error', 'inconclusive', 'passed'];

export function worstOf(runs: readonly Report[]): RunVerdict {
  const verdicts = runs.map(runVerdict);
  return ORDER.find((verdict) => verdicts.includes(verdict)) ?? 'passed';
}

/** `reports` must be in chronological order. */
export function historyOf(reports: readonly Report[]): RunHistory {
  const runs = reports.map(runVerdict);
  const failed = reports.some((r, i) => runs[i] === 'failed' || (runs[i] === 'error' && !r.interrupted));
  return { runs, flaky: failed && runs.includes('passed'), unstableChecks: unsteadyOf(reports) };
}

/** Returns the history stored in the last report, or builds one. Returns undefined for a single run. */
export function historyIn(reports: readonly Report[]): RunHistory | undefined {
  return reports.at(-1)?.history ?? (reports.length > 1 ? historyOf(reports) : undefined);
}

/** Returns each check's verdict per run, keyed by `getCheckKey`. */
export function verdictsOf(reports: readonly Report[]): ReadonlyMap<string, CheckHistory> {
  const all = new Map<string, { check: string; step: string; verdicts: (Verdict | null)[] }>();
  for (const [run, { results }] of reports.entries()) {
    for (const result of results) {
      const key = checkKey(result);
      const known = all.get(key) ?? {
        check: `${result.id} ${result.subject}`,
        step: result.step,
        verdicts: reports.map(() => null),
      };
      all.set(key, known);
      // If a step reports a check several times, a failure takes precedence.
      if (known.verdicts[run] !== 'failed') known.verdicts[run] = result.verdict;
    }
  }
  return all;
}

/** Identifies a check across runs. */
export function checkKey({ step, id, subject }: Report['results'][number]): string {
  return JSON.stringify([step, id, subject]);
}

function unsteadyOf(reports: readonly Report[]): readonly CheckHistory[] {
  return [...verdictsOf(reports).values()].filter(({ verdicts }) => {
    const judged = verdicts.filter((v) => v !== null);
    return new Set(judged).size > 1;
  });
}

/** Describes how often a lab passed: `passed in 3 of 5 runs (passed, failed, passed, failed, passed)`. */
export function historyWords({ runs }: RunHistory): string {
  return `passed in ${runs.filter((r) => r === 'passed').length} of ${runs.length} runs (${runs.join(', ')})`;
}

/** Returns the reports of each lab, in the order in which the labs appear. */
export function byLab(reports: readonly Report[]): readonly (readonly Report[])[] {
  const all = new Map<string, Report[]>();
  for (const report of reports) all.set(report.lab, [...(all.get(report.lab) ?? []), report]);
  return [...all.values()];
}
