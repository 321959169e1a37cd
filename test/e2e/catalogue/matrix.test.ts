import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { type LabTemplate, renderTemplate } from '../../../src/config/template.ts';
import { drivers } from '../../../src/programs/drivers/index.ts';
import { expectDeclaredChecks } from '../../support/catalogue.ts';
import { listProblems, type TestedLab, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { createTemplate, FAILOVER_MATRIX, MATRIX_PREFIX, MODE_MATRIX } from '../../support/matrices.ts';

const folder = setUpLabSuite('matrix', (lab) => lab.startsWith(MATRIX_PREFIX));
const hasDpvs = drivers.dpvs.checkBuild() === undefined;
const canRun = ({ driver }: LabTemplate) => driver !== 'dpvs' || hasDpvs;

function writeTemplate(template: LabTemplate): string {
  const path = join(folder, `${template.name}.yaml`);
  writeFileSync(path, renderTemplate(template));
  return path;
}

describe('a lab from `lab init`', () => {
  const templates = [...MODE_MATRIX, ...FAILOVER_MATRIX];
  let reports: readonly TestedLab[] = [];

  beforeAll(async () => {
    reports = await testLabFiles(templates.filter(canRun).map(writeTemplate), folder);
  }, 1_200_000);

  it.for(templates)('$name passes', (template, { skip }) => {
    skip(!canRun(template));
    const report = reports.find(({ lab }) => lab === template.name);
    expect(listProblems(report)).toEqual([]);
    expectDeclaredChecks(labFromYaml(renderTemplate(template)), report);
  });
});

it.skipIf(!hasDpvs)('DPVS fails over on virtio', { timeout: 900_000 }, async () => {
  const template = createTemplate({
    mode: 'fnat',
    arm: 'one',
    ha: 'vrrp',
    driver: 'dpvs',
    family: '6',
    protocol: 'tcp',
  });
  const [report] = await testLabFiles([writeTemplate(template), '--dpvs-ports', 'virtio'], folder);
  expect(listProblems(report)).toEqual([]);
});
