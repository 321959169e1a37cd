import { describe, expect, it } from 'vitest';
import { parseLabSource } from '../../../src/config/source.ts';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import { getNode, getNodeMacs, getService } from '../../../src/core/model/lookup.ts';
import type { VirtualService } from '../../../src/core/model/service.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import type { TableService } from '../../../src/programs/drivers/table-entry.ts';
import { IPVS_DIALECT } from '../../../src/programs/ipvs/dialect.ts';
import { renderKeepalivedConf } from '../../../src/programs/keepalived/conf.ts';
import { getServerWeights } from '../../../src/verify/analysis/tables.ts';
import { buildTableChecks } from '../../../src/verify/checks/configuration/table.ts';
import { buildHealthTrafficChecks } from '../../../src/verify/checks/health.ts';
import { getOutageBudget } from '../../../src/verify/prediction/allowances.ts';
import { planStep } from '../../../src/verify/steps/plan.ts';
import { collectLabErrors, labFromYaml } from '../../support/lab-fixtures.ts';
import { getPhases } from '../../support/phases.ts';
import { buildRecording, tableEntry } from '../../support/recording.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

const labYaml = (serviceKeys = ', suspend: true') => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.1 }
  lb2: { kind: director, lan: 10.0.0.2 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 }, health: { tcp: 1s, interval: 1s }${serviceKeys} }
vrrp:
  V: { on: lan, id: 1, priorities: { lb1: 100, lb2: 80 }, addresses: [web] }
`;
const lab = labFromYaml(labYaml());
const web = getService(lab, 'web');
const entry = { protocol: 'tcp', address: '10.0.0.100', port: 80, scheduler: 'rr', flags: [] };
const realServers = [{ address: '10.0.0.3', port: 80, forward: 'Route', weight: 1, activeConnections: 0 }];

/** Returns the SYN and SYN-ACK of a director's health check. */
function healthCheckPackets(name: string, timeMs: number) {
  const node = getNode(lab, name);
  const mac = getNodeMacs(node)[0];
  const src = node.interfaces[0]?.addresses[0]?.address;
  const tcp = { kind: 'tcp', timeUs: timeMs * 1000, segment: 'lan', family: 4, rst: false };
  return [
    { ...tcp, srcMac: mac, src, srcPort: 9, dst: '10.0.0.3', dstPort: 80, syn: true, ack: false },
    { ...tcp, src: '10.0.0.3', srcPort: 80, dst: src, dstPort: 9, syn: true, ack: true },
  ];
}

/** Fakes a capture with five seconds of adverts from lb1, plus the given packets. */
function record(
  extraPackets: readonly object[] = [],
  tables: Readonly<Record<string, readonly object[]>> = {
    lb1: [{ ...entry, realServers }],
    lb2: [{ ...entry, realServers: [] }],
  },
) {
  const adverts = [0, 1, 2, 3, 4, 5].map((s) => ({
    kind: 'vrrp',
    timeUs: s * 1e6,
    segment: 'lan',
    srcMac: getNodeMacs(getNode(lab, 'lb1'))[0],
    src: '10.0.0.1',
    id: 1,
    priority: 100,
  }));
  const entries = Object.entries(tables).map(([name, services]) =>
    tableEntry(name, { services: services as TableService[] }),
  );
  return buildRecording(lab, { entries, packets: [...adverts, ...extraPackets] as Packet[] });
}

/** Evaluates the health check traffic in those five seconds. */
function evaluateHealthTraffic(...checks: ReturnType<typeof healthCheckPackets>[]) {
  return buildHealthTrafficChecks(lab, web)[0]?.evaluate(record(checks.flat()));
}

describe('a service that notify scripts load only on the master', () => {
  const customConfig = { ok: true, value: { bytes: Buffer.from('x'), mode: 0o644 } } as const;
  const parseVariant = (directorKeys = ', keepalived: ./k.conf', suspend = ', suspend: table') => {
    const text = labYaml(suspend)
      .replace(', health: { tcp: 1s, interval: 1s }', '')
      .replace('10.0.0.1 }', `10.0.0.1${directorKeys} }`)
      .replace('10.0.0.2 }', '10.0.0.2, keepalived: ./k.conf }');
    const source = parseLabSource('lab.yaml', Buffer.from(text));
    return source.ok ? resolveLab(source.value, () => customConfig) : source;
  };
  const failedCheckIds = (suspend: string | undefined, tables: Readonly<Record<string, readonly object[]>>) => {
    const parsed = parseVariant(undefined, suspend);
    if (!parsed.ok) throw new Error(parsed.error.map(formatDiagnostic).join());
    const checks = buildTableChecks(parsed.value, getService(parsed.value, 'web'), 0).filter(
      (c) => c.id !== 'table.timeouts',
    );
    return checks.filter((c) => c.evaluate(record([], tables)).verdict !== 'passed').map((c) => c.id);
  };
  const completeEntry = { ...entry, realServers: [{ ...realServers[0], upper: 0, lower: 0 }] };

  it("is expected in the master's table but not in a backup's", () => {
    expect(failedCheckIds(undefined, { lb1: [completeEntry], lb2: [] })).toEqual([]);
    expect(failedCheckIds('', { lb1: [completeEntry], lb2: [] })).toContain('table.services');
    expect(failedCheckIds(undefined, { lb1: [], lb2: [completeEntry] })).toEqual(
      expect.arrayContaining(['table.servers', 'table.scheduler', 'table.flags']),
    );
  });
  it('is listed separately from the services on all directors', () => {
    const parsed = parseVariant();
    const expectation =
      parsed.ok && buildTableChecks(parsed.value, getService(parsed.value, 'web'), 0).at(-1)?.expected;
    expect(expectation).toBe('services (ignoring master-only: web) on lb1 and lb2: none');
  });
  it('does not mask an unexpected service', () =>
    expect(failedCheckIds(undefined, { lb1: [completeEntry, { ...completeEntry, port: 81 }], lb2: [] })).toEqual([
      'table.services',
    ]));
  it('requires directors that load their own tables', () => {
    const parsed = parseVariant('');
    expect(parsed.ok ? '' : parsed.error.map(formatDiagnostic).join()).toMatch(
      /set keepalived: or manual: true on each director/,
    );
  });
});

describe('ha_suspend', () => {
  it('is written to keepalived.conf', () =>
    expect(renderKeepalivedConf(lab, getNode(lab, 'lb1'), IPVS_DIALECT)).toMatch(/\n\s+ha_suspend\n/));

  it('allows health checks only from the master', () => {
    expect(evaluateHealthTraffic(healthCheckPackets('lb1', 4500))).toMatchObject({ verdict: 'passed' });
    // lb2 may have been master earlier.
    expect(evaluateHealthTraffic(healthCheckPackets('lb1', 4500), healthCheckPackets('lb2', 100))).toMatchObject({
      verdict: 'passed',
    });
    expect(evaluateHealthTraffic(healthCheckPackets('lb1', 4500), healthCheckPackets('lb2', 4600))).toMatchObject({
      verdict: 'failed',
      actual: expect.stringMatching(/lb2 checks rs although it does not have the VIP/),
    });
    expect(evaluateHealthTraffic(healthCheckPackets('lb2', 100))).toMatchObject({ verdict: 'failed' });
  });

  it('leaves a backup with its previous real servers, or none with alpha', () => {
    const evaluate = (service: VirtualService) =>
      buildTableChecks(lab, service, 0)
        .find((c) => c.id === 'table.servers')
        ?.evaluate(record());
    expect(evaluate(web)).toMatchObject({ verdict: 'passed' });
    const { suspends: _, ...unsuspended } = web;
    expect(evaluate(unsuspended)).toMatchObject({ verdict: 'failed' });
    const budget = (service: VirtualService) => getOutageBudget(getPhases(lab, 'kill:lb1')[0], service)?.description;
    expect(budget(web)).not.toMatch(/alpha/);
    expect(budget({ ...unsuspended, alpha: true })).not.toMatch(/alpha/);
    expect(budget({ ...web, alpha: true })).toMatch(/ \+ first health check \(alpha\) 1\.00 s$/);
  });

  it('reads the state of real servers only from the master', () => {
    expect(getServerWeights(buildRecording(lab), web, 'rs')).toEqual([]);
    expect(getServerWeights(record(), web, 'rs')).toEqual([{ director: 'lb1', weight: 1, sinceUs: 0, earliestUs: 0 }]);
  });

  it('defers the table check until the recovered director is master again', () => {
    const [step] = labFromYaml(`${labYaml()}scenario: [{ fault: kill:lb1 }]\n`).scenario;
    if (step?.kind !== 'fault') throw new Error('no fault');
    const stageIndex = (id: string) => planStep(lab, step).stages.findIndex((s) => s.checks.some((c) => c.id === id));
    expect(stageIndex('return.master')).toBeGreaterThan(0);
    expect(stageIndex('table.servers')).toBeGreaterThan(stageIndex('return.master'));
  });

  it('requires a health check and a service without a fwmark', () => {
    expect(collectLabErrors(labYaml().replace('health: { tcp: 1s, interval: 1s }, ', '')).join()).toMatch(
      /nothing to suspend/,
    );
    expect(collectLabErrors(labYaml(', suspend: true, mark: 7')).join()).toMatch(
      /never suspends the checks of a firewall-mark service/,
    );
  });
});
