import { expect, it } from 'vitest';
import { RULES_SCRIPT } from '../../../../src/core/model/user-files.ts';
import { parseTrace, TRACES } from '../../../../src/programs/ipvs/trace.ts';
import { importFixture, tryImportFixture } from '../../../support/import-fixtures.ts';

it('names the syntax error that has ended the trace of a script', () => {
  const script = '#!/bin/bash\ncase $1 in\nstart)\nipvsadm -A -t $(cat vip):80\nstop)\nipvsadm -C\nesac\n';
  TRACES.write([script], parseTrace("./rules: line 5: syntax error near unexpected token `)'\n+1 true\n"));
  const errors = tryImportFixture({ 'lvs.sh': script });
  expect(errors).toMatch(/^lvs.sh:5.*bash cannot parse this script: syntax error near unexpected token/);
  expect(errors).not.toMatch(/--args|nothing to import/);
});

it('tests the rules before a syntax error, and fails', () => {
  const script = '#!/bin/bash\nipvsadm -A -t $(cat vip):80\nipvsadm -a -t $(cat vip):80 -r 192.0.2.21\nfi\n';
  const commands = '+2 ipvsadm -A -t 192.0.2.100:80\n+3 ipvsadm -a -t 192.0.2.100:80 -r 192.0.2.21\n';
  TRACES.write([script], parseTrace(`./rules: line 4: syntax error near unexpected token \`fi'\n${commands}`));
  const { lab, warnings } = importFixture({ 'lvs.sh': script });
  expect(lab.services).toHaveLength(1);
  expect(lab.findings).toMatchObject([
    { subject: 'line lvs.sh:4', verdict: 'failed', actual: expect.stringContaining('bash does not run the rest') },
  ]);
  expect(lab.nodes.flatMap(({ files }) => Object.keys(files))).not.toContain(RULES_SCRIPT);
  expect(warnings.join()).not.toContain('ignored');
});

const TWO_FUNCTIONS = `#!/bin/bash
# use_direct_routing is an alternative
use_direct_routing() {
  ipvsadm -A -t 192.0.2.100:80
  ipvsadm -a -t 192.0.2.100:80 -r 192.0.2.21
}
use_keepalived() {
  systemctl restart keepalived
}
`;

it('cannot pass with the rules of a function that the script never calls', () => {
  const { lab } = importFixture({ 'lvs.sh': `${TWO_FUNCTIONS}use_keepalived\n` });
  expect(lab.findings).toMatchObject([
    {
      subject: 'line lvs.sh:4',
      verdict: 'inconclusive',
      actual: expect.stringContaining('the function use_direct_routing, but the script never calls it'),
    },
  ]);
});

it.each(['use_direct_routing', '"$@"', 'use_$1', 'case $1 in\n  use_*) $1 ;;\nesac'])(
  'accepts the rules of a function that %j can call',
  (call) => expect(importFixture({ 'lvs.sh': `${TWO_FUNCTIONS}${call}\n` }).lab.findings ?? []).toEqual([]),
);
