import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import * as z from 'zod';
import type { Lab } from '../core/model/lab.ts';
import { PACKAGE_ROOT } from '../core/util/folders.ts';
import type { Report } from '../verify/results/history.ts';
import { declareStepChecks } from '../verify/steps/plan.ts';

const CHECKLIST_FOLDER = join(PACKAGE_ROOT, 'checklist');

const itemSchema = z.strictObject({
  priority: z.int().min(1).max(4),
  description: z.string(),
  /** Why no lab covers the item. */
  open: z.string().optional(),
});
const itemsSchema = z.record(z.string(), z.record(z.string(), itemSchema));

/** An item of DPVS's release checklist. */
export type ChecklistItem = Readonly<{ id: string; group: string } & z.infer<typeof itemSchema>>;

export function readChecklistItems(): readonly ChecklistItem[] {
  const groups = itemsSchema.parse(parse(readFileSync(join(CHECKLIST_FOLDER, 'items.yaml'), 'utf8')));
  return Object.entries(groups).flatMap(([group, items]) =>
    Object.entries(items).map(([id, item]) => ({ id, group, ...item })),
  );
}

/** Returns the paths of the bundled lab files that have a step with `covers`. */
export function listChecklistLabFiles(): readonly string[] {
  const labs = join(PACKAGE_ROOT, 'labs');
  return [
    ...readdirSync(CHECKLIST_FOLDER).flatMap((name) => (name.endsWith('.yaml') ? join(CHECKLIST_FOLDER, name) : [])),
    ...readdirSync(labs).map((name) => join(labs, name, 'lab.yaml')),
  ].filter((file) => /^ +covers:/m.test(readFileSync(file, 'utf8')));
}

export interface ChecklistResult extends Omit<ChecklistItem, 'open'> {
  readonly verdict: 'passed' | 'failed' | 'inconclusive' | 'not testable';
  /** The first check that did not pass, or why the item was not tested. Empty if it passed. */
  readonly reason: string;
}

/** A lab of the checklist with its report, or with the reason why it did not run. */
export interface ChecklistRun {
  readonly lab: Lab;
  readonly report: Pick<Report, 'results' | 'error' | 'errorKind'> | string;
}

/** From worst to best. An item has the worst verdict of its checks. */
const VERDICT_ORDER: readonly ChecklistResult['verdict'][] = ['failed', 'inconclusive', 'not testable', 'passed'];

function toOutcome({ lab, report }: ChecklistRun, checkIndex: number): Pick<ChecklistResult, 'verdict' | 'reason'> {
  if (typeof report === 'string') return { verdict: 'not testable', reason: report };
  const result = report.results[checkIndex];
  if (!result || result.verdict === 'skipped') {
    const reason = `${lab.name}: ${report.error?.split('\n')[0] ?? 'the run ended early'}`;
    if (report.errorKind === 'failed') return { verdict: 'failed', reason };
    return { verdict: report.error === undefined ? 'inconclusive' : 'not testable', reason };
  }
  if (result.verdict === 'passed' || result.verdict === 'measured') return { verdict: 'passed', reason: '' };
  const reason = `${lab.name}: ${result.id} ${result.subject}: ${result.actual}`;
  return { verdict: result.verdict === 'inconclusive' ? 'inconclusive' : 'failed', reason };
}

/** Decides each item from the checks of the steps that cover it. A report lists its checks in the scenario's order. */
export function evaluateChecklist(
  items: readonly ChecklistItem[],
  runs: readonly ChecklistRun[],
): readonly ChecklistResult[] {
  const outcomes = runs.flatMap((run) =>
    run.lab.scenario
      .flatMap((step) => declareStepChecks(run.lab, step).map(() => step.covers ?? []))
      .map((covers, i) => ({ covers, ...toOutcome(run, i) })),
  );
  return items.map(({ open = 'no lab covers it', ...item }) => {
    const own = outcomes.filter(({ covers }) => covers.includes(item.id));
    const worst = VERDICT_ORDER.flatMap((verdict) => own.find((outcome) => outcome.verdict === verdict) ?? [])[0];
    return { ...item, verdict: worst?.verdict ?? 'not testable', reason: worst?.reason ?? open };
  });
}
