import { escapeToSingleLine } from '../../core/text/escape.ts';
import type { Report } from '../../verify/results/report-types.ts';
import { formatCaveats } from './caveats.ts';
import { print } from './print.ts';

type DiagnosedRun = Pick<Report, 'lab' | 'diagnoses' | 'caveats'>;

/** Formats the diagnoses of all runs as lines. One that several runs of a lab share appears once. */
export function formatDiagnoses(reports: readonly DiagnosedRun[]): readonly string[] {
  const detailsByHeading = new Map<string, readonly string[]>();
  for (const { lab, diagnoses } of reports)
    for (const { summary, nodes, evidence, fix } of diagnoses)
      detailsByHeading.set(`Diagnosis of ${lab}: ${summary}`, [
        ...(nodes.length > 0 ? [`  node      ${nodes.join(', ')}`] : []),
        ...evidence.map((line, i) => `  ${(i === 0 ? 'evidence' : '').padEnd(10)}${line}`),
        `  fix       ${fix}`,
      ]);
  return [...detailsByHeading].flatMap(([heading, details]) => ['', heading, ...details].map(escapeToSingleLine));
}

/** Prints the diagnoses, then each lab's caveats. Commands call this last, so that it remains on the screen. */
export function printDiagnoses(reports: readonly DiagnosedRun[]): void {
  for (const line of formatDiagnoses(reports)) print(line);
  for (const [lab, caveats] of new Map(reports.map((r) => [r.lab, r.caveats])))
    for (const line of formatCaveats(lab, caveats)) print(line);
}
