import { describe, expect, it } from 'vitest';
import { getNode } from '../../../src/core/model/lookup.ts';
import type { VirtualService } from '../../../src/core/model/service.ts';
import type { IcmpPacket, OuterHeader, Packet, TcpPacket } from '../../../src/core/net/packet.ts';
import { toHops } from '../../../src/verify/analysis/hops.ts';
import type { RequestResult } from '../../../src/verify/analysis/requests.ts';
import { readTraffic } from '../../../src/verify/analysis/traffic.ts';
import { buildClientOptionCheck } from '../../../src/verify/checks/forwarding/client-option.ts';
import {
  buildModeChecks,
  buildReturnPathChecks,
  isFromAny,
  isToAny,
} from '../../../src/verify/checks/forwarding/mode.ts';
import { planPathMtuCheck, planTunnelMtuCheck } from '../../../src/verify/checks/forwarding/mtu.ts';
import {
  describePlannedCheck,
  evaluateFirstCheck,
  expectVerdicts,
  USER_FILE,
  withNode,
} from '../../support/check-cases.ts';
import { arpPacket, buildRecording, tcpPacket } from '../../support/recording.ts';
import { buildPool, buildServedBatch, getHopMacs } from '../../support/scheduling.ts';

const [CLIENT, VIP, OTHER] = ['10.0.0.9', '10.0.0.100', '10.0.0.77'];
const { lab, service: dr } = buildPool('scheduler: rr', 'a: 1');
const { service: tun } = buildPool('scheduler: rr', 'a: 1', 'tun');
const { service: nat } = buildPool('scheduler: rr', 'a: 1', 'nat');
const local: VirtualService = {
  ...dr,
  realServers: dr.realServers.map((r) => ({ ...r, node: 'lb', address: '10.0.0.1' })),
};
const outer: OuterHeader = { kind: 'ipip', src: '10.0.0.1', dst: '10.0.0.2', ttl: 60, length: 80 };
type Fields = Partial<TcpPacket>;

const syn = (from: string, to: string, fields: Fields = {}) =>
  tcpPacket(1, { ...getHopMacs(lab, from, to), ...fields });
const reply = (from: string, to: string, fields: Fields = {}) =>
  syn(from, to, { src: VIP, srcPort: 80, dst: CLIENT, dstPort: 40_000, ack: true, ...fields });
const [request, forwarded] = [syn('client', 'lb'), syn('lb', 'a')];

/** Returns a function that evaluates a check against the packets of a batch. */
function createEvaluator(id: string, service: VirtualService, variant = lab, batch = buildServedBatch('a')) {
  const checks = buildModeChecks(variant, service, (r) => readTraffic(r, service, [batch])).filter((c) => c.id === id);
  return (...packets: Packet[]) => evaluateFirstCheck(variant, { checks }, [], packets);
}

it('requests at the real servers', () => {
  const direct = createEvaluator('dr.source', dr);
  const translated = createEvaluator('nat.source', {
    ...nat,
    realServers: nat.realServers.map((r) => ({ ...r, port: 81 })),
  });
  const tunnelled = (fields: Partial<OuterHeader>, service = tun) =>
    createEvaluator('tun.source', service)({ ...forwarded, outer: { ...outer, ...fields } });
  const { service: gre } = buildPool('tunnel: { kind: gre, checksum: true }', 'a: 1', 'tun');
  const reported = (source: string, peerEndpoint: string) =>
    createEvaluator(
      'dr.source',
      dr,
      lab,
      buildServedBatch('a', { source, peerEndpoint }),
    )({ ...forwarded, src: source });
  expectVerdicts({
    passed: {
      NAT: translated({ ...forwarded, dst: '10.0.0.2', dstPort: 81 }),
      IPIP: tunnelled({}),
      'GRE with a checksum': tunnelled({ kind: 'gre', checksum: true }, gre),
      'IPv6 peer': reported('fd00::9', '[fd00::9]:40000'),
      'served locally': createEvaluator('dr.source', local)(request),
    },
    failed: {
      'DR translates': direct({ ...forwarded, dst: '10.0.0.2' }),
      'DR encapsulates': direct({ ...forwarded, outer }),
      'wrong source': direct(forwarded, { ...forwarded, src: OTHER }),
      'wrong local source': createEvaluator('dr.source', local)({ ...request, src: OTHER }),
      'wrong peer': reported(CLIENT, `${OTHER}:40000`),
      'director bypassed': direct(syn('client', 'a')),
      'NAT keeps the VIP': translated({ ...forwarded, dstPort: 81 }),
      'NAT keeps the port': translated({ ...forwarded, dst: '10.0.0.2' }),
      'no tunnel': createEvaluator('tun.source', tun)(forwarded),
      'wrong tunnel': tunnelled({ kind: 'gre' }),
      'wrong tunnel endpoint': tunnelled({ dst: OTHER }),
      'extra checksum': tunnelled({ checksum: true }),
      'no checksum': tunnelled({ kind: 'gre' }, gre),
      timeout: createEvaluator('dr.source', dr, lab, buildServedBatch('-', { source: '' }))(),
      'no packets': direct(),
    },
    measured: { 'no server in service': createEvaluator('dr.source', { ...dr, realServers: [] })() },
    inconclusive: {
      'no director': createEvaluator('dr.source', dr, lab, { ...buildServedBatch('a'), directors: [] })(),
    },
  });
});

it.each([
  ['the first to the second', syn('lb', 'b'), true, true],
  ['one of them to another node', syn('b', 'a'), true, false],
  ['another node to one of them', syn('a', 'b'), false, true],
  ['a router on another segment', syn('c', 'a', { segment: 'far' }), true, true],
])('given two nodes, attributes a frame from %s', (_, packet, isFrom, isTo) => {
  const nodes = [getNode(lab, 'lb'), getNode(lab, 'b')];
  const hops = toHops(buildRecording(lab), [packet]);
  expect(hops.flatMap((hop) => [isFromAny(nodes, hop), isToAny(nodes, hop)])).toEqual([isFrom, isTo]);
});

it('replies of NAT and DR', () => {
  const run = (id: string, ...packets: Packet[]) =>
    createEvaluator(id, id.startsWith('nat') ? nat : dr)(forwarded, ...packets);
  const src = '10.0.0.2';
  const two = createEvaluator('dr.bypass', buildPool('scheduler: rr', 'a: 1, b: 1').service);
  const localNat = createEvaluator('nat.return', { ...local, mode: 'nat' });
  expectVerdicts({
    passed: {
      'NAT to the director': run('nat.return', reply('a', 'lb', { src })),
      'NAT from the director': run('nat.reply', reply('lb', 'client')),
      'NAT served locally': localNat(request, reply('lb', 'client')),
      'DR served locally': createEvaluator('dr.reply', local)(request, reply('lb', 'client')),
      'DR through a router': run('dr.reply', reply('c', 'client')),
      'an unused server is silent': two(forwarded, reply('a', 'client')),
      'another port through the director': run('dr.bypass', reply('a', 'client'), reply('a', 'lb', { srcPort: 81 })),
    },
    failed: {
      'NAT past the director': run('nat.return', reply('a', 'client', { src })),
      'NAT to another address': run('nat.return', reply('a', 'lb', { src, dst: OTHER })),
      'NAT untranslated': run('nat.reply', reply('lb', 'client', { src })),
      'NAT from the server': run('nat.reply', reply('a', 'client')),
      'NAT without replies': run('nat.reply'),
      'NAT without local replies': localNat(request),
      'DR from the real address': run('dr.bypass', reply('a', 'client', { src })),
      'DR sent to another address': run('dr.bypass', reply('a', 'client', { dst: OTHER })),
      'DR received for another address': run('dr.reply', reply('a', 'client', { dst: OTHER })),
      'DR routed to the director': run('dr.bypass', reply('a', 'c'), reply('c', 'lb')),
      'DR from the director': run('dr.reply', reply('lb', 'client')),
      'a used server is silent': two(forwarded, syn('lb', 'b', { srcPort: 2 }), reply('a', 'client')),
      'no packets': two(),
    },
  });
});

it('replies of DR when the director is the gateway of one server', () => {
  // With a /29, the client is outside the server's subnet.
  const interfaces = getNode(lab, 'a').interfaces.map((i) => ({
    ...i,
    addresses: [{ address: '10.0.0.2', prefix: 29 }],
  }));
  const routed = withNode(lab, 'a', { interfaces, routes: [{ to: '10.0.0.8/29', via: '10.0.0.1' }] });
  const { service } = buildPool('scheduler: rr', 'a: 1, b: 1');
  const other = [syn('lb', 'b', { srcPort: 2 }), reply('b', 'client', { dstPort: 2 })];
  const run = (id: string, ...packets: Packet[]) =>
    createEvaluator(id, service, routed)(forwarded, ...other, ...packets);
  const path = [reply('a', 'lb'), reply('lb', 'client')];
  expectVerdicts({
    passed: {
      return: run('dr.return', ...path),
      bypass: run('dr.bypass', ...path),
      'some are forwarded': run('dr.reply', ...path, syn('lb', 'a', { srcPort: 3 }), reply('a', 'lb', { dstPort: 3 })),
      'none reached the gateway': run('dr.reply', reply('a', 'c')),
    },
    failed: {
      'sent past the gateway': run('dr.return', reply('a', 'client')),
      'received past the gateway': run('dr.reply', reply('a', 'client')),
      'wrong source': run('dr.return', reply('a', 'lb', { src: '10.0.0.2' })),
      'wrong destination': run('dr.return', reply('a', 'lb', { dst: OTHER })),
      dropped: run('dr.reply', reply('a', 'lb')),
      'the other server uses it': run('dr.bypass', reply('b', 'lb', { dstPort: 2 })),
    },
  });
  const withLocal = { ...service, realServers: [...service.realServers, ...local.realServers] };
  const checks = [dr, service, withLocal].flatMap((s) => buildReturnPathChecks(routed, s, () => expect.unreachable()));
  expect(checks.map(describePlannedCheck)).toMatchSnapshot();
});

it('judges each mode of a service by the connections to its own servers', () => {
  const { service } = buildPool('scheduler: rr', 'a: 1, b: 1, c: 1');
  const mixed: VirtualService = {
    ...service,
    realServers: service.realServers.map((r) => (r.node === 'a' ? r : { ...r, mode: 'tun' })),
  };
  const run = (id: string, ...packets: Packet[]) => createEvaluator(id, mixed)(forwarded, ...packets);
  const tunnelled = ['b', 'c'].map((node, i) =>
    syn('lb', node, { srcPort: i, outer: { ...outer, dst: `10.0.0.${3 + i}` } }),
  );
  expectVerdicts({
    passed: { DR: run('dr.source', ...tunnelled), tunnel: run('tun.source', ...tunnelled) },
    failed: { 'not tunnelled': run('tun.source', syn('lb', 'b', { srcPort: 2 })) },
  });
  expect(
    buildModeChecks(lab, mixed, () => expect.unreachable()).map((c) => `${c.expected.split(':')[0]} ${c.id}`),
  ).toMatchSnapshot();
});

it('tun.ttl', () => {
  const run = createEvaluator('tun.ttl', tun);
  const dpvs = createEvaluator('tun.ttl', tun, withNode(lab, 'lb', { driver: 'dpvs' }));
  const mixed = createEvaluator('tun.ttl', { ...tun, realServers: [...tun.realServers, ...local.realServers] });
  const arrival = (ttl: number) => ({ ...forwarded, outer, ttl });
  expectVerdicts({
    passed: {
      'LVS decrements': run(request, arrival(63)),
      'DPVS preserves': dpvs(request, arrival(64)),
      'some served locally': mixed(request, { ...request, srcPort: 2 }, arrival(63)),
    },
    failed: {
      'LVS preserves one': run(request, arrival(63), arrival(64)),
      'DPVS decrements': dpvs(request, arrival(63)),
      'no tunnel': run(request, { ...forwarded, ttl: 63 }),
      'not forwarded': run(request),
      'no original': run({ ...request, outer }, { ...request, dst: outer.dst }, { ...request, dstPort: 81 }, forwarded),
    },
    measured: { 'all served locally': mixed(request) },
  });
});

describe('path MTU discovery', () => {
  const round = {
    payloadBytes: 10,
    downloads: [buildServedBatch('a', { bytes: 10, port: 1 })],
    uploads: [buildServedBatch('a')],
  };
  const upload = [request, reply('a', 'client', { ackSeq: 12 })];
  const tooBig = (from: string, to: string, dst: string, mtu: number, fields: Partial<IcmpPacket> = {}): Packet => ({
    ...syn(from, to),
    kind: 'icmp',
    family: 4,
    type: 3,
    code: 4,
    src: OTHER,
    dst,
    mtu,
    ...fields,
  });
  const tunnelled = (length: number, overhead = 20) => ({
    ...forwarded,
    length: length - overhead,
    outer: { ...outer, length },
  });
  const withClientMtu = (mtu: number) =>
    withNode(lab, 'client', { interfaces: getNode(lab, 'client').interfaces.map((i) => ({ ...i, mtu })) });

  it('tun.mtu', () => {
    const run = (packets: Packet[], variant = lab) =>
      evaluateFirstCheck(variant, planTunnelMtuCheck(variant, tun, 10), [round], [...upload, ...packets]);
    const oversized = [tunnelled(1500), { ...request, syn: false, length: 1481 }];
    expectVerdicts({
      passed: {
        'large replies': run([tunnelled(1500), reply('a', 'client', { length: 1500 }), arpPacket(1)]),
        'small client MTU': run([tunnelled(100)], withClientMtu(1480)),
        'narrow router': run([
          ...oversized,
          tooBig('lb', 'client', CLIENT, 1480),
          tooBig('c', 'lb', outer.src, 1300),
          tooBig('lb', 'client', CLIENT, 1280),
          tunnelled(1300),
        ]),
      },
      failed: {
        'small packets': run([tunnelled(100)], withClientMtu(1481)),
        'largest overhead counts': run([tunnelled(1500), tunnelled(1500, 24)]),
        'reported only to the director': run([...oversized, tooBig('c', 'lb', outer.src, 1500)]),
        'reported only to the VIP': run([...oversized, tooBig('c', 'lb', VIP, 1400)]),
      },
    });
  });

  it('path.mtu', () => {
    const { service } = buildPool('scheduler: rr', 'a: 1, b: 1');
    const run = (packets: Packet[], variant = lab, web = service) =>
      evaluateFirstCheck(variant, planPathMtuCheck(variant, web, 10), [round], [...upload, ...packets]);
    const data = (length: number) => reply('b', 'client', { length, dstPort: 2, payload: Buffer.alloc(1) });
    const quotedPacket = { src: VIP, srcPort: 80, dst: CLIENT, dstPort: 2, length: 1500 };
    const reported = [
      reply('a', 'c', { dst: OTHER, dstPort: 2 }),
      data(1300),
      tooBig('c', 'lb', VIP, 1300, { quotedPacket }),
    ];
    const relay = (from: string, to: string, timeUs = 1000) => tooBig(from, to, VIP, 1300, { timeUs });
    expectVerdicts({
      passed: {
        'within the tolerance': run([data(1401), tooBig('c', 'lb', OTHER, 1300), arpPacket(1)]),
        'SCTP data': run([reply('a', 'client', { length: 1500 }), { ...data(1500), kind: 'sctp', chunk: 'data' }]),
        'interface MTU': run([data(1300)], withClientMtu(1300)),
        'tunnel overhead': run([data(1381), tunnelled(100)]),
        'setup script': run([data(500)], withNode(lab, 'a', { setup: USER_FILE })),
        'manual node': run([data(500)], withNode(lab, 'a', { manual: true })),
        'relayed to the sender': run([...reported, relay('lb', 'b')]),
        'relayed to any NAT server': run([...reported, relay('lb', 'a')], lab, { ...service, mode: 'nat' }),
      },
      failed: {
        'no response data': run([
          { ...data(60), src: OTHER },
          { ...data(60), kind: 'sctp', chunk: 'other' },
        ]),
        'above the interface MTU': run([data(1301)], withClientMtu(1300)),
        'above the reported MTU': run([data(1301), tooBig('c', 'b', '10.0.0.3', 1300)]),
        'below the tunnel MTU': run([data(1380), tunnelled(100)]),
        'relayed to another server': run([...reported, relay('lb', 'a')]),
        'relayed by another node': run([...reported, relay('c', 'b'), syn('lb', 'b')]),
        'second one not relayed': run([...reported, relay('lb', 'b'), relay('c', 'lb', 1001)]),
      },
    });
  });
});

it('TOA counts only in the segments that directly follow the SYN', () => {
  const toa = { address: CLIENT, port: 40_000 };
  const opening = { ...forwarded, src: OTHER, seq: 2 ** 32 - 1 };
  const ack = { ...opening, syn: false, ack: true, seq: 0 };
  const run = (packets: Packet[], fields: Partial<RequestResult> = {}) => {
    const check = buildClientOptionCheck(
      { ...nat, mode: 'fnat' },
      (r) => readTraffic(r, nat, [buildServedBatch('aa a', fields)]),
      'toa',
    );
    return evaluateFirstCheck(lab, { checks: [check] }, [], [opening, ...packets]);
  };
  const carry = (fields: Fields) => run([{ ...ack, toa, ...fields }]);
  expectVerdicts({
    passed: {
      'wrapped sequence number': carry({}),
      'repeated segments': run([{ ...opening, timeUs: 2000 }, ack, { ...ack, toa }, { ...ack, toa }]),
    },
    failed: {
      'no option': run([ack]),
      'later segment': carry({ seq: 1 }),
      'before the SYN': carry({ timeUs: 999 }),
      'SYN flag': carry({ syn: true }),
      'another source': carry({ src: CLIENT }),
      'another destination': carry({ dstPort: 81 }),
      'another hop': carry(getHopMacs(lab, 'lb', 'c')),
      'reused port': run([
        { ...ack, toa },
        { ...opening, seq: 500 },
      ]),
      'two clients': run([
        { ...ack, toa },
        { ...ack, toa: { ...toa, address: '10.0.0.10' } },
      ]),
      'one misread': run([{ ...ack, toa }], { optionClient: `${CLIENT}:40000` }),
    },
  });
});
