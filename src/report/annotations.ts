import { findRunHistory, groupReportsByLab, groupVerdictsByCheck } from '../verify/results/history.ts';
import type { Report } from '../verify/results/report-types.ts';

/** A path relative to the repository, and a 1-based line. */
export interface AnnotationLocation {
  readonly file: string;
  readonly line?: number | undefined;
}

/**
 * Returns GitHub workflow commands that annotate lab files: errors for failed checks and aborted runs, warnings for
 * inconclusive checks and flaky labs. `locate` finds a step, or the lab itself, in its file.
 */
export function buildGithubAnnotations(
  reports: readonly Report[],
  locate: (report: Report, step: string | undefined) => AnnotationLocation | undefined,
): readonly string[] {
  const annotations = groupReportsByLab(reports).flatMap((runs) => {
    const verdicts = groupVerdictsByCheck(runs);
    const [first] = runs;
    const history = findRunHistory(runs);
    const flaky =
      first && history?.flaky
        ? [
            formatWorkflowCommand(
              'warning',
              locate(first, undefined),
              `${first.lab} is flaky`,
              `runs: ${history.runs.join(', ')}`,
            ),
          ]
        : [];
    // Annotate each check once, even if it fails in several runs.
    const checkAnnotations = [...verdicts.values()].flatMap(({ check, step, verdicts: runVerdicts }) => {
      const kind = getSeverity(runVerdicts);
      const run = kind && runs[runVerdicts.indexOf(kind === 'error' ? 'failed' : 'inconclusive')];
      const result = run?.results.find(
        (r) => r.step === step && `${r.id} ${r.subject}` === check && r.verdict !== 'passed',
      );
      if (!kind || !run || !result) return [];
      const prefix = kind === 'error' ? '' : 'inconclusive: ';
      return [
        formatWorkflowCommand(
          kind,
          locate(run, step),
          `${run.lab}: ${check}`,
          `${prefix}${step}\nexpected: ${result.expected}\nactual: ${result.actual}`,
        ),
      ];
    });
    const runErrors = runs.flatMap((run) =>
      run.error === undefined
        ? []
        : formatWorkflowCommand('error', locate(run, undefined), `${run.lab} ended early`, run.error),
    );
    return [...runErrors.slice(0, 1), ...checkAnnotations, ...flaky];
  });
  // GitHub shows only the first ten annotations of each kind per step.
  return [...annotations].sort((a, b) => Number(b.startsWith('::error')) - Number(a.startsWith('::error')));
}

function formatWorkflowCommand(
  kind: 'error' | 'warning',
  location: AnnotationLocation | undefined,
  title: string,
  message: string,
): string {
  const properties = [
    ...(location ? [`file=${escapeProperty(location.file)}`] : []),
    ...(location?.line === undefined ? [] : [`line=${location.line}`]),
    `title=${escapeProperty(title)}`,
  ];
  return `::${kind} ${properties.join(',')}::${escapeData(message)}`;
}

/** Escapes the message of a workflow command (actions/toolkit, packages/core/src/command.ts). */
function escapeData(text: string): string {
  return text.replaceAll('%', '%25').replaceAll('\r', '%0D').replaceAll('\n', '%0A');
}

/** Escapes a property value of a workflow command (same source). */
function escapeProperty(text: string): string {
  return escapeData(text).replaceAll(':', '%3A').replaceAll(',', '%2C');
}

function getSeverity(verdicts: readonly (string | null)[]): 'error' | 'warning' | undefined {
  if (verdicts.includes('failed')) return 'error';
  return verdicts.includes('inconclusive') ? 'warning' : undefined;
}
