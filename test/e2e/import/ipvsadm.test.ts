import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { toPrefixLength } from '../../../src/core/net/cidr.ts';
import { runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { IPVSADM_RULES, toIpvsadmScript } from '../../support/ipvsadm-rules.ts';

const LAB = 'ipvsadm-forms';
const folder = setUpLabSuite(LAB, (lab) => lab === LAB);
beforeAll(async () => {
  const nodes = {
    lb: {
      kind: 'director',
      lan: ['10.9.0.2', 'fd09::2'],
      manual: true,
      programs: { idle: { command: 'sleep infinity' } },
    },
  };
  await runLabOk([
    'up',
    writeLab(folder, { lab: LAB, segments: { lan: ['10.9.0.0/24', 'fd09::/64'] }, nodes } as never),
  ]);
});
afterAll(async () => {
  await runLabOk(['down', LAB]);
});

/** Formats a row of `ipvsadm -Ln` like the tables of IPVSADM_RULES. */
function formatRow(row: string): string {
  const [first = '', endpoint, third, weightOrFlag, timeout, , mask] = row.trim().split(/\s+/);
  if (first === '->') return `${endpoint} ${third} ${weightOrFlag}`;
  return `${first.toLowerCase()} ${endpoint} ${third} ${timeout ? `${timeout}/${toPrefixLength(mask) ?? 32}` : '-'}`;
}

// test/unit/config/import/ipvsadm-rules.test.ts compares the same tables with the importer's.
it.each(IPVSADM_RULES)('ipvsadm reads %s', async (rules, table) => {
  const script = `ipvsadm -C${toIpvsadmScript(rules)}\nipvsadm -Ln`;
  const { stdout } = await runLabOk(['exec', LAB, 'lb', '--', 'sh', '-efc', script]);
  expect(stdout.trim().split('\n').slice(3).map(formatRow).join('; ')).toBe(table);
});

it.each([
  ['gives up', 'set -e; add 22; false; add 23', 'is not known'],
  ['skips a rule', 'add 22\nif [ -e /etc/more ]; then\nipvsadm -at 10.9.0.1:80 -r 10.9.0.23\nfi', 'does not get here'],
])('a script that %s in the lab cannot pass', async (title, end, reason) => {
  const file = join(folder, 'rules.sh');
  const start = 'ipvsadm -At 10.9.0.1:80\nipvsadm -at 10.9.0.1:80 -r 10.9.0.21';
  writeFileSync(file, `${start}\nadd() {\n  ipvsadm -at 10.9.0.1:80 -r 10.9.0.$1\n}\n${end}\n`);
  const { stdout } = await runLabOk(['import', file, '--dir', join(folder, title)]);
  expect(stdout).toMatch(new RegExp(`cannot be tested:\n  line rules.sh.*${reason}`));
});
