import { describe, expect, it } from 'vitest';
import { listLabNames } from '../../../src/config/discovery.ts';
import { renderTemplate } from '../../../src/config/template.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { drivers } from '../../../src/programs/drivers/index.ts';
import { listProblems, testLabFiles } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import { createTemplate, FAILOVER_MATRIX, MATRIX_PREFIX, MODE_MATRIX } from '../../support/matrices.ts';
import { defineTemplateTests, writeTemplate } from '../../support/template-tests.ts';

const folder = setUpLabSuite('matrix', (lab) => lab.startsWith(MATRIX_PREFIX));
const hasDpvs = drivers.dpvs.checkBuild() === undefined;

/** Lists the combinations of mode, protocol and failover that a lab has. */
function listCombinations({ services, vrrp, ospf, bgp = [] }: Lab): readonly string[] {
  const failover = [vrrp, ospf, bgp].map((domains) => domains.length > 0).join();
  return services.map(({ mode, protocol }) => `${mode} ${protocol} ${failover}`);
}

// test/release/fuzz runs the others.
describe('a lab from `lab init` that is unlike any bundled one', () => {
  const bundled = new Set(listLabNames().map(getCatalogueLab).flatMap(listCombinations));
  const templates = [...MODE_MATRIX, ...FAILOVER_MATRIX].filter((template) => {
    const combinations = listCombinations(labFromYaml(renderTemplate(template)));
    return template.driver === 'ipvs' && combinations.some((combination) => !bundled.has(combination));
  });
  defineTemplateTests(folder, templates);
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
  const [report] = await testLabFiles([writeTemplate(folder, template), '--dpvs-ports', 'virtio'], folder);
  expect(listProblems(report)).toEqual([]);
});
