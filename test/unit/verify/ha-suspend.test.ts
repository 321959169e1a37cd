import { describe, expect, it } from 'vitest';
import { formatDiagnostic } from '../../../src/config/diagnostic.ts';
import { resolveLab } from '../../../src/config/resolve/lab.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import { describeMacOwner, getNode, getNodeMacs, getService } from '../../../src/core/model/lookup.ts';
import type { Service } from '../../../src/core/model/service.ts';
import { IPVS_DIALECT } from '../../../src/nodes/drivers/ipvs/dialect.ts';
import { predictFailovers } from '../../../src/nodes/faults/failovers.ts';
import { parseFault } from '../../../src/nodes/faults/parse.ts';
import { renderKeepalivedConf } from '../../../src/nodes/keepalived/conf.ts';
import { buildHealthTrafficChecks } from '../../../src/verify/checks/health.ts';
import { buildTableChecks } from '../../../src/verify/checks/table.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { getOutageBudget } from '../../../src/verify/scenario/budget.ts';
import { createFaultCase } from '../../../src/verify/scenario/fault-run.ts';
import { buildRecoveryChecks } from '../../../src/verify/scenario/fault-step.ts';
import { waitForServerInTable } from '../../../src/verify/scenario/readiness.ts';
import { collectLabErrors, labFromYaml } from '../../support/lab-fixtures.ts';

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
function fakeTestbed(...extraPackets: readonly object[]): Testbed {
  const adverts = [0, 1, 2, 3, 4, 5].map((s) => ({
    kind: 'vrrp',
    timeUs: s * 1e6,
    segment: 'lan',
    srcMac: getNodeMacs(getNode(lab, 'lb1'))[0],
    src: '10.0.0.1',
    id: 1,
    priority: 100,
  }));
  const packets = [...adverts, ...extraPackets];
  return {
    lab,
    capture: { latestTimeUs: 5e6, packetsSince: () => packets },
    describeMac: (mac: string) => describeMacOwner(lab, mac),
    // lb2 has not checked anything yet.
    readTable: async (name: string) => ({ services: [{ ...entry, realServers: name === 'lb1' ? realServers : [] }] }),
    observeCached: (_key: string, observe: () => unknown) => observe(),
  } as unknown as Testbed;
}

/** Evaluates the health check traffic in those five seconds. */
async function evaluateHealthTraffic(...checks: ReturnType<typeof healthCheckPackets>[]) {
  return buildHealthTrafficChecks(lab, web)[0]?.observe(fakeTestbed(...checks.flat()));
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
  const failedCheckIds = async (suspend: string | undefined, tables: Readonly<Record<string, readonly object[]>>) => {
    const parsed = parseVariant(undefined, suspend);
    if (!parsed.ok) throw new Error(parsed.error.map(formatDiagnostic).join());
    const testbed = {
      ...fakeTestbed(),
      lab: parsed.value,
      readTable: async (name: string) => ({ services: tables[name] }),
    };
    const checks = buildTableChecks(parsed.value, getService(parsed.value, 'web'), 0).filter(
      (c) => c.id !== 'table.timeouts',
    );
    const observations = await Promise.all(
      checks.map(async (c) => ({ id: c.id, ...(await c.observe(testbed as unknown as Testbed)) })),
    );
    return observations.filter((l) => !l.ok).map((l) => l.id);
  };
  const completeEntry = { ...entry, realServers: [{ ...realServers[0], upper: 0, lower: 0 }] };

  it("is expected in the master's table but not in a backup's", async () => {
    expect(await failedCheckIds(undefined, { lb1: [completeEntry], lb2: [] })).toEqual([]);
    expect(await failedCheckIds('', { lb1: [completeEntry], lb2: [] })).toContain('table.services');
    expect(await failedCheckIds(undefined, { lb1: [], lb2: [completeEntry] })).toEqual(
      expect.arrayContaining(['table.servers', 'table.scheduler', 'table.flags']),
    );
  });
  it('is listed separately from the services on all directors', () => {
    const parsed = parseVariant();
    const expectation =
      parsed.ok && buildTableChecks(parsed.value, getService(parsed.value, 'web'), 0).at(-1)?.expected;
    expect(expectation).toBe('services (ignoring master-only: web) on lb1 and lb2: none');
  });
  it('does not mask an unexpected service', async () =>
    expect(await failedCheckIds(undefined, { lb1: [completeEntry, { ...completeEntry, port: 81 }], lb2: [] })).toEqual([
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

  it('allows health checks only from the master', async () => {
    expect(await evaluateHealthTraffic(healthCheckPackets('lb1', 4500))).toMatchObject({ ok: true });
    // lb2 may have been master earlier.
    expect(await evaluateHealthTraffic(healthCheckPackets('lb1', 4500), healthCheckPackets('lb2', 100))).toMatchObject({
      ok: true,
    });
    expect(await evaluateHealthTraffic(healthCheckPackets('lb1', 4500), healthCheckPackets('lb2', 4600))).toMatchObject(
      {
        ok: false,
        actual: expect.stringMatching(/lb2 checks rs although it does not have the VIP/),
      },
    );
    expect(await evaluateHealthTraffic(healthCheckPackets('lb2', 100))).toMatchObject({ ok: false });
  });

  it('leaves a backup with its previous real servers, or none with alpha', async () => {
    const evaluate = (service: Service) =>
      buildTableChecks(lab, service, 0)
        .find((c) => c.id === 'table.servers')
        ?.observe(fakeTestbed());
    expect(await evaluate(web)).toMatchObject({ ok: true });
    const { suspends: _, ...unsuspended } = web;
    expect(await evaluate(unsuspended)).toMatchObject({ ok: false });
    const kill = parseFault('kill:lb1', lab);
    if (!kill.ok) throw new Error('no fault');
    const budget = (service: Service) =>
      getOutageBudget(lab, service, kill.value, predictFailovers(lab, kill.value))?.description;
    expect(budget(web)).not.toMatch(/alpha/);
    expect(budget({ ...unsuspended, alpha: true })).not.toMatch(/alpha/);
    expect(budget({ ...web, alpha: true })).toMatch(/ \+ first health check \(alpha\) 1\.00 s$/);
  });

  it('defers reading real server state until there is a master', async () => {
    const testbed = fakeTestbed();
    const { latestTimeUs } = testbed.capture;
    const packets = testbed.capture.packetsSince(0);
    const queriedNodes: string[] = [];
    let pollCount = 0;
    const capture = { latestTimeUs, packetsSince: () => (++pollCount > 2 ? packets : []) };
    const nodes = new Map(['lb1', 'lb2'].map((name) => [name, { running: true }]));
    const admin = (name: string) => ({
      readServers: async () => {
        queriedNodes.push(name);
        return testbed.readTable(name);
      },
    });
    const { signal } = new AbortController();
    await waitForServerInTable(
      { ...testbed, capture, getAdmin: admin, running: { nodes }, signal } as unknown as Testbed,
      web,
      'rs',
    );
    expect(queriedNodes).toEqual(['lb1']);
  });

  it('defers the table check until the recovered director is master again', () => {
    const [step] = labFromYaml(`${labYaml()}scenario: [{ fault: kill:lb1 }]\n`).scenario;
    if (step?.kind !== 'fault') throw new Error('no fault');
    const stages = buildRecoveryChecks(createFaultCase(lab, step), 'x', { startUs: 0, endUs: 0 });
    const stageIndex = (id: string) => stages.findIndex((list) => list.some((c) => c.id === id));
    expect(stageIndex('return.master')).toBe(0);
    expect(stageIndex('table.servers')).toBe(1);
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
