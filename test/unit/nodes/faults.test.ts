import { describe, expect, it } from 'vitest';
import { FAULT_KINDS } from '../../../src/cluster/faults/definitions.ts';
import {
  findSplitBrainInstances,
  predictFailovers,
  predictWithdrawals,
} from '../../../src/cluster/faults/failovers.ts';
import { formatFaultSyntax, parseFault } from '../../../src/cluster/faults/parse.ts';
import { readLab } from '../../../src/config/read.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode, getService } from '../../../src/core/model/lookup.ts';
import type { LabNode } from '../../../src/core/model/node.ts';
import type { HealthProbe, VirtualService } from '../../../src/core/model/service.ts';
import type { Fault } from '../../../src/core/model/step.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { describeRedundancy } from '../../../src/deploy/faults/active.ts';
import { buildNetemArgs } from '../../../src/deploy/faults/links.ts';
import {
  findMasterIntervals,
  hasAnnouncementRace,
  splitBrainDurationMs,
} from '../../../src/verify/analysis/vrrp-sender.ts';
import { getOutageBudget, planAllowances } from '../../../src/verify/prediction/allowances.ts';
import { getUdpFlowBudget } from '../../../src/verify/prediction/budget.ts';
import { buildHistogram, computeDistribution } from '../../../src/verify/results/statistics.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';
import { getPhases } from '../../support/phases.ts';

const lab = fnatLab();

function loadBundledLab(name: string): Lab {
  const result = readLab(`labs/${name}/lab.yaml`);
  if (!result.ok) throw new Error(`labs/${name} is invalid`);
  return result.value;
}

function fault(text: string, testLab: Lab = lab): Fault {
  const parsed = parseFault(text, testLab);
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

describe('fault syntax', () => {
  it.each([
    ['kill:lb1', { kind: 'kill', node: 'lb1', segments: [] }],
    ['hang:lb1/keepalived', { kind: 'hang', program: 'keepalived' }],
    ['cut:lb1', { kind: 'cut', segments: ['lan'] }],
    ['loss:rs1@lan', { kind: 'loss', segments: ['lan'], amount: '10%' }],
    ['delay:lb1=200ms', { kind: 'delay', amount: '200ms' }],
    ['restart-network:lb1', { kind: 'restart-network', node: 'lb1' }],
    ['partition:lb1+lb2', { kind: 'partition', other: 'lb2' }],
    ['arp-spoof:rs2=192.168.100.254', { kind: 'arp-spoof', amount: '192.168.100.254' }],
  ])('parses %s', (text, expected) => expect(fault(text)).toMatchObject({ text, ...expected }));

  it.each([
    ['kil:lb1', /unknown fault "kil"; did you mean "kill"\?/],
    ['kill', /invalid fault "kill"; expected a form such as kill:NODE/],
    ['kill:lb3', /unknown node "lb3"/],
    ['pause:lb1/nginx', /invalid pause fault "pause:lb1\/nginx"; use pause:NODE/],
    ['hang:lb1', /use hang:NODE\/PROGRAM/],
    ['cut:lb1@wan', /"lb1" has no interface on segment "wan"/],
    ['partition:lb1', /use partition:NODE\+NODE/],
    ['loss:lb1=lots', /loss needs a percentage such as 10%/],
    ['change-mac:lb1', /change-mac applies to servers and routers/],
    ['arp-spoof:rs2', /arp-spoof needs the IPv4 address to claim/],
    ['kill:lb1=5', /kill does not take a value/],
    ['drain:client', /"client" is not a real server of any service/],
    ['flush:rs1', /"rs1" is not a director/],
    ['flush:lb1/keepalived', /use flush:DIRECTOR/],
    ['delete-vip:lb1', /delete-vip needs the VIP to delete after "="; use delete-vip:DIRECTOR=VIP/],
    ['withdraw:lb1', /"lb1" does not announce any VIP over OSPF/],
  ])('rejects %s with a helpful message', (text, expected) => {
    const parsed = parseFault(text, lab);
    expect(parsed.ok ? '' : parsed.error).toMatch(expected);
  });

  it.each([
    [{ driver: 'dpvs' }, /because dpvs drives its interfaces/],
    [{ container: { image: 'app' } }, /because it is a custom container/],
  ] as const)('refuses to restart the network of a node with %o', (change, expected) => {
    const nodes = lab.nodes.map((node) => (node.name === 'lb1' ? { ...node, ...change } : node));
    expect(() => fault('restart-network:lb1', { ...lab, nodes })).toThrow(expected);
  });

  it('combines netem faults on a link, using the latest of each kind', () => {
    const texts = ['delay:lb1=50ms', 'duplicate:lb1=5%', 'rate:rs1=1mbit', 'kill:rs2', 'delay:lb1=80ms'];
    const activeFaults = texts.map((text) => fault(text));
    expect(buildNetemArgs(activeFaults, 'lb1', 'lan')).toBe('netem limit 10000 duplicate 5% delay 80ms');
    expect(buildNetemArgs(activeFaults.slice(0, -1), 'lb1', 'lan')).toBe('netem limit 10000 duplicate 5% delay 50ms');
    expect(buildNetemArgs(activeFaults, 'rs1', 'lan')).toBe('netem limit 10000 rate 1mbit');
    expect([buildNetemArgs(activeFaults, 'rs2', 'lan'), buildNetemArgs(activeFaults, 'lb1', 'wan')]).toEqual(['', '']);
  });

  it('has a usage string for every fault kind', () => {
    for (const kind of FAULT_KINDS) expect(formatFaultSyntax(kind)).toMatch(new RegExp(`^${kind}:[A-Z]`));
  });
});

describe('a fault without effect', () => {
  const twoSegments = loadBundledLab('nat-keepalived');
  it.each([
    [['cut:lb1'], 'cut:lb1@wan', 'cut:lb1 is already active'],
    [['cut:lb1@wan'], 'cut:lb1', undefined],
    [
      ['cut:lb1@wan', 'drop-egress:lb1@lan'],
      'drop-egress:lb1',
      'cut:lb1@wan and drop-egress:lb1@lan are already active',
    ],
    [['cut:lb1'], 'kill:lb1', undefined],
    [['loss:lb1'], 'loss:lb1=10%', 'loss:lb1 is already active'],
    [['loss:lb1'], 'loss:lb1=20%', undefined],
    [['partition:lb1+lb2'], 'partition:lb2+lb1', 'partition:lb1+lb2 is already active'],
    [['kill:lb1/keepalived'], 'kill:lb1', undefined],
    [['reload:lb1/keepalived'], 'reload:lb1/keepalived', undefined],
  ])('with %s active, %s: %s', (active, text, expected) => {
    const activeFaults = active.map((other) => fault(other, twoSegments));
    expect(describeRedundancy(fault(text, twoSegments), activeFaults)).toBe(expected);
  });

  it.each([
    ['udp-flow', 'reset:rs1', /only affects TCP/],
    ['udp-flow', 'drop-payload:rs1', /only affects TCP/],
    ['nat-keepalived', 'partition:client+rs1', /share no segment/],
  ])('in %s, %s is invalid', (name, text, expected) =>
    expect(() => fault(text, loadBundledLab(name))).toThrow(expected),
  );
});

describe('failovers and route withdrawals caused by a fault', () => {
  const describeFailovers = (text: string, testLab = lab) =>
    predictFailovers(testLab, fault(text, testLab)).map(
      (m) => `${m.vrrp.name} ${m.to.name}${m.resigned ? ' at once' : ''}`,
    );
  it.each([
    ['kill:lb1', ['VI_1 lb2']],
    ['pause:lb1', ['VI_1 lb2']],
    ['stop:lb1/keepalived', ['VI_1 lb2 at once']],
    ['cut:lb1@lan', ['VI_1 lb2']],
    ['kill:lb2', []],
    ['kill:lb1/nginx', []],
    ['drop-ingress:lb1', []],
    ['partition:lb1+lb2', []],
  ])('%s', (text, expected) => expect(describeFailovers(text)).toEqual(expected));
  it('fails over a whole sync group, but otherwise only the instance on the cut segment', () => {
    expect(describeFailovers('cut:director1@wan', loadBundledLab('nat-mysql'))).toEqual([
      'VI_1 director2',
      'VI_GATEWAY director2',
    ]);
    expect(describeFailovers('cut:lb1@wan', loadBundledLab('nat-keepalived'))).toEqual(['VI_1 lb2']);
  });
  it('reports split brain for a partition', () =>
    expect(findSplitBrainInstances(lab, fault('partition:lb1+lb2')).map((v) => v.name)).toEqual(['VI_1']));
  it.each([
    ['kill:lb1', { notified: false, detectedByBfd: true }],
    ['hang:lb1/ospfd', { notified: false, detectedByBfd: false }],
    ['withdraw:lb1', { notified: true }],
  ])('withdraws the OSPF route after %s', (text, expected) => {
    const testLab = loadBundledLab('fnat-ospf-bfd');
    expect(predictWithdrawals(testLab, fault(text, testLab))).toMatchObject([{ from: 'lb1', ...expected }]);
  });
  it.each([
    ['hang:lb1/ospf6d', [{ domain: { name: 'wan6' }, notified: false, detectedByBfd: false }]],
    ['hang:lb1/ospfd', [{ domain: { name: 'wan4' }, notified: false, detectedByBfd: false }]],
    ['cut:lb1@lan', [{ quorum: [{ name: 'six' }] }, { quorum: [{ name: 'four' }] }]],
    ['drop-ingress:lb1@lan', [{ notified: true }, { notified: true }]],
    ['loss:lb1@lan', []],
    ['cut:rs1', []],
  ])('withdraws only from the affected routing domains after %s', (text, expected) => {
    const testLab = loadBundledLab('dr-ospf6');
    expect(predictWithdrawals(testLab, fault(text, testLab))).toMatchObject(expected);
  });
  it('expects a withdrawal on quorum loss only if the director removes every VIP of the domain', () => {
    const testLab = loadBundledLab('dr-ospf6');
    const [ipv6Service, ipv4Service] = testLab.services;
    const countWithdrawals = (quorum?: VirtualService['quorum']) =>
      predictWithdrawals(
        { ...testLab, services: [{ ...ipv6Service, quorum } as VirtualService, ipv4Service as VirtualService] },
        fault('cut:lb1@lan', testLab),
      ).length;
    expect([
      countWithdrawals(ipv6Service?.quorum),
      countWithdrawals({ weight: 1, down: 'logger lost' }),
      countWithdrawals(undefined),
    ]).toEqual([2, 1, 1]);
    // Removing the VIP of one service also removes it for another service that shares it.
    const sameVipService = { ...ipv6Service, name: 'twin', quorum: undefined } as unknown as VirtualService;
    const ospf = testLab.ospf.map((d) => (d.family === 6 ? { ...d, services: [...d.services, 'twin'] } : d));
    expect(
      predictWithdrawals(
        { ...testLab, ospf, services: [...testLab.services, sameVipService] },
        fault('cut:lb1@lan', testLab),
      ).length,
    ).toBe(2);
  });
  it.each([
    ['kill:lb1', { notified: false, detectedByBfd: true }],
    ['kill:lb1/bgpd', { notified: true }],
    ['stop:lb1/bgpd', { notified: true }],
    ['hang:lb1/bgpd', { notified: false, detectedByBfd: false }],
    ['withdraw:lb1', { notified: true }],
    ['drain:lb1', { notified: true }],
    ['delete-vip:lb1=198.51.100.7', { notified: true }],
  ])('withdraws the BGP route after %s', (text, expected) => {
    const testLab = loadBundledLab('dr-bgp');
    expect(predictWithdrawals(testLab, fault(text, testLab))).toMatchObject([{ from: 'lb1', ...expected }]);
  });
});

describe('outage budget', () => {
  const budget = (text: string, testLab = lab, name = testLab.services[0]?.name ?? '') =>
    getOutageBudget(getPhases(testLab, text)[0], getService(testLab, name));
  it.each([
    ['kill:lb1', 3687.5],
    ['stop:lb1/keepalived', 687.5],
    ['kill:lb2', 0],
    ['flush:lb2', 0],
    ['delete-vip:lb1=192.168.100.254', 687.5],
    ['drain:rs1', 0],
    ['stop:rs1/nginx', 3000 + 2 * 1000],
    ['reset:rs1', 3000 + 2 * 1000],
    ['kill:rs1', 3000 + 2 * 1000 + 3 * 3000],
    ['pause:rs1', 3000 + 2 * 1000 + 3 * 3000],
  ])('%s: %d ms', (text, expectedMs) => expect(budget(text)?.ms).toBe(expectedMs));
  it.each(['loss:lb1', 'cpu-limit:lb1', 'drop-payload:rs1', 'slow:rs1'])('is unbounded for %s', (text) =>
    expect(budget(text)).toBeUndefined(),
  );
  const dpvsLab = { ...lab, nodes: lab.nodes.map((n) => (n.driver ? { ...n, driver: 'dpvs' as const } : n)) };
  it.each([
    ['flush:lb1', 1000],
    ['flush:lb2', 0],
  ])('allows for a failback when DPVS restarts to heal %s: %d ms', (text, expectedMs) => {
    const getHealMs = (testLab: Lab) => Number(planAllowances(getPhases(testLab, text)[1])[0]?.limit?.ms);
    expect(getHealMs(dpvsLab) - getHealMs(lab)).toBe(expectedMs);
  });
  it('is unbounded if keepalived does not repair the director', () => {
    expect(budget('flush:lb1')).toBeUndefined();
    expect(budget('delete-vip:lb1=192.168.100.254', dpvsLab)).toBeUndefined();
    expect(budget('delete-vip:lb1=192.168.100.254', { ...lab, vrrp: [] })).toBeUndefined();
  });
  it.each([
    ['sh', false, undefined],
    ['mh', false, undefined],
    ['mh', true, 0],
  ] as const)(
    'is unbounded for a drained server with %s unless fallback is enabled (%s)',
    (scheduler, hasFallback, expectedMs) => {
      const overrides = { scheduler, ...(hasFallback ? { fallsBack: true as const } : {}) };
      expect(budget('drain:rs1', { ...lab, services: lab.services.map((s) => ({ ...s, ...overrides })) })?.ms).toBe(
        expectedMs,
      );
    },
  );
  it('is unknown for a hung server with custom health checks, which may only test that it accepts connections', () => {
    const budgetWithProbeMs = (probe: HealthProbe) => {
      const services = lab.services.map((s) => ({ ...s, ...(s.health ? { health: { ...s.health, probe } } : {}) }));
      return budget('hang:rs1/nginx', { ...lab, services })?.ms;
    };
    expect([
      budgetWithProbeMs({ kind: 'http', pages: [{ path: '/' }] }),
      budgetWithProbeMs({ kind: 'custom', pages: 1 }),
    ]).toEqual([3000 + 2 * 1000 + 3 * 3000, undefined]);
  });
  it('includes throttling and the OSPF dead interval, or the BFD time if BFD detects the fault', () => {
    expect(budget('kill:lb1', loadBundledLab('fnat-ospf'))?.ms).toBe(40_000 + 2 * 5000);
    expect(budget('kill:lb1', loadBundledLab('fnat-ospf-bfd'))?.ms).toBe(900 + 2 * 50);
    expect(budget('hang:lb1/ospfd', loadBundledLab('fnat-ospf-bfd'))?.ms).toBe(4000 + 2 * 50);
  });
  it('includes the time to detect quorum loss', () =>
    expect(budget('cut:lb1@lan', loadBundledLab('dr-ospf6'))?.description).toBe(
      'quorum lost: interval 1.00 s + 1 retry × 1.00 s + 2 timeouts × 1.00 s + quorum_down command 500 ms + LSA and SPF throttle 2 × 50 ms',
    ));
  it('uses the BGP hold time, or the BFD time if BFD detects the fault', () => {
    const bgp = loadBundledLab('dr-bgp');
    expect(budget('kill:lb1', bgp)?.description).toBe('BFD 2 × 600 ms + BGP update 110 ms');
    expect(budget('hang:lb1/bgpd', bgp)?.ms).toBe(6000 + 110);
    expect(budget('withdraw:lb1', bgp)?.ms).toBe(110);
  });
  it('is zero for a reload', () => expect(budget('reload:lb1/keepalived')).toMatchObject({ ms: 0 }));
  it('is longer for a UDP flow that the director drops until its connection entry expires', () => {
    const testLab = loadBundledLab('udp-flow');
    const udpOutageMs = (sysctl: string, overrides: Partial<Lab> = {}) => {
      const nodes = testLab.nodes.map((n) => (n.kind === 'director' ? { ...n, sysctls: { [sysctl]: '1' } } : n));
      const changed = { ...testLab, nodes, ...overrides };
      const parsedFault = fault('kill:rs1', changed);
      return getUdpFlowBudget(changed, getService(changed, 'log'), parsedFault, { ms: 100, description: '' })?.ms;
    };
    expect(udpOutageMs('net.ipv4.vs.expire_nodest_conn')).toBeUndefined();
    expect(udpOutageMs('net/ipv4/vs/expire_nodest_conn')).toBeUndefined();
    expect(udpOutageMs('net.ipv4.vs.conntrack')).toBe(100 + 300_000 + Math.ceil((300_000 * 8) / 63));
    expect(udpOutageMs('net.ipv4.vs.conntrack', { timeouts: { tcpMs: 9000, finMs: 9000, udpMs: 5000 } })).toBe(
      100 + 5000 + 635,
    );
  });
  it('uses the VRRP instances of the service, with skew in advert intervals for version 3 and in seconds for version 2', () => {
    const vrrp = loadBundledLab('vrrp');
    expect(budget('kill:lb1', vrrp, 'quick')?.description).toBe('3 × 200 ms + (256 − 80)/256 × 200 ms');
    expect(budget('kill:lb1', vrrp, 'unicast')?.description).toBe('3 × 1.00 s + (256 − 80)/256 × 1.00 s');
  });
});

describe('VRRP master history', () => {
  const advert = (node: string, timeMs: number, priority = 100): Packet =>
    ({
      kind: 'vrrp',
      src: '192.168.100.11',
      timeUs: timeMs * 1000,
      segment: 'lan',
      srcMac: lab.nodes.find((n) => n.name === node)?.interfaces[0]?.mac ?? '',
      id: 123,
      priority,
    }) as Packet;
  const [vrrp] = lab.vrrp;
  if (!vrrp) throw new Error('no instance');
  it('derives master intervals from consecutive adverts', () => {
    const packets = [0, 1000, 2000].map((timeMs) => advert('lb1', timeMs));
    packets.push(advert('lb1', 2100, 0), advert('lb2', 5000, 80), advert('lb2', 6000, 80));
    expect(findMasterIntervals(lab, vrrp, packets)).toEqual([
      { node: 'lb1', startUs: 0, endUs: 2_000_000 },
      { node: 'lb2', startUs: 5_000_000, endUs: 6_000_000 },
    ]);
    expect(splitBrainDurationMs(findMasterIntervals(lab, vrrp, packets))).toBe(0);
  });
  it('finds that the old master sent the last gratuitous ARP', () => {
    const [lb1, lb2] = ['lb1', 'lb2'].map((n) => getNode(lab, n)) as [LabNode, LabNode];
    const garp = (node: string, timeMs: number): Packet =>
      ({ ...advert(node, timeMs), kind: 'arp', sender: '192.168.100.254', target: '192.168.100.254' }) as Packet;
    expect(hasAnnouncementRace(vrrp, lb2, lb1, [garp('lb2', 1), garp('lb1', 2), garp('lb1', 3)])).toBe(false);
    expect(hasAnnouncementRace(vrrp, lb2, lb1, [garp('lb2', 1), garp('lb1', 2), garp('lb2', 3)])).toBe(true);
    expect(hasAnnouncementRace(vrrp, lb2, lb1, [garp('lb2', 1)])).toBe(false);
  });
  it('measures how long there were two masters', () => {
    const packets = [0, 1000, 2000].flatMap((timeMs) => [advert('lb1', timeMs), advert('lb2', timeMs + 500, 80)]);
    expect(splitBrainDurationMs(findMasterIntervals(lab, vrrp, packets))).toBe(1500);
  });
});

describe('distribution statistics', () => {
  it('computes percentiles by nearest rank', () => {
    const values = Array.from({ length: 20 }, (_, i) => 20 - i);
    expect(computeDistribution(values)).toMatchObject({ runs: 20, min: 1, median: 10, p95: 19, max: 20 });
    expect(computeDistribution([])).toBeUndefined();
  });
  it('puts each value in exactly one histogram bin', () => {
    const stats = computeDistribution([1, 2, 2, 3, 11]);
    if (!stats) throw new Error('none');
    const bars = buildHistogram(stats, 10);
    expect(bars.map((b) => b.count)).toEqual([1, 2, 1, 0, 0, 0, 0, 0, 0, 1]);
    const constantStats = computeDistribution([5, 5]);
    expect(constantStats && buildHistogram(constantStats, 10)).toEqual([{ from: 5, to: 5, count: 2 }]);
  });
});
