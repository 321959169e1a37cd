import { findUntestedFailure, getCheckKey, groupVerdictsByCheck, type Report } from '../verify/results/history.ts';
import { listDiagnosisDetails, listResultDetails } from '../verify/results/report.ts';
import { summarizeLabs, type TestedLab } from './terminal/format.ts';

/** A path relative to the repository, and a 1-based line. */
export interface AnnotationLocation {
  readonly file: string;
  readonly line?: number | undefined;
}

interface Annotation {
  readonly kind: 'error' | 'warning';
  readonly run: Report;
  /** Absent if it is about the whole lab. */
  readonly step?: string;
  readonly title: string;
  readonly message: string;
}

/** What can be wrong with a run as a whole, by the end of its title. */
const RUN_PROBLEMS: Readonly<Record<string, (run: Report) => string | undefined>> = {
  diagnosis: ({ diagnoses: [cause] }) => cause && listDiagnosisDetails(cause).join('\n'),
  'ended early': (run) => run.error,
  'was not tested': (run) => findUntestedFailure(run)?.message,
};

/**
 * Returns GitHub workflow commands that annotate lab files: errors for diagnoses, failed checks and aborted runs,
 * warnings for inconclusive checks and flaky labs. `locate` finds a step, or the lab itself, in its file.
 */
export function buildGithubAnnotations(
  reports: readonly Report[],
  locate: (report: Report, step: string | undefined) => AnnotationLocation | undefined,
): readonly string[] {
  // GitHub shows only the first ten annotations of each kind per step.
  return summarizeLabs(reports)
    .flatMap((lab) => [...annotateLab(lab)])
    .sort((a, b) => Number(b.kind === 'error') - Number(a.kind === 'error'))
    .map((annotation) => formatWorkflowCommand(annotation, locate(annotation.run, annotation.step)));
}

/** Annotates each problem once, even if several runs have it. */
function* annotateLab({ name, runs, history }: TestedLab): Generator<Annotation> {
  for (const [problem, describe] of Object.entries(RUN_PROBLEMS)) {
    const run = runs.find((run) => describe(run) !== undefined);
    if (run) yield { kind: 'error', run, title: `${name} ${problem}`, message: describe(run) ?? '' };
  }
  for (const [key, { check, step, verdicts }] of groupVerdictsByCheck(runs)) {
    const hasFailed = verdicts.includes('failed');
    const verdict = hasFailed ? 'failed' : 'inconclusive';
    const run = runs[verdicts.indexOf(verdict)];
    const result = run?.results.find((r) => getCheckKey(r) === key && r.verdict === verdict);
    if (!run || !result) continue;
    const message = [hasFailed ? step : `inconclusive: ${step}`, ...listResultDetails(result)].join('\n');
    yield { kind: hasFailed ? 'error' : 'warning', run, step, title: `${name}: ${check}`, message };
  }
  if (history?.flaky)
    yield { kind: 'warning', run: runs[0], title: `${name} is flaky`, message: `runs: ${history.runs.join(', ')}` };
}

function formatWorkflowCommand({ kind, title, message }: Annotation, location: AnnotationLocation | undefined): string {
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
