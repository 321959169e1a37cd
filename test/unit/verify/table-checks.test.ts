import { expect, it } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getService, requireDefined } from '../../../src/core/model/lookup.ts';
import type { VirtualService } from '../../../src/core/model/service.ts';
import type { ServiceTable, TableRealServer, TableService } from '../../../src/programs/drivers/table-entry.ts';
import { findRealServer, getServerWeights } from '../../../src/verify/analysis/tables.ts';
import { buildTableChecks } from '../../../src/verify/checks/configuration/table.ts';
import { evaluateFirstCheck, expectVerdicts, withNode } from '../../support/check-cases.ts';
import { buildRecording, collectorEntry, tableEntry } from '../../support/recording.ts';
import { serverRow, vrrpLab, webTable } from '../../support/state-fixtures.ts';

const lab = vrrpLab({ step: `{ contract: web }, { check: { run: { on: lb1, command: 'true' } } }` });
const web = getService(lab, 'web');
const EMPTY = { services: [] };
const row = (fields: Partial<TableRealServer> = {}) => webTable([serverRow(3, fields)]);
const entry = (fields: Partial<TableService>) => webTable([serverRow(3)], fields);
const withServer = (fields: object): VirtualService => ({
  ...web,
  realServers: web.realServers.map((r) => ({ ...r, ...fields })),
});

function run(id: string, table: ServiceTable, service = web, variant: Lab = { ...lab, services: [service] }) {
  const checks = buildTableChecks(variant, service, 0).filter((check) => check.id === `table.${id}`);
  return evaluateFirstCheck(variant, { checks }, [], [], [tableEntry('lb1', table), tableEntry('lb2', table)]);
}

it('compares the properties of an entry', () => {
  const persistent = (mask: number, vip = web.vip) => ({ ...web, vip, persistence: { timeoutMs: 9000, mask } });
  const limited = withServer({ limit: { upper: 8 } });
  const { upper: _, ...noUpper } = serverRow(3);
  const { lower: __, ...noLower } = serverRow(3);
  expectVerdicts({
    passed: {
      'no persistence': run('persistence', row()),
      'default mask': run('persistence', entry({ persistence: 9 }), persistent(32)),
      'default IPv6 mask': run(
        'persistence',
        entry({ persistence: 9, address: 'fd00::1' }),
        persistent(128, 'fd00::1'),
      ),
      mask: run('persistence', entry({ persistence: 9, mask: 24 }), persistent(24)),
      limit: run('limits', row({ upper: 8 }), limited),
    },
    failed: {
      'mask not set': run('persistence', entry({ persistence: 9 }), persistent(24)),
      'upper limit': run('limits', row({ upper: 1 })),
      'lower limit': run('limits', row({ lower: 1 })),
      'upper limit not shown': run('limits', webTable([noUpper])),
      'lower limit not shown': run('limits', webTable([noLower])),
      'timeouts not shown': run('timeouts', row()),
      flags: run('flags', entry({ flags: ['a', 'b'] })),
      'no entry': run('servers', EMPTY),
      'no servers': run('servers', webTable([])),
      'no master': run('servers', row(), { ...web, suspends: 'checks' }),
    },
  });
  expect(buildTableChecks(withNode(lab, 'lb2', { driver: 'dpvs' }), web, 0).map((c) => c.id)).not.toContain(
    'table.timeouts',
  );
});

it('table.services ignores only services that may come and go', () => {
  const other: VirtualService = { ...web, name: 'other', port: 81 };
  const both = { services: [...row().services, ...entry({ port: 81 }).services] };
  const [contract, command] = lab.scenario;
  const steps = { web: contract, run: command, other: { ...contract, service: 'other' } };
  const addLater = (scenario: (keyof typeof steps)[], startsUnconfigured = true) =>
    run('services', row(), web, {
      ...lab,
      ...(startsUnconfigured && { startsUnconfigured }),
      services: [web, other],
      scenario: scenario.map((name) => requireDefined(steps[name], name)) as Lab['scenario'],
    });
  const ignoring = {
    ...lab,
    services: [web, { ...other, suspends: 'table' as const }],
    untestedServices: ['fwm 1', 'fwm 2'],
  };
  expectVerdicts({
    passed: {
      'added by a later command': addLater(['web', 'run', 'other']),
      'master-only': run('services', both, web, ignoring),
      untested: run('services', both, web, { ...lab, untestedServices: ['tcp 10.0.0.100:81'] }),
    },
    failed: {
      'in a lab that starts configured': addLater(['web', 'run', 'other'], false),
      'after its own contract': addLater(['other', 'run', 'web']),
      'without a contract': addLater(['web', 'run']),
      unknown: run('services', both),
    },
  });
  expect(buildTableChecks(ignoring, web, 0).at(-1)?.expected).toBe(
    'services (ignoring untested: fwm 1, fwm 2; master-only: other) on lb1 and lb2: tcp 10.0.0.100:80',
  );
});

it('dates a weight from its last change, and skips stopped directors', () => {
  const tables = [EMPTY, row({ port: 81 }), row(), row({ activeConnections: 1 })].map((table, i) =>
    tableEntry('lb1', table, i),
  );
  const recording = buildRecording(lab, { entries: [...tables, collectorEntry('table', 'lb2', 'stopped')] });
  expect(getServerWeights(recording, web, 'rs')).toEqual([
    { director: 'lb1', weight: 1, sinceUs: 2000, earliestUs: 2000 },
  ]);
});

it.each([
  ['rs:81', 81],
  ['rs', 80],
])('finds the real server %s at port %i', (name, port) => {
  const servers = [{ node: 'other', port: 1 }, { name: 'rs:80' }, { name: 'rs:81', port: 81 }];
  expect(findRealServer({ ...web, realServers: servers.flatMap((s) => withServer(s).realServers) }, name).port).toBe(
    port,
  );
});
