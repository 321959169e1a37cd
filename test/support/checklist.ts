import { basename, dirname, relative } from 'node:path';
import { readLab } from '../../src/config/read.ts';
import { type ChecklistItem, listChecklistLabFiles } from '../../src/report/checklist.ts';
import { declareStepChecks } from '../../src/verify/steps/plan.ts';

/** A scenario step that declares which checklist items it covers. */
export interface CoveringStep {
  readonly lab: string;
  /** Relative to the project. */
  readonly file: string;
  readonly covers: readonly string[];
  /** Number of checks in the step. */
  readonly checks: number;
}

export function findCoveringSteps(): readonly CoveringStep[] {
  return listChecklistLabFiles().flatMap((path) => {
    const result = readLab(path, { driver: 'dpvs' });
    if (!result.ok) throw new Error(`${path} is invalid with DPVS`);
    const lab = result.value;
    const file = relative('.', path);
    return lab.scenario.flatMap((step) =>
      step.covers ? { lab: lab.name, file, covers: step.covers, checks: declareStepChecks(lab, step).length } : [],
    );
  });
}

function formatChecklistRow(
  { id, description, priority, open }: ChecklistItem,
  steps: readonly CoveringStep[],
): string {
  const covering = steps.filter((step) => step.covers.includes(id));
  const links = [...new Set(covering.map(({ lab, file }) => `[${lab}](../../${file})`))];
  return `| \`${id}\` | ${description} | P${priority} | ${links.join(', ') || `Not testable: ${open}`} |`;
}

/** Describes how many items the labs cover. */
function summarizeCoverage(items: readonly ChecklistItem[], steps: readonly CoveringStep[]): string {
  const covered = items.filter((i) => steps.some((c) => c.covers.includes(i.id)));
  const countPriority1 = (subset: readonly ChecklistItem[]) => subset.filter((i) => i.priority === 1).length;
  return `${covered.length} of the ${items.length} items are covered by a lab (P1: ${countPriority1(covered)} of ${countPriority1(items)})`;
}

/** Returns a page with an updated table of covered items per group. */
export function updateChecklistCounts(
  page: string,
  items: readonly ChecklistItem[],
  steps: readonly CoveringStep[],
): string {
  const formatCoverage = (subset: readonly ChecklistItem[]) =>
    `${subset.filter((i) => steps.some((c) => c.covers.includes(i.id))).length} of ${subset.length}`;
  const groups = [...new Set(items.map((i) => i.group))];
  const counts = groups.map((group) => formatCoverage(items.filter((i) => i.group === group)));
  const table = [
    ['all items', ...groups],
    ['---', ...groups.map(() => '---')],
    [formatCoverage(items), ...counts],
  ];
  const marker = '<!-- counted by test/unit/repo/dpvs-checklist.test.ts -->';
  const lines = table.map((cells) => `| ${cells.join(' | ')} |`).join('\n');
  return page.replace(new RegExp(`${marker}\\n(\\|.*\\n)*`), () => `${marker}\n${lines}\n`);
}

/** Renders the full checklist as Markdown. */
export function renderChecklist(items: readonly ChecklistItem[], steps: readonly CoveringStep[]): string {
  const groups = [...new Set(items.map((i) => i.group))];
  return `# DPVS's release checklist

DPVS lists its release tests, with priorities from P1 to P4, in \`test/release/checklist.md\` in its repository.
${summarizeCoverage(items, steps)}.

\`lab checklist\` runs these labs against a build and reports each item as passed, failed, inconclusive or not testable:

    lab checklist --dpvs ~/dpvs/bin              # the labs that use packet sockets
    lab checklist --dpvs ~/dpvs/bin --virtio     # also those that need a virtual machine, such as for KNI
    lab checklist --items synproxy ka-quorum     # only the labs that cover these items

An item passes if every check of every step that \`covers\` it passes. The steps check traffic or state, not just exit codes.
[DPVS](../guides/dpvs.md#release-checklist) has the results for version 1.10.2.
${groups
  .map(
    (group) => `
## ${group}

| ID | Item | Priority | Covered by |
| --- | --- | --- | --- |
${items
  .filter((i) => i.group === group)
  .map((i) => formatChecklistRow(i, steps))
  .join('\n')}
`,
  )
  .join('')}`;
}

/** Lists the names of the bundled labs that the checklist uses. */
export function listCoveringLabs(): readonly string[] {
  const bundled = listChecklistLabFiles().filter((file) => basename(file) === 'lab.yaml');
  return bundled.map((file) => basename(dirname(file)));
}
