import { expect, it } from 'vitest';
import { loadLab } from '../../../../src/app/library/load-lab.ts';
import { writeTempFiles } from '../../../support/import-fixtures.ts';
import { HAPROXY_CFG } from '../../../support/own-files.ts';

const LAB = `lab: reload
segments: { lan: 10.40.0.0/24 }
nodes:
  client: { kind: client, lan: 10.40.0.48 }
  lb1: { kind: director, lan: 10.40.0.11, haproxy: haproxy.cfg }
scenario:
  - fault: { inject: reload:lb1/haproxy, with: new.cfg }
`;
const UNTESTED = ['inconclusive line new.cfg:9'];

it.each([
  ['a server', 'server b 10.40.0.22:80 check', []],
  ['a listener', 'bind :81', UNTESTED],
  ['a rule', 'use_backend api if { path_beg /api }\nbackend api\n  server a 10.40.0.31:80', UNTESTED],
])('judges a reload that adds %s to a proxy', (_, lines, expected) => {
  const files = { 'lab.yaml': LAB, 'haproxy.cfg': HAPROXY_CFG, 'new.cfg': `${HAPROXY_CFG}  ${lines}\n` };
  const { findings = [] } = loadLab(writeTempFiles(files));
  expect(findings.map(({ verdict, subject }) => `${verdict} ${subject}`)).toEqual(expected);
});
