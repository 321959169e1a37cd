import { readdirSync, readFileSync } from 'node:fs';
import { parse } from 'yaml';
import { z } from 'zod';
import { readLab } from '../../src/config/read.ts';
import type { Lab } from '../../src/core/model/lab.ts';
import { pluralize } from '../../src/core/text/pluralize.ts';
import { declareStepChecks, getStepHandler } from '../../src/verify/steps/plan.ts';
import { DPVS_LABS } from './dpvs-labs.ts';

const checklistSchema = z.record(
  z.string(),
  z.record(
    z.string(),
    z.strictObject({ priority: z.int().min(1).max(4), description: z.string(), open: z.string().optional() }),
  ),
);

/** An item of DPVS's release checklist (docs/dpvs-checklist.yaml). */
export interface ChecklistItem {
  readonly id: string;
  readonly group: string;
  readonly priority: number;
  readonly description: string;
  /** Why no lab covers the item, if known. */
  readonly open?: string | undefined;
}

export function readChecklistItems(): readonly ChecklistItem[] {
  const groups = checklistSchema.parse(parse(readFileSync('docs/dpvs-checklist.yaml', 'utf8')));
  return Object.entries(groups).flatMap(([group, items]) =>
    Object.entries(items).map(([id, item]) => ({ id, group, ...item })),
  );
}

/** A scenario step that declares which checklist items it covers. */
export interface CoveringStep {
  readonly lab: string;
  readonly title: string;
  readonly covers: readonly string[];
  /** Number of checks in the step. */
  readonly checks: number;
}

/** Returns the steps that cover checklist items, from all labs that are tested with DPVS. */
export function findCoveringSteps(): readonly CoveringStep[] {
  return readdirSync('labs').flatMap((name) => {
    const lab = loadDpvsLab(name);
    return (lab?.scenario ?? []).flatMap((step) =>
      lab && step.covers
        ? {
            lab: name,
            title: getStepHandler(step).title(lab, step),
            covers: step.covers,
            checks: declareStepChecks(lab, step).length,
          }
        : [],
    );
  });
}

/** Loads a lab with the DPVS driver. Returns undefined if the tests do not run it with DPVS. */
function loadDpvsLab(name: string): Lab | undefined {
  const path = `labs/${name}/lab.yaml`;
  const lab = DPVS_LABS.includes(name) ? readLab(path, { driver: 'dpvs' }) : readLab(path);
  return lab.ok && lab.value.nodes.some((n) => n.driver === 'dpvs') ? lab.value : undefined;
}

function formatChecklistRow(
  { id, description, priority, open }: ChecklistItem,
  steps: readonly CoveringStep[],
): string {
  const links = steps
    .filter((c) => c.covers.includes(id))
    .map((c) => `[${c.lab}](../labs/${c.lab}): ${c.title} (${pluralize(c.checks, 'check')})`);
  return `| ${description} | P${priority} | ${links.join('; ')} | ${links.length > 0 ? '' : (open ?? 'no lab')} |`;
}

/** Describes how many items the labs cover. */
function summarizeCoverage(items: readonly ChecklistItem[], steps: readonly CoveringStep[]): string {
  const covered = items.filter((i) => steps.some((c) => c.covers.includes(i.id)));
  const countPriority1 = (subset: readonly ChecklistItem[]) => subset.filter((i) => i.priority === 1).length;
  return `${covered.length} of the ${items.length} items are covered by a lab (P1: ${countPriority1(covered)} of ${countPriority1(items)})`;
}

/** Returns the README with an updated table of covered items per group. */
export function updateChecklistCounts(
  readme: string,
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
  return readme.replace(new RegExp(`${marker}\\n(\\|.*\\n)*`), () => `${marker}\n${lines}\n`);
}

/** Renders the full checklist as Markdown. */
export function renderChecklist(items: readonly ChecklistItem[], steps: readonly CoveringStep[]): string {
  const groups = [...new Set(items.map((i) => i.group))];
  return `# DPVS's release checklist

DPVS lists its release tests, with priorities from P1 to P4, in \`test/release/checklist.md\` in its repository.
${summarizeCoverage(items, steps)}.

An item counts only if the test suite checks all of it with DPVS. This page is generated from \`docs/dpvs-checklist.yaml\` and the
\`covers\` keys in \`labs/*/lab.yaml\`. To update it, run \`npx vitest run test/unit/repo/dpvs-checklist.test.ts -u\`.
${groups
  .map(
    (group) => `
## ${group}

| Item | Priority | Covered by | Reason if not covered |
| --- | --- | --- | --- |
${items
  .filter((i) => i.group === group)
  .map((i) => formatChecklistRow(i, steps))
  .join('\n')}
`,
  )
  .join('')}`;
}
