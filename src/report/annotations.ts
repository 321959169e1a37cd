import { byLab, historyIn, verdictsOf } from './history.ts';
import type { Report } from './report-types.ts';

/** A path relative to the repository, and a 1-based line. */
export interface AnnotationLocation {
  readonly file: string;
  readonly line?: number | undefined;
}

/**
 * Returns GitHub workflow commands that annotate lab files: errors for failed checks and aborted runs, warnings for
 * inconclusive checks and flaky labs. `locate` finds a step, or the lab itself, in its file.
 */
export function annotations(
  reports: readonly Report[],
  whereOf: (report: Report, step: string | undefined) => AnnotationLocation | undefined,
): readonly string[] {
  const annotations = byLab(reports).flatMap((runs) => {
    const verdicts = verdictsOf(runs);
    const [first] = runs;
    const history = historyIn(runs);
    const flaky =
      first && history?.flaky
        ? [command('warning', whereOf(first, undefined), `${first.lab} is flaky`, `runs: ${history.runs.join(', ')}`)]
        : [];
    // Annotate each check once, even if it fails in several runs.
    const marked = [...verdicts.values()].flatMap(({ check, step, verdicts: each }) => {
      const kind = getSeverity(each);
      const run = kind && runs[each.indexOf(kind === 'error' ? 'failed' : 'inconclusive')];
      const bad = run?.results.find(
        (r) => r.step === step && `${r.id} ${r.subject}` === check && r.verdict !== 'passed',
      );
      if (!kind || !run || !bad) return [];
      const word = kind === 'error' ? '' : 'inconclusive: ';
      return [
        command(
          kind,
          whereOf(run, step),
          `${run.lab}: ${check}`,
          `${word}${step}\npromised: ${bad.expected}\nseen: ${bad.actual}`,
        ),
      ];
    });
    const early = runs.flatMap((run) =>
      run.error === undefined ? [] : command('error', whereOf(run, undefined), `${run.lab} ended early`, run.error),
    );
    return [...early.slice(0, 1), ...marked, ...flaky];
  });
  // GitHub shows only the first ten annotations of each kind per step.
  return [...annotations].sort((a, b) => Number(b.startsWith('::error')) - Number(a.startsWith('::error')));
}

function command(
  kind: 'error' | 'warning',
  where: AnnotationLocation | undefined,
  title: string,
  message: string,
): string {
  const properties = [
    ...(where ? [`file=${property(where.file)}`] : []),
    ...(where?.line === undefined ? [] : [`line=${where.line}`]),
    `title=${property(title)}`,
  ];
  return `::${kind} ${properties.join(',')}::${data(message)}`;
}

/** Escapes the message of a workflow command (actions/toolkit, packages/core/src/command.ts). */
function data(text: string): string {
  return text.replaceAll('%', '%25').replaceAll('\r', '%0D').replaceAll('\n', '%0A');
}

/** Escapes a property value of a workflow command (same source). */
function property(text: string): string {
  return data(text).replaceAll(':', '%3A').replaceAll(',', '%2C');
}
