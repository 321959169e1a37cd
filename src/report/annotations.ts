import {
  findRunHistory,
  findUntestedFailure,
  groupReportsByLab,
  groupVerdictsByCheck,
  type Report,
} from '../verify/results/history.ts';
import { listDiagnosisDetails, listResultDetails } from '../verify/results/report.ts';

/** A path relative to the repository, and a 1-based line. */
export interface AnnotationLocation {
  readonly file: string;
  readonly line?: number | undefined;
}

/**
 * Returns GitHub workflow commands that annotate lab files: errors for diagnoses, failed checks and aborted runs,
 * warnings for inconclusive checks and flaky labs. `locate` finds a step, or the lab itself, in its file.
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
      const verdict = kind === 'error' ? 'failed' : 'inconclusive';
      const run = runs[runVerdicts.indexOf(verdict)];
      const result = run?.results.find(
        (r) => r.step === step && `${r.id} ${r.subject}` === check && r.verdict === verdict,
      );
      if (!kind || !run || !result) return [];
      const prefix = kind === 'error' ? '' : 'inconclusive: ';
      return [
        formatWorkflowCommand(
          kind,
          locate(run, step),
          `${run.lab}: ${check}`,
          [`${prefix}${step}`, ...listResultDetails(result)].join('\n'),
        ),
      ];
    });
    const annotateFirstRun = (title: string, describe: (run: Report) => string | undefined) =>
      runs
        .flatMap((run) => {
          const message = describe(run);
          return message === undefined
            ? []
            : formatWorkflowCommand('error', locate(run, undefined), `${run.lab} ${title}`, message);
        })
        .slice(0, 1);
    return [
      ...annotateFirstRun('diagnosis', ({ diagnoses: [cause] }) => cause && listDiagnosisDetails(cause).join('\n')),
      ...annotateFirstRun('ended early', (run) => run.error),
      ...annotateFirstRun('was not tested', (run) => findUntestedFailure(run)?.message),
      ...checkAnnotations,
      ...flaky,
    ];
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
