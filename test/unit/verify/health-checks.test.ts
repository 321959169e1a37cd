import { describe, expect, it } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getService, requireDefined } from '../../../src/core/model/lookup.ts';
import type { HealthCheck, HealthProbe, VirtualService } from '../../../src/core/model/service.ts';
import type { Packet, TcpPacket } from '../../../src/core/net/packet.ts';
import { buildHealthTrafficChecks, parseDnsQuestion, planHealthResults } from '../../../src/verify/checks/health.ts';
import { evaluateCheck } from '../../../src/verify/checks/verdict.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import {
  describePlannedCheck,
  evaluateFirstCheck,
  expectVerdicts,
  getPlannedCheck,
  USER_FILE,
  withNode,
} from '../../support/check-cases.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import {
  actionEntry,
  arpPacket,
  buildRecording,
  tableEntry,
  tcpPacket,
  udpPacket,
  vrrpPacket,
} from '../../support/recording.ts';
import { getHopMacs } from '../../support/scheduling.ts';
import { checkerStatus, serverRow, vrrpLab, webTable } from '../../support/state-fixtures.ts';

const pair = vrrpLab({
  step: '{ fault: { inject: stop:rs/nginx, service: web } }',
  service: 'mode: dr, health: { tcp: 1s, interval: 1s, retry: 1, retry_delay: 1s }',
});
const single = withNode(pair, 'lb2', { kind: 'host' });
const web = getService(pair, 'web');
const [DIRECTOR, SERVER, OTHER] = ['10.0.0.1', '10.0.0.3', '10.0.0.77'];

const withHealth = (fields: Partial<HealthCheck>): VirtualService => ({
  ...web,
  health: { ...requireDefined(web.health, 'health'), ...fields },
});
const withService = (lab: Lab, ...services: VirtualService[]): Lab => ({ ...lab, services });
const withServer = (fields: object, service = web) => ({
  ...service,
  realServers: service.realServers.map((r) => ({ ...r, ...fields })),
});
const table = (node: string, weight?: number, timeMs = 0) =>
  tableEntry(node, webTable(weight === undefined ? [] : [serverRow(3, { weight })]), timeMs);

describe('health.check', () => {
  const sent = (fields: Partial<TcpPacket> = {}) =>
    tcpPacket(10, { ...getHopMacs(pair, 'lb1', 'rs'), src: DIRECTOR, dst: SERVER, ...fields });
  const reply = (fields: Partial<TcpPacket> = {}) =>
    sent({
      ...getHopMacs(pair, 'rs', 'lb1'),
      src: SERVER,
      srcPort: 80,
      dst: DIRECTOR,
      dstPort: 40_000,
      ack: true,
      ...fields,
    });
  const run = (service: VirtualService, packets: Packet[], lab = withService(single, service), nowMs = 1000) =>
    evaluateCheck(
      requireDefined(buildHealthTrafficChecks(lab, service)[0], 'check'),
      buildRecording(lab, { packets, nowMs }),
    );

  it('needs a response to a connection from the director', () => {
    const connect = (...packets: Packet[]) => run(web, packets);
    const other = { ...withServer({ port: 81 }), name: 'other' };
    const shared = (...packets: Packet[]) => run(web, packets, withService(single, web, other));
    expectVerdicts({
      passed: {
        'one of two attempts': connect(sent({ srcPort: 1 }), sent(), reply(), arpPacket(10)),
        'another service is checked too': shared(sent(), reply(), sent({ dstPort: 81 }), sent({ dstPort: 82 })),
      },
      failed: {
        reset: connect(sent(), reply({ rst: true })),
        'earlier reply': connect(sent(), reply({ timeUs: 9999 })),
        'other addresses': connect(sent(), reply({ src: OTHER }), reply({ dst: OTHER })),
        'other ports': connect(sent(), reply({ srcPort: 81 }), reply({ dstPort: 1 })),
        'other protocols': connect(sent(), { ...reply(), kind: 'udp' }, arpPacket(11)),
        'another server': connect(sent({ dst: OTHER }), reply({ src: OTHER })),
        'from the VIP': connect(sent({ src: web.vip }), reply({ dst: web.vip })),
        'no SYN': connect(sent({ syn: false }), sent({ ack: true }), reply()),
        'wrong port': connect(
          sent({ dstPort: 81 }),
          sent({ dstPort: 82, syn: false }),
          sent({ dstPort: 83, ack: true }),
          { ...sent({ dstPort: 84, syn: false }), kind: 'udp' },
        ),
        "another service's port": shared(sent({ dstPort: 81 })),
      },
    });
  });

  it.each([
    ['nat', 'fd00:1::100/64', 'passed'],
    ['nat', 'fd00:1::100/128', 'failed'],
    ['nat', 'fd00:2::100/64', 'failed'],
    ['dr', 'fd00:1::100/64', 'failed'],
  ])('in %s mode, judges a UDP check from the VRRP address %s as %s', (mode, cidr, verdict) => {
    const [vip = ''] = cidr.split('/');
    const lab = labFromYaml(`lab: x
segments: { lan: 'fd00:1::/64', wan: 'fd00:2::/64' }
nodes:
  c: { kind: client, lan: 'fd00:1::9', wan: 'fd00:2::9' }
  lb1: { kind: director, lan: 'fd00:1::1', wan: 'fd00:2::1' }
  rs: { kind: realserver, lan: 'fd00:1::3' }
services:
  web: { vip: '${vip}', port: 80, protocol: udp, mode: ${mode}, reals: { rs: 1 }, health: { udp: 1s, interval: 1s } }
vrrp:
  VI: { on: ${vip.startsWith('fd00:1') ? 'lan' : 'wan'}, id: 1, advert: 1s, priorities: { lb1: 100 }, addresses: [web, '${cidr}'] }
`);
    const probe = udpPacket(10, { ...getHopMacs(lab, 'lb1', 'rs'), src: vip, dst: 'fd00:1::3', dstPort: 80 });
    expect(run(getService(lab, 'web'), [probe], lab).verdict).toBe(verdict);
  });

  it('finds a page whose secret is masked in a saved report', () => {
    const service = withHealth({ probe: { kind: 'http', pages: [{ path: '/?token=********' }] } });
    const request = sent({ syn: false, payload: Buffer.from('GET /?token=*********** HTTP/1.1\r\n') });
    expect(run(service, [sent(), request, reply()]).verdict).toBe('passed');
  });

  it('needs every page of an HTTP check', () => {
    const service = withHealth({ probe: { kind: 'http', pages: [{ path: '/', host: 'a' }, { path: '/b' }] } });
    const get = (text: string, fields: Partial<TcpPacket> = {}) =>
      sent({ syn: false, payload: Buffer.from(`${text}\r\n`), ...fields });
    const first = [sent(), get('GET / HTTP/1.0\r\nHost:a:80'), reply()];
    expectVerdicts({
      passed: { both: run(service, [...first, get('GET /b HTTP/1.1')]) },
      failed: {
        'one page': run(service, first),
        'one response': run(service, [...first, get('GET /b HTTP/1.1', { srcPort: 1 })]),
        'wrong port': run(service, [...first, get('GET /b HTTP/1.1', { dstPort: 81 }), reply({ srcPort: 81 })]),
        'not a request': run(service, [...first, get(' GET /b HTTP/1.1'), { ...get('GET /b HTTP/1.1'), kind: 'udp' }]),
      },
    });
  });

  it('needs a response to a ping, but not to a datagram', () => {
    const [ping, udp] = [withHealth({ probe: { kind: 'ping' } }), withHealth({ probe: { kind: 'udp' } })];
    const icmp = (packet: TcpPacket, type: number): Packet => {
      const { srcPort: _, dstPort: __, ...ip } = packet;
      return { ...ip, kind: 'icmp', family: 4, type, code: 0 };
    };
    expectVerdicts({
      passed: {
        ping: run(ping, [icmp(sent(), 8), icmp(reply(), 0)]),
        datagram: run(udp, [{ ...sent(), kind: 'udp' }]),
      },
      failed: {
        'no echo': run(ping, [icmp(sent(), 8), icmp(sent(), 3)]),
        'ICMP error': run(ping, [icmp(sent(), 8), icmp(reply(), 3)]),
        'no ping': run(ping, [vrrpPacket(1, { ...getHopMacs(pair, 'lb1', 'rs'), src: DIRECTOR, dst: SERVER })]),
        'wrong port': run(udp, [{ ...sent({ dstPort: 81 }), kind: 'udp' }]),
      },
    });
  });

  it('needs a suspended backup to be silent for an interval', () => {
    const service: VirtualService = { ...web, suspends: 'checks' };
    const advert = vrrpPacket(1, { ...getHopMacs(pair, 'lb1', 'c'), src: DIRECTOR });
    const backup = sent({ ...getHopMacs(pair, 'lb2', 'rs'), src: '10.0.0.2' });
    const at = (nowMs: number, ...packets: Packet[]) => run(service, [sent(), reply(), ...packets], pair, nowMs);
    expectVerdicts({
      passed: { silent: at(1000, advert), 'silent again': at(1010, advert, backup) },
      failed: { 'too soon': at(999, advert), 'still checking': at(1009, advert, backup), 'no master': at(1000) },
    });
  });

  it('is planned for checks that appear in the capture', () => {
    const probes: HealthProbe[] = [
      { kind: 'udp' },
      { kind: 'ping' },
      { kind: 'http', pages: [{ path: '/', host: 'a' }] },
    ];
    const visible: VirtualService[] = [...probes.map((probe) => withHealth({ probe })), { ...web, suspends: 'checks' }];
    expect(visible.flatMap((s) => buildHealthTrafficChecks(pair, s)).map(describePlannedCheck)).toMatchSnapshot();
    const hidden = [withHealth({ probe: { kind: 'custom', pages: 0 } }), withServer({ node: 'lb1' })];
    expect(hidden.flatMap((service) => buildHealthTrafficChecks(single, service))).toEqual([]);
  });

  it.each([
    ['a query', '0000', '016100 0001', 'a A'],
    ['an unknown type', '0000', '016100 0fff', 'a type 4095'],
    ['a response', '8000', '016100 0001', undefined],
    ['a truncated type', '0000', '016100 00', undefined],
    ['a compressed name', '0000', 'c00c 0001', undefined],
    ['an oversized label', '0000', `40${'61'.repeat(64)}00 0001`, undefined],
  ])('reads the DNS question of %s', (_, flags, question, expected) => {
    const payload = Buffer.from(`0001${flags}0001000000000000${question}`.replace(' ', ''), 'hex');
    expect(parseDnsQuestion(udpPacket(1, { payload }))).toBe(expected);
    expect(parseDnsQuestion(tcpPacket(1, { payload }))).toBeUndefined();
  });
});

it('health.result considers every director', () => {
  const passing = { uptimeMs: 9000, checkers: [checkerStatus(3, 'passing')] };
  const run = (second: object, { service = web, lab = pair, weight = 1 } = {}, first: object = passing) =>
    evaluateFirstCheck(
      lab,
      planHealthResults(lab, service)[0],
      [
        [
          { director: 'lb1', ...first },
          { director: 'lb2', ...second },
        ],
      ],
      [],
      [table('lb1', 1), table('lb2', weight)],
    );
  const unchecked = { uptimeMs: 9000, checkers: [] };
  expectVerdicts({
    passed: {
      'manual director': run({}, { lab: withNode(pair, 'lb2', { manual: true }) }),
      'custom check': run(unchecked, { service: withHealth({ probe: { kind: 'custom', pages: 0 } }) }),
      'local server': run(unchecked, { service: withServer({ node: 'lb2' }) }),
      'no dump': run({ uptimeMs: 9000 }),
      'declared weight 0': run({ uptimeMs: 9000 }, { service: withServer({ weight: 0 }), weight: 0 }),
    },
    failed: {
      inhibited: run({ uptimeMs: 9000 }, { weight: 0 }),
      'neither checks': run(unchecked, {}, {}),
      down: run({ checkers: [checkerStatus(3, 'down'), { ...checkerStatus(4, 'down'), timeoutMs: 3000 }] }),
    },
  });
  const { health: _, ...plain } = web;
  expect(planHealthResults(pair, plain)).toEqual([]);
  expect(planHealthResults(withNode(pair, 'lb2', { keepalived: USER_FILE }), plain)).toHaveLength(1);
});

it('health.removed reports the worst director', () => {
  const stop = actionEntry('inject stop:rs/nginx', { startUs: 1e6, endUs: 1e6 }, 1000);
  const run = (service: VirtualService, ...tables: RecordingEntry[]) => {
    const lab = withService(pair, service);
    return evaluateCheck(getPlannedCheck(lab, 'health.removed'), buildRecording(lab, { entries: [stop, ...tables] }));
  };
  const removed = (node: string, afterMs: number) => [table(node, 1), table(node, undefined, 1000 + afterMs)];
  const drained = withServer({ weight: 0 }, withHealth({ inhibit: true }));
  expectVerdicts({
    passed: {
      'second is slower': run(web, ...removed('lb1', 1000), ...removed('lb2', 1500)),
      'first is slower': run(web, ...removed('lb1', 1500), ...removed('lb2', 1000)),
      'custom check': run(
        withHealth({ probe: { kind: 'custom', pages: 0 } }),
        ...removed('lb1', 1),
        ...removed('lb2', 1),
      ),
    },
    failed: {
      'one is early': run(web, ...removed('lb1', 1500), ...removed('lb2', 500)),
      'one keeps it': run(web, ...removed('lb1', 1500), table('lb2', 1), table('lb1', undefined, 9000)),
      'one never had it': run(web, ...removed('lb1', 1500), table('lb2')),
    },
    measured: { 'no master': run({ ...web, suspends: 'checks' }) },
  });
  expect(() => run(drained)).toThrow('no health.removed');
  expect(
    ['health.removed', 'health.restored'].map((id) => describePlannedCheck(getPlannedCheck(pair, id))),
  ).toMatchSnapshot();
});
