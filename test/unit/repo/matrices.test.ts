import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { type LabTemplate, renderTemplate } from '../../../src/config/template.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { FAILOVER_MATRIX, MODE_MATRIX } from '../../support/matrices.ts';

const PAGE = 'docs/explanation/measured-outages.md';
const HEADER = '| mode | family | failover | driver | checks |\n| --- | --- | --- | --- | --- |\n';

function formatRow(template: LabTemplate): string {
  const { mode, arm, family, ha, driver } = template;
  const lab = labFromYaml(renderTemplate(template));
  const checks = lab.scenario.flatMap((step) => declareStepChecks(lab, step)).length;
  return `| ${mode}, ${arm}-arm | IPv${family} | ${ha === 'none' ? ha : ha.toUpperCase()} | ${driver} | ${checks} |\n`;
}

it(`lists the tested combinations in ${PAGE} (update with -u)`, () => {
  const [before, ...sections] = readFileSync(PAGE, 'utf8').split(HEADER);
  const updated = [MODE_MATRIX, FAILOVER_MATRIX].map(
    (matrix, i) => matrix.map(formatRow).join('') + sections[i]?.replace(/^(\|.*\n)*/, ''),
  );
  expect(sections).toHaveLength(updated.length);
  return expect([before, ...updated].join(HEADER)).toMatchFileSnapshot(`../../../${PAGE}`);
});
