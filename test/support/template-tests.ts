import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { type LabTemplate, renderTemplate } from '../../src/config/template.ts';
import { drivers } from '../../src/programs/drivers/index.ts';
import { expectDeclaredChecks } from './catalogue.ts';
import { listProblems, type TestedLab, testLabFiles } from './cli.ts';
import { labFromYaml } from './lab-fixtures.ts';

/** Writes the lab that `lab init` creates for a template, and returns its path. */
export function writeTemplate(folder: string, template: LabTemplate): string {
  const path = join(folder, `${template.name}.yaml`);
  writeFileSync(path, renderTemplate(template));
  return path;
}

/** Defines a test for each template, whose labs run in one command. */
export function defineTemplateTests(folder: string, templates: readonly LabTemplate[]): void {
  const hasDpvs = drivers.dpvs.checkBuild() === undefined;
  const canRun = ({ driver }: LabTemplate) => driver !== 'dpvs' || hasDpvs;
  let reports: readonly TestedLab[] = [];

  beforeAll(async () => {
    const paths = templates.filter(canRun).map((template) => writeTemplate(folder, template));
    reports = await testLabFiles(paths, folder);
  }, 1_200_000);

  it.for(templates)('$name passes', (template, { skip }) => {
    skip(!canRun(template));
    const report = reports.find(({ lab }) => lab === template.name);
    expect(listProblems(report)).toEqual([]);
    expectDeclaredChecks(labFromYaml(renderTemplate(template)), report);
  });
}
