import { expect } from 'vitest';
import type { Lab } from '../../src/core/model/lab.ts';
import type { Report } from '../../src/verify/results/history.ts';
import { declareStepChecks } from '../../src/verify/steps/plan.ts';

/** The list of checks depends only on the lab file, so it is the same in every run. */
export function expectDeclaredChecks(lab: Lab, report: Pick<Report, 'lab' | 'results'> | undefined): void {
  // The tested copy has another name, which is the subject of some checks.
  const copy = { ...lab, lab: report?.lab ?? lab.lab };
  const declared = copy.scenario.flatMap((step) => declareStepChecks(copy, step));
  // These come from running the scripts, before the lab starts.
  const scripts = new Set(lab.scripts?.map(({ name }) => `script.works script ${name}`));
  expect(report?.results.map((r) => `${r.id} ${r.subject}`)).toEqual([
    ...scripts,
    ...declared.map((c) => `${c.id} ${c.subject}`),
  ]);
}
