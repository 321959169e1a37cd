import { expect, it } from 'vitest';
import type { VirtualService } from '../../../src/core/model/service.ts';
import type { TableService } from '../../../src/programs/drivers/table-entry.ts';
import { planTableEntryChecks } from '../../../src/verify/checks/configuration/table.ts';
import { planPortAffinityChecks } from '../../../src/verify/checks/scheduling/persistence.ts';
import { evaluateFirstCheck, expectVerdicts, USER_FILE, withNode } from '../../support/check-cases.ts';
import { buildPool, buildServedBatch } from '../../support/scheduling.ts';
import { serverRow, webTable } from '../../support/state-fixtures.ts';

const { lab, service } = buildPool('persistence: 60s');
const manual = withNode(lab, 'lb', { manual: true });
const marked: VirtualService = { ...service, entry: { kind: 'mark', mark: 7 } };
const allPorts: VirtualService = { ...service, entry: { kind: 'ports', requestPorts: [80, 81] } };
const { persistence: _, ...notPersistent } = allPorts;

it.each([
  ['a generated entry', lab, service, []],
  ['a manual director', manual, service, ['table.match']],
  ['a setup script', withNode(lab, 'lb', { setup: USER_FILE }), service, ['table.match']],
  [
    'one custom director of two',
    withNode(lab, 'c', { kind: 'director', driver: 'ipvs', keepalived: USER_FILE }),
    service,
    ['table.match'],
  ],
  ['one DPVS director of two', withNode(manual, 'c', { kind: 'director', driver: 'dpvs' }), service, []],
  ['one-packet scheduling', manual, { ...service, ops: true }, []],
  ['two ports', lab, notPersistent, ['table.match']],
  ['two persistent ports', lab, allPorts, ['table.match', 'service.affinity']],
])('plans the checks for %s', (_name, variant, web, ids) => {
  const stages = [...planTableEntryChecks(variant, web), ...planPortAffinityChecks(variant, web)];
  expect(stages.map((stage) => stage.checks?.[0]?.id)).toEqual(ids);
});

it('table.match needs a majority of the new connections', () => {
  const FWMARK = { protocol: 'fwm', address: '7', port: 0 };
  type Growth = readonly [connections: number, entry?: Partial<TableService>];
  const run = (entries: Growth[], web = service, variant = manual, servers = 'aaaa') => {
    const read = (factor: number) => ({
      services: entries.flatMap(
        ([n, key]) =>
          webTable(
            [
              serverRow(2, { activeConnections: 5 + factor }),
              serverRow(3, { inactiveConnections: 5 + factor * (n - 1) }),
            ],
            key,
          ).services,
      ),
    });
    const batch = { ...buildServedBatch(servers), directors: ['lb', 'c'] };
    return evaluateFirstCheck(variant, planTableEntryChecks(variant, web)[0], [
      { batch, before: [read(0)], after: [read(1)] },
    ]);
  };
  expectVerdicts({
    passed: {
      three: run([[3], [1, { port: 81 }], [0, { port: 82 }]]),
      'undeclared wildcard': run([[4, { port: 0 }]]),
      'undeclared mark': run([[4, FWMARK]]),
      'declared mark': run([[4, FWMARK]], marked),
    },
    failed: {
      two: run([[2]], service, manual, 'aa--'),
      shadowed: run([[0], [4, FWMARK]]),
      'no entry': run([]),
      'undeclared mark not set': run([
        [0, FWMARK],
        [0, { port: 0 }],
      ]),
      'mark not set by the script': run([[0, FWMARK]], marked, withNode(lab, 'lb', { setup: USER_FILE })),
    },
  });
});

it('service.affinity', () => {
  const run = (servers: string, endUs = 60_000_000) =>
    evaluateFirstCheck(lab, planPortAffinityChecks(lab, allPorts)[0], [
      buildServedBatch('aa'),
      { ...buildServedBatch(servers), startUs: 1, endUs },
    ]);
  expectVerdicts({
    passed: { 'same server': run('aa') },
    failed: { 'another server': run('bb'), timeout: run('a-') },
    inconclusive: { 'persistence expired': run('bb', 60_001_000) },
  });
});
