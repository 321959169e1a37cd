import { describe, expect, it } from 'vitest';
import { getNode } from '../../../src/core/model/lookup.ts';
import type { BlackBoxService, VirtualService } from '../../../src/core/model/service.ts';
import type { Packet, TcpPacket } from '../../../src/core/net/packet.ts';
import {
  findClientReplies,
  findServerArrivals,
  getSourceEndpoint,
  readRequests,
  traceService,
} from '../../../src/verify/analysis/traffic.ts';
import { withNode } from '../../support/check-cases.ts';
import { buildRecording, tcpPacket, udpPacket } from '../../support/recording.ts';
import { buildPool, buildServedBatch, getHopMacs } from '../../support/scheduling.ts';

const { lab, service: web } = buildPool('scheduler: rr', 'a: 1, b: 1');
const [CLIENT, DIRECTOR, SERVER] = ['10.0.0.9', '10.0.0.1', '10.0.0.2'];
const outer = { kind: 'ipip', src: DIRECTOR, dst: SERVER, ttl: 64, length: 80 } as const;

const syn = (from: string, to: string, fields: Partial<TcpPacket> = {}) =>
  tcpPacket(1, { ...getHopMacs(lab, from, to), ...fields });
const reply = (from: string, to: string, fields: Partial<TcpPacket> = {}) =>
  syn(from, to, { src: web.vip, srcPort: 80, dst: CLIENT, dstPort: 40_000, ack: true, ...fields });

describe('completing requests from the capture', () => {
  const syslog: VirtualService = { ...web, protocol: 'udp', app: 'syslog' };
  const datagram = (from: string, to: string, text: string): Packet => ({
    ...syn(from, to, { payload: Buffer.from(text) }),
    kind: 'udp',
  });
  const receipt = (text: string): Packet => ({ ...syn('a', 'lb', { payload: Buffer.from(text) }), kind: 'receipt' });
  const sent = [datagram('client', 'lb', '1'), datagram('lb', 'a', '1'), datagram('client', 'lb', '2')];
  const read = (service: VirtualService, packets: Packet[], batch = buildServedBatch('cc')) =>
    readRequests(buildRecording(lab, { packets }), service, batch);

  it.each([
    ['both are confirmed', syslog, [...sent, datagram('lb', 'b', '2'), receipt('1'), receipt('2')], ['a', 'b']],
    ['one is not confirmed', syslog, [...sent, datagram('lb', 'b', '2'), receipt('2')], ['lost', 'b']],
    ['one is not forwarded', syslog, [...sent, receipt('1'), receipt('2')], ['a', 'lost']],
    ['none is captured', syslog, [receipt('1')], ['lost', 'lost']],
    ['custom containers send no receipts', { ...syslog, hasCustomServers: true as const }, sent, ['a', 'lost']],
  ])('follows one-way datagrams if %s', (_, service, packets, servers) =>
    expect(read(service, packets).map((r) => (r.status === 200 ? r.server : 'lost'))).toEqual(servers),
  );

  it('tells queries with the same payload apart', () => {
    const query = (from: string, to: string, srcPort: number) => ({ ...datagram(from, to, 'query'), srcPort });
    const packets = [query('client', 'lb', 1), query('lb', 'a', 1), query('client', 'lb', 2), query('lb', 'b', 2)];
    const batch = buildServedBatch('cc');
    const requests = batch.requests.map((request, i) => ({ ...request, port: i + 1 }));
    const dns: VirtualService = { ...web, protocol: 'udp', app: 'dns', hasCustomServers: true };
    expect(read(dns, packets, { ...batch, requests }).map((r) => r.server)).toEqual(['a', 'b']);
  });

  it('names the server only if responses do not', () => {
    const packets = [
      syn('client', 'lb', { srcPort: 1, seq: 5 }),
      syn('client', 'lb', { syn: false, seq: 6 }),
      syn('client', 'lb'),
      syn('lb', 'a'),
    ];
    expect(
      [web, { ...web, app: 'banner' as const }].map((s) =>
        read(s, packets)
          .map((r) => r.server)
          .join(),
      ),
    ).toEqual(['c,c', 'a,c']);
  });

  it.each([
    ['', [CLIENT, '']],
    ['10.0.0.10', ['10.0.0.10', '10.0.0.10']],
  ])('completes the source %j to %j', (source, sources) =>
    expect(read(web, [syn('client', 'lb')], buildServedBatch('--', { source })).map((r) => r.source)).toEqual(sources),
  );
});

it.each([
  ['a forwarded SYN', syn('lb', 'a'), true],
  ['a health check', syn('lb', 'a', { src: DIRECTOR }), false],
  ["a director's own tunnelled request", syn('lb', 'a', { src: DIRECTOR, outer }), true],
  ['another protocol', { ...syn('lb', 'a'), kind: 'udp' as const }, false],
  ["a client's request to a director", syn('client', 'b'), false],
  ["a director's frame to itself", syn('b', 'b'), false],
  ['a routed and tunnelled request to a director', syn('c', 'b', { outer }), true],
  ['a routed and translated request to a director', syn('c', 'b', { dst: '10.0.0.3' }), true],
])('decides whether %s arrives at a real server', (_, packet, expected) =>
  expect(findServerArrivals(buildRecording(withNode(lab, 'b', { kind: 'director' })), web, [packet]).length > 0).toBe(
    expected,
  ),
);

it.each([
  ['a direct reply', reply('a', 'client'), true, true],
  ['a relayed reply', reply('lb', 'client'), false, true],
  ['a reply to the gateway', reply('a', 'lb'), true, false],
  ['a reply to a health check', reply('a', 'lb', { dst: DIRECTOR }), false, false],
  ['a reply on another segment', reply('a', 'client', { segment: 'far' }), false, false],
  ['another protocol', { ...reply('a', 'client'), kind: 'udp' as const }, false, false],
])('decides whether %s leaves a server and reaches the client', (_, packet, leaves, reaches) => {
  const { hops, departures } = traceService(buildRecording(lab), web, [packet]);
  const found = [departures, findClientReplies(web, getNode(lab, 'client'), hops)];
  expect(found.map((packets) => packets.length > 0)).toEqual([leaves, reaches]);
});

it.each([
  [{}, {}, [`${DIRECTOR}:61000`]],
  [{ dst: SERVER }, {}, []],
  [{ dstPort: 81 }, {}, []],
  [{ src: DIRECTOR }, {}, []],
  [{ syn: false }, {}, []],
  [{}, { src: CLIENT }, []],
  [{}, { dst: web.vip }, []],
  [{}, { seq: 2 }, []],
])('given a request with %j, a forwarded one with %j masquerades it as %j', (original, forwarded, endpoints) => {
  const packets = [
    syn('client', 'lb', original),
    syn('lb', 'a', { src: DIRECTOR, srcPort: 61_000, dst: SERVER, ...forwarded }),
  ];
  const findSources = (service: VirtualService) =>
    findServerArrivals(buildRecording(lab), service, packets)
      .filter(({ src }) => src === DIRECTOR)
      .map(getSourceEndpoint);
  expect(findSources({ ...web, masquerades: true })).toEqual(endpoints);
  expect(findSources(web)).toEqual([]);
});

it('follows one-way datagrams through a proxy by their text', () => {
  const relay: BlackBoxService = {
    name: 'log',
    vip: DIRECTOR,
    port: 514,
    protocol: 'udp',
    app: 'syslog',
    servers: ['a'],
  };
  const datagram = (dst: string, text: string) => udpPacket(1, { dst, payload: Buffer.from(text) });
  const packets = [datagram(DIRECTOR, 'first'), datagram(SERVER, 'first\n'), datagram(DIRECTOR, 'second')];
  const requests = ['first', 'second'].flatMap((message) => buildServedBatch('c', { message }).requests);
  const batch = { client: 'client', startUs: 0, requests };
  expect(readRequests(buildRecording(lab, { packets }), relay, batch)).toMatchObject([
    { ok: true, server: 'a' },
    { ok: false, status: 0 },
  ]);
});
