import { describe, expect, it } from 'vitest';
import type { Testbed } from '../../src/checks/bed.ts';
import { healthTrafficChecks } from '../../src/checks/health.ts';
import { tableChecks } from '../../src/checks/table.ts';
import { DIALECT } from '../../src/drivers/ipvs/dialect.ts';
import { keepalivedConf } from '../../src/drivers/keepalived-conf.ts';
import { movesOf } from '../../src/faults/moves.ts';
import { parseFault } from '../../src/faults/parse.ts';
import { formatDiagnostic } from '../../src/lab/diagnostic.ts';
import { checkLab } from '../../src/lab/resolve.ts';
import { readSource } from '../../src/lab/source.ts';
import { macsOf, nameOfMac, nodeOf, serviceOf } from '../../src/model/lookup.ts';
import type { Service } from '../../src/model/service.ts';
import { outageBudget } from '../../src/scenario/budget.ts';
import { regainChecks } from '../../src/scenario/fault.ts';
import { caseOf } from '../../src/scenario/fault-run.ts';
import { serverIsIn } from '../../src/scenario/ready.ts';
import { labOf, mistakesOf } from './lab.ts';

const file = (service = ', suspend: true') => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.1 }
  lb2: { kind: director, lan: 10.0.0.2 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 }, health: { tcp: 1s, interval: 1s }${service} }
vrrp:
  V: { on: lan, id: 1, priorities: { lb1: 100, lb2: 80 }, addresses: [web] }
`;
const lab = labOf(file());
const web = serviceOf(lab, 'web');
const entry = { protocol: 'tcp', address: '10.0.0.100', port: 80, scheduler: 'rr', flags: [] };
const reals = [{ address: '10.0.0.3', port: 80, forward: 'Route', weight: 1, activeConnections: 0 }];

/** Returns the SYN and SYN-ACK of a director's health check. */
function checked(name: string, ms: number) {
  const node = nodeOf(lab, name);
  const [mac, src] = [macsOf(node)[0], node.interfaces[0]?.addresses[0]?.address];
  const tcp = { kind: 'tcp', at: ms * 1000, segment: 'lan', family: 4, rst: false };
  return [
    { ...tcp, srcMac: mac, src, srcPort: 9, dst: '10.0.0.3', dstPort: 80, syn: true, ack: false },
    { ...tcp, src: '10.0.0.3', srcPort: 80, dst: src, dstPort: 9, syn: true, ack: true },
  ];
}

/** Fakes a capture with five seconds of adverts from lb1, plus the given packets. */
function bedOf(...others: readonly object[]): Testbed {
  const adverts = [0, 1, 2, 3, 4, 5].map((s) => ({
    kind: 'vrrp',
    at: s * 1e6,
    segment: 'lan',
    srcMac: macsOf(nodeOf(lab, 'lb1'))[0],
    src: '10.0.0.1',
    id: 1,
    priority: 100,
  }));
  const packets = [...adverts, ...others];
  return {
    lab,
    wire: { newest: 5e6, since: () => packets },
    nameOfMac: (mac: string) => nameOfMac(lab, mac),
    // lb2 has not checked anything yet.
    table: async (name: string) => ({ services: [{ ...entry, reals: name === 'lb1' ? reals : [] }] }),
    shared: (_what: string, look: () => unknown) => look(),
  } as unknown as Testbed;
}

/** Evaluates the health check traffic in those five seconds. */
async function judged(...checks: ReturnType<typeof checked>[]) {
  return healthTrafficChecks(lab, web)[0]?.look(bedOf(...checks.flat()));
}

describe('a service that notify scripts load only on the master', () => {
  const own = { ok: true, value: { bytes: Buffer.from('x'), mode: 0o644 } } as const;
  const loaded = (more = ', keepalived: ./k.conf', suspend = ', suspend: table') => {
    const text = file(suspend)
      .replace(', health: { tcp: 1s, interval: 1s }', '')
      .replace('10.0.0.1 }', `10.0.0.1${more} }`)
      .replace('10.0.0.2 }', '10.0.0.2, keepalived: ./k.conf }');
    const source = readSource('lab.yaml', Buffer.from(text));
    return source.ok ? checkLab(source.value, () => own) : source;
  };
  const judge = async (suspend: string | undefined, tables: Readonly<Record<string, readonly object[]>>) => {
    const read = loaded(undefined, suspend);
    if (!read.ok) throw new Error(read.error.map(formatDiagnostic).join());
    const bed = { ...bedOf(), lab: read.value, table: async (name: string) => ({ services: tables[name] }) };
    const checks = tableChecks(read.value, serviceOf(read.value, 'web'), 0).filter((c) => c.id !== 'table.timeouts');
    const looks = await Promise.all(
      checks.map(async (c) => ({ id: c.id, ...(await c.look(bed as unknown as Testbed)) })),
    );
    return looks.filter((l) => !l.ok).map((l) => l.id);
  };
  const whole = { ...entry, reals: [{ ...reals[0], upper: 0, lower: 0 }] };

  it("is expected in the master's table but not in a backup's", async () => {
    expect(await judge(undefined, { lb1: [whole], lb2: [] })).toEqual([]);
    expect(await judge('', { lb1: [whole], lb2: [] })).toContain('table.services');
    expect(await judge(undefined, { lb1: [], lb2: [whole] })).toEqual(
      expect.arrayContaining(['table.servers', 'table.scheduler', 'table.flags']),
    );
  });
  it('is listed separately from the services on all directors', () => {
    const read = loaded();
    const promise = read.ok && tableChecks(read.value, serviceOf(read.value, 'web'), 0).at(-1)?.promise;
    expect(promise).toBe('services (beside web, which only a master has) on lb1 and lb2: none');
  });
  it('does not mask an unexpected service', async () =>
    expect(await judge(undefined, { lb1: [whole, { ...whole, port: 81 }], lb2: [] })).toEqual(['table.services']));
  it('requires directors that load their own tables', () => {
    const read = loaded('');
    expect(read.ok ? '' : read.error.map(formatDiagnostic).join()).toMatch(/give each one keepalived: or manual: true/);
  });
});

describe('ha_suspend', () => {
  it('is written to keepalived.conf', () =>
    expect(keepalivedConf(lab, nodeOf(lab, 'lb1'), DIALECT)).toMatch(/\n\s+ha_suspend\n/));

  it('allows health checks only from the master', async () => {
    expect(await judged(checked('lb1', 4500))).toMatchObject({ ok: true });
    // lb2 may have been master earlier.
    expect(await judged(checked('lb1', 4500), checked('lb2', 100))).toMatchObject({ ok: true });
    expect(await judged(checked('lb1', 4500), checked('lb2', 4600))).toMatchObject({
      ok: false,
      seen: expect.stringMatching(/lb2 checks rs without the VIP/),
    });
    expect(await judged(checked('lb2', 100))).toMatchObject({ ok: false });
  });

  it('leaves a backup with its previous real servers, or none with alpha', async () => {
    const look = (service: Service) =>
      tableChecks(lab, service, 0)
        .find((c) => c.id === 'table.servers')
        ?.look(bedOf());
    expect(await look(web)).toMatchObject({ ok: true });
    const { suspends: _, ...always } = web;
    expect(await look(always)).toMatchObject({ ok: false });
    const kill = parseFault('kill:lb1', lab);
    if (!kill.ok) throw new Error('no fault');
    const budget = (service: Service) => outageBudget(lab, service, kill.value, movesOf(lab, kill.value))?.words;
    expect(budget(web)).not.toMatch(/alpha/);
    expect(budget({ ...always, alpha: true })).not.toMatch(/alpha/);
    expect(budget({ ...web, alpha: true })).toMatch(/ \+ first check, because of alpha, 1\.00 s$/);
  });

  it('defers reading real server state until there is a master', async () => {
    const bed = bedOf();
    const { newest } = bed.wire;
    const packets = bed.wire.since(0);
    const looked: string[] = [];
    let looks = 0;
    const wire = { newest, since: () => (++looks > 2 ? packets : []) };
    const nodes = new Map(['lb1', 'lb2'].map((name) => [name, { running: true }]));
    const control = (name: string) => ({
      servers: async () => {
        looked.push(name);
        return bed.table(name);
      },
    });
    const { signal } = new AbortController();
    await serverIsIn({ ...bed, wire, control, running: { nodes }, signal } as unknown as Testbed, web, 'rs');
    expect(looked).toEqual(['lb1']);
  });

  it('defers the table check until the recovered director is master again', () => {
    const [step] = labOf(`${file()}scenario: [{ fault: kill:lb1 }]\n`).scenario;
    if (step?.kind !== 'fault') throw new Error('no fault');
    const lists = regainChecks(caseOf(lab, step), 'x', { at: 0, done: 0 });
    const at = (id: string) => lists.findIndex((list) => list.some((c) => c.id === id));
    expect(at('return.master')).toBe(0);
    expect(at('table.servers')).toBe(1);
  });

  it('requires a health check and a service without a fwmark', () => {
    expect(mistakesOf(file().replace('health: { tcp: 1s, interval: 1s }, ', '')).join()).toMatch(/nothing to suspend/);
    expect(mistakesOf(file(', suspend: true, mark: 7')).join()).toMatch(/checks its real servers all the time/);
  });
});
