import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { type LabTemplate, TEMPLATE_HA } from '../../../src/config/template.ts';
import { FAILOVER_MATRIX, MODE_MATRIX } from '../../support/matrices.ts';

const PAGE = 'docs/explanation/reliability.md';
const HEADER = '| Failover | Labs |\n| --- | --- |\n';

function describeLab({ mode, arm, family, driver }: LabTemplate): string {
  return `${arm}-arm ${mode}${family === '6' ? ' over IPv6' : ''}${driver === 'dpvs' ? ' on DPVS' : ''}`;
}

it(`lists the tested combinations in ${PAGE} (update with -u)`, () => {
  const [before] = readFileSync(PAGE, 'utf8').split(HEADER);
  const rows = TEMPLATE_HA.map((ha) => {
    const labs = [...MODE_MATRIX, ...FAILOVER_MATRIX].filter((template) => template.ha === ha).map(describeLab);
    return `| \`${ha}\` | ${[...new Set(labs)].join(', ')} |\n`;
  });
  return expect(before + HEADER + rows.join('')).toMatchFileSnapshot(`../../../${PAGE}`);
});
