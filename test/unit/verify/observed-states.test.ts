import { expect, it } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import { toDiagnosis } from '../../../src/verify/diagnosis/diagnose-run.ts';
import { explainFailedCheck } from '../../../src/verify/diagnosis/explain-check.ts';
import type { Incident } from '../../../src/verify/diagnosis/incident.ts';
import { listLineChanges } from '../../../src/verify/diagnosis/line-changes.ts';
import { isTestable } from '../../../src/verify/diagnosis/rank-lines.ts';
import { importFixture } from '../../support/import-fixtures.ts';

const CONF = `virtual_server 192.0.2.7 80 {\nlb_algo rr\nlb_kind DR\nprotocol TCP\nreal_server 10.0.0.21 80 {
HTTP_GET {\nconnect_port 81\nurl {\npath /\n}\n}\n}\n}\n`;

function diagnose(lab: Lab, id: string, actual: string, node: string) {
  const incident = {
    lab,
    failure: { id, subject: 'web', actual, expected: '' },
    fault: { kind: 'kill', node, text: `kill:${node}`, segments: [] },
    service: id.startsWith('health.') ? lab.services[0] : undefined,
    directors: [],
    servers: [],
    snapshots: new Map(),
    findSuspects: () => [],
  };
  return toDiagnosis([explainFailedCheck(incident as unknown as Incident)]);
}

it.each([
  ['files.match', 'only lb1 has it', /^The files disagree about web: only lb1 has it/],
  ['vip.unique', '10.0.0.9 is on lb1 and lb2', /^10.0.0.9 is on lb1 and lb2, outside the addresses that VRRP moves/],
  ['health.removed', 'weight 1', /^The HTTP check .* rs1 .* asks port 81, while clients use port 80/],
])('says what %s has seen', (id, actual, summary) =>
  expect(diagnose(importFixture({ 'k.conf': CONF }).lab, id, actual, 'rs1')?.summary).toMatch(summary),
);

it('names the BFD line that a lost director lacks, without a fix', () => {
  const bgp = 'router bgp 64512\n neighbor 10.0.0.1 remote-as 64513\n network 192.0.2.7/32\n';
  const { lab } = importFixture({
    'a/k.conf': CONF,
    'a/frr.conf': `${bgp} neighbor 10.0.0.1 bfd\n`,
    'b/k.conf': CONF,
    'b/frr.conf': bgp,
  });
  expect(diagnose(lab, 'failover.nexthops', '', 'lb2')).toMatchObject({
    summary: expect.stringMatching(/^On lb2, .* lacks `neighbor 10.0.0.1 bfd`/),
    fix: '',
  });
});

it('does not try to cure a failure by removing the usual request of a health check', () => {
  const lines = listLineChanges(importFixture({ 'k.conf': CONF }).lab)
    .filter(isTestable)
    .map(({ at }) => at.text);
  expect(lines).toContain('connect_port 81');
  expect(lines).not.toContain('path /');
});
