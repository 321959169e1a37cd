import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import {
  type LabTemplate,
  renderTemplate,
  TEMPLATE_ARMS,
  TEMPLATE_HA,
  TEMPLATE_MODES,
  validateTemplate,
} from '../../../src/config/template.ts';
import { DRIVERS } from '../../../src/core/model/keywords.ts';
import { drivers } from '../../../src/nodes/drivers/index.ts';
import { listProblems, type TestedLab, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('failover-matrix', (lab) => lab.startsWith('fm-'));
const hasDpvs = drivers.dpvs.checkBuild() === undefined;

function createTemplate(
  options: Pick<LabTemplate, 'mode' | 'arm' | 'ha' | 'driver'>,
  family: '4' | '6' = '4',
): LabTemplate {
  return { ...options, family, protocol: 'tcp', name: `fm-${Object.values(options).join('-')}-${family}` };
}

/** Tests labs from templates before the tests of the enclosing suite, and defines a test for each. */
function defineLabTests(templates: readonly LabTemplate[], options: readonly string[] = []) {
  let reports: readonly TestedLab[] = [];
  const findReport = ({ name }: LabTemplate) => reports.find(({ lab }) => lab === name);
  beforeAll(async () => {
    for (const template of templates) writeFileSync(join(folder, `${template.name}.yaml`), renderTemplate(template));
    reports = await testLabFiles([...templates.map(({ name }) => join(folder, `${name}.yaml`)), ...options], folder);
  }, 1_200_000);
  it.each(templates)('$name passes', (template) => expect(listProblems(findReport(template))).toEqual([]));
  return findReport;
}

describe.for(DRIVERS)('every mode with every kind of failover on %s', (driver) => {
  describe.skipIf(driver === 'dpvs' && !hasDpvs)('IPv4', () => {
    const rows = TEMPLATE_MODES.flatMap((mode) =>
      TEMPLATE_ARMS.map((arm) => TEMPLATE_HA.map((ha) => createTemplate({ mode, arm, ha, driver }))),
    );
    const findReport = defineLabTests(rows.flat().filter((template) => validateTemplate(template) === undefined));

    it('matches the table in docs/explanation/measured-outages.md', () => {
      const formatCell = (template: LabTemplate) => `passed (${findReport(template)?.results.length})`;
      const table = rows.map((row) => {
        const cells = row.map((template) => (validateTemplate(template) ? 'no VIP' : formatCell(template)));
        return `| ${driver} | ${row[0]?.mode}, ${row[0]?.arm}-arm | ${cells.join(' | ')} |`;
      });
      expect(readFileSync('docs/explanation/measured-outages.md', 'utf8')).toContain(table.join('\n'));
    });
  });

  describe.skipIf(driver === 'dpvs' && !hasDpvs)('IPv6', () => {
    defineLabTests([
      createTemplate({ mode: 'nat', arm: 'two', ha: 'vrrp', driver }, '6'),
      createTemplate({ mode: 'dr', arm: 'one', ha: 'ospf', driver }, '6'),
    ]);
  });
});

describe.skipIf(!hasDpvs)('a sample on virtio', () => {
  defineLabTests(
    [
      createTemplate({ mode: 'dr', arm: 'one', ha: 'vrrp', driver: 'dpvs' }),
      createTemplate({ mode: 'nat', arm: 'two', ha: 'ospf', driver: 'dpvs' }),
      createTemplate({ mode: 'fnat', arm: 'one', ha: 'vrrp', driver: 'dpvs' }, '6'),
    ],
    ['--dpvs-ports', 'virtio', '--jobs', '1'],
  );
});

it.skipIf(!hasDpvs)('keepalived runs on a bond and a VLAN of DPVS', { timeout: 900_000 }, async () => {
  const [report] = await testLabFiles(['test/fixtures/dpvs/bond-vlan-vrrp.yaml'], folder);
  expect(listProblems(report)).toEqual([]);
});
