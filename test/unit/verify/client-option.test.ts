import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode, getNodeAddresses, getPrimaryClient, requireDefined } from '../../../src/core/model/lookup.ts';
import type { VirtualService } from '../../../src/core/model/service.ts';
import { formatEndpoint } from '../../../src/core/net/cidr.ts';
import type { ClientAddress, Packet } from '../../../src/core/net/packet.ts';
import type { ClientOption } from '../../../src/programs/drivers/driver.ts';
import { drivers } from '../../../src/programs/drivers/index.ts';
import type { RequestResult } from '../../../src/verify/analysis/requests.ts';
import { type Traffic, traceService } from '../../../src/verify/analysis/traffic.ts';
import type { Check } from '../../../src/verify/checks/check.ts';
import { buildModeChecks } from '../../../src/verify/checks/forwarding/mode.ts';
import { buildRecording } from '../../support/recording.ts';

function loadCatalogueLab(name: string): Lab {
  const parsed = readLab(`labs/${name}/lab.yaml`);
  if (!parsed.ok) throw new Error(`labs/${name} is invalid`);
  return parsed.value;
}
const V4 = loadCatalogueLab('fnat-two-arm');
const V6 = loadCatalogueLab('fnat-ipv6');

/** Returns the checks of a lab whose directors pass the client address in the given option. */
function checksWith(lab: Lab, service: VirtualService, option: ClientOption | undefined, traffic?: Traffic) {
  const original = drivers.ipvs.clientOption;
  Object.assign(drivers.ipvs, { clientOption: () => option });
  try {
    return buildModeChecks(lab, service, () => requireDefined(traffic, 'traffic'));
  } finally {
    Object.assign(drivers.ipvs, { clientOption: original });
  }
}

/** The packet options and the response of one connection. */
interface ConnectionSpec {
  /** The client address in the options of the SYN, the handshake ACK, the first data segment and later segments. */
  readonly on?: Partial<Record<'syn' | 'ack' | 'data' | 'later', ClientAddress>>;
  /** The client that its real server reads, if it reads options. */
  readonly readByServer?: string;
  /** Whether the response identifies the client and server. Defaults to true. */
  readonly identifiesEndpoints?: boolean;
  /** Set if only its SYN arrives. A `stale` one belongs to no request of the batch. */
  readonly onlySyn?: 'stale' | 'requested';
}

/** Builds traffic for the given connections, alternating between rs1 and rs2. `client` is the client's address. */
function buildTraffic(
  lab: Lab,
  protocol: 'tcp' | 'udp',
  connections: readonly ConnectionSpec[],
  client: string,
): Traffic {
  const [service] = lab.services as [VirtualService];
  const lb = getNode(lab, 'lb');
  const lip = lb.lips[0]?.address ?? '';
  const packets: Packet[] = [];
  const requests = connections.flatMap((connection, i): RequestResult | [] => {
    const realServer = service.realServers[i % service.realServers.length] as VirtualService['realServers'][number];
    const iface = getNode(lab, realServer.node).interfaces[0];
    const common = {
      segment: iface?.segment ?? '',
      srcMac: lb.interfaces.find((l) => l.segment === iface?.segment)?.mac ?? '',
      dstMac: iface?.mac ?? '',
      src: lip,
      dst: realServer.address,
      srcPort: 1025 + i,
      dstPort: realServer.port,
      ttl: 63,
      length: 40,
    };
    // The last connection starts at the highest sequence number, to test wraparound.
    const initialSeq = i === connections.length - 1 ? 2 ** 32 - 1 : 1000 * i;
    const flags = { rst: false, fin: false, ack: true, syn: false };
    const startUs = 1_000_000 * i;
    const { syn, ack, data, later } = connection.on ?? {};
    const tcp = (offsetUs: number, seq: number, overrides: object, size = 0, toa?: ClientAddress) =>
      packets.push({
        ...common,
        ...flags,
        kind: 'tcp',
        timeUs: startUs + offsetUs,
        seq: seq % 2 ** 32,
        payload: Buffer.alloc(size),
        ...(toa ? { toa } : {}),
        ...overrides,
      } as Packet);
    if (protocol === 'tcp') {
      tcp(1, initialSeq, { syn: true, ack: false }, 0, syn);
      if (connection.onlySyn === 'stale') return [];
      if (!connection.onlySyn) {
        tcp(3, initialSeq + 1, {}, 0, ack);
        tcp(4, initialSeq + 1, {}, 74, data);
        tcp(6, initialSeq + 75, { fin: true }, 0, later);
      }
    } else
      packets.push({
        ...common,
        kind: 'udp',
        timeUs: startUs,
        payload: Buffer.alloc(3),
        ...(data ? { uoa: data } : {}),
      } as Packet);
    const response =
      connection.identifiesEndpoints === false
        ? ['', '', '']
        : [realServer.node, formatEndpoint(lip, 1025 + i), formatEndpoint(realServer.address, realServer.port)];
    return {
      ok: true,
      status: 200,
      port: 40_000 + i,
      source: client,
      ms: 1,
      bytes: 80,
      unsent: 0,
      server: response[0] ?? '',
      peerEndpoint: response[1] ?? '',
      serverEndpoint: response[2] ?? '',
      optionClient: connection.readByServer ?? '',
    };
  });
  return {
    requests,
    batches: [
      {
        service: service.name,
        description: 'directly',
        client: getPrimaryClient(lab, service).name,
        count: requests.length,
        timeoutMs: 2000,
        startUs: 0,
        endUs: 1_000_000 * requests.length,
        directors: [lb.name],
        requests,
      },
    ],
    packets,
    ...traceService(buildRecording(lab), { ...service, protocol }, packets),
    directors: [lb],
    client: getPrimaryClient(lab, service),
    servers: service.realServers,
    sources: [client],
  };
}

const CLIENT = getNodeAddresses(getPrimaryClient(V4, requireDefined(V4.services[0], 'service')))[0] ?? '';
const CLIENT6 = getNodeAddresses(getPrimaryClient(V6, requireDefined(V6.services[0], 'service')))[0] ?? '';
const clientEndpoint = (i: number, address = CLIENT): ClientAddress => ({ address, port: 40_000 + i });

/** Builds four similar connections. */
const fourConnections = (makeConnection: (i: number) => ConnectionSpec) => [0, 1, 2, 3].map(makeConnection);
/** Builds four connections and replaces the one at `index`. */
const fourConnectionsExcept = (index: number, other: ConnectionSpec, makeConnection: (i: number) => ConnectionSpec) =>
  fourConnections((i) => (i === index ? other : makeConnection(i)));
const onAck = (i: number): ConnectionSpec => ({ on: { ack: clientEndpoint(i) } });
const onBoth = (i: number): ConnectionSpec => ({ on: { ack: clientEndpoint(i), data: clientEndpoint(i) } });

function evaluateOption(
  connections: readonly ConnectionSpec[],
  { lab = V4, client = CLIENT, protocol = 'tcp' as 'tcp' | 'udp' } = {},
) {
  const service: VirtualService = { ...(lab.services[0] as VirtualService), protocol };
  const option = protocol === 'tcp' ? 'toa' : 'uoa';
  const checks = checksWith(lab, service, option, buildTraffic(lab, protocol, connections, client));
  const check = checks.find((c) => c.id.endsWith(`.${option}`)) as Check;
  const { verdict, actual } = check.evaluate(buildRecording(lab));
  return { id: check.id, expected: check.expected, verdict, actual };
}

describe('client address option', () => {
  const ids = (option: ClientOption | undefined, lab = V4) =>
    checksWith(lab, lab.services[0] as VirtualService, option).map((c) => c.id);

  it("is checked only if every director's driver inserts it", () => {
    expect(ids(undefined)).not.toContain('fnat.toa');
    expect(ids('toa').filter((id) => !ids(undefined).includes(id))).toEqual(['fnat.toa']);
    expect(ids('uoa').filter((id) => !ids(undefined).includes(id))).toEqual(['fnat.uoa']);
    expect(ids('toa', { ...V4, nodes: V4.nodes.filter((n) => n.kind !== 'director') })).not.toContain('fnat.toa');
  });
  it.each([
    ['stale', 'passed'],
    ['requested', 'failed'],
  ] as const)('with a %s SYN whose handshake is not completed, has %s', (onlySyn, verdict) =>
    expect(evaluateOption(fourConnectionsExcept(1, { onlySyn }, onAck)).verdict).toBe(verdict),
  );
  it('is not inserted by kernel LVS', () => {
    for (const service of [...V4.services, ...V6.services])
      expect(drivers.ipvs.clientOption(service, getNode(V4, 'lb'))).toBeUndefined();
  });
});

describe('TOA', () => {
  it.each([
    ['on the handshake ACK', fourConnections(onAck)],
    ['on the first data segment', fourConnections((i) => ({ on: { data: clientEndpoint(i) } }))],
    ['on both', fourConnections(onBoth)],
    ['and no response identifies the client', fourConnections((i) => ({ ...onBoth(i), identifiesEndpoints: false }))],
  ])('passes if every connection carries it %s', (_where, connections) =>
    expect(evaluateOption(connections)).toMatchObject({
      id: 'fnat.toa',
      verdict: 'passed',
      actual: '4 of 4 identify the correct client',
    }),
  );
  it('passes if every connection carries it and the real servers read it', () =>
    expect(
      evaluateOption(fourConnections((i) => ({ ...onBoth(i), readByServer: formatEndpoint(CLIENT, 40_000 + i) }))),
    ).toMatchObject({
      verdict: 'passed',
      actual: '4 of 4 identify the correct client; decoded correctly by the real server in 4 of 4 responses',
    }));
  it('describes its expectation', () =>
    expect(evaluateOption(fourConnections(onAck)).expected).toBe(
      "every connection to a real server carries the client's address and port as a TOA option in the handshake ACK or the first data segment",
    ));

  const missingMessage = '3 of 4 identify the correct client; option missing: 192.168.100.200:1026 at rs2';
  const wrongClientMessage = (named: string) =>
    `3 of 4 identify the correct client; wrong client: 192.168.100.200:1026 at rs2 (${named})`;
  it.each<[string, readonly ConnectionSpec[], string]>([
    ['is missing from one connection', fourConnectionsExcept(1, {}, onBoth), missingMessage],
    [
      'is only on the SYN of one connection',
      fourConnectionsExcept(1, { on: { syn: clientEndpoint(1) } }, onBoth),
      missingMessage,
    ],
    [
      'arrives late on one connection',
      fourConnectionsExcept(1, { on: { later: clientEndpoint(1) } }, onBoth),
      missingMessage,
    ],
    [
      'contains the LIP',
      fourConnectionsExcept(1, { on: { ack: { address: '192.168.100.200', port: 1026 } } }, onBoth),
      wrongClientMessage('192.168.100.200:1026'),
    ],
    [
      'contains the wrong port',
      fourConnectionsExcept(1, { on: { ack: { address: CLIENT, port: 1026 } } }, onBoth),
      wrongClientMessage('10.0.0.48:1026'),
    ],
    [
      'differs between the ACK and the data',
      fourConnectionsExcept(1, { on: { ack: clientEndpoint(1), data: clientEndpoint(9) } }, onBoth),
      wrongClientMessage('10.0.0.48:40001, 10.0.0.48:40009'),
    ],
    [
      'is not read by the real server on one connection',
      fourConnectionsExcept(1, { ...onBoth(1), readByServer: 'none' }, (i) => ({
        ...onBoth(i),
        readByServer: formatEndpoint(CLIENT, 40_000 + i),
      })),
      '4 of 4 identify the correct client; decoded correctly by the real server in 3 of 4 responses; misread: 10.0.0.48:40001 by rs2 (none)',
    ],
  ])('fails if it %s', (_what, connections, actual) => {
    const result = evaluateOption(connections);
    expect(result.verdict).toBe('failed');
    expect(result.actual).toContain(actual);
  });
  it('fails if it is swapped between two connections', () => {
    const swapped = fourConnections((i) => ({ on: { ack: clientEndpoint(i < 2 ? 1 - i : i) } }));
    expect(evaluateOption(swapped)).toMatchObject({
      verdict: 'failed',
      actual: expect.stringContaining('2 of 4 identify the correct client'),
    });
  });
  it('fails if all connections carry the same value, even when no response identifies the client', () =>
    expect(
      evaluateOption(fourConnections(() => ({ on: { ack: clientEndpoint(0) }, identifiesEndpoints: false }))),
    ).toMatchObject({
      verdict: 'failed',
      actual: expect.stringContaining(
        '0 of 4 identify the correct client; wrong client: 192.168.100.200:1025 at rs1 (10.0.0.48:40000)',
      ),
    }));
  it('fails if no connection carries it, or if nothing arrived', () => {
    expect(evaluateOption(fourConnections(() => ({})))).toMatchObject({
      verdict: 'failed',
      actual: `0 of 4 identify the correct client; option missing: ${[1025, 1026, 1027, 1028].map((p, i) => `192.168.100.200:${p} at rs${1 + (i % 2)}`).join(', ')}`,
    });
    expect(evaluateOption([])).toMatchObject({ verdict: 'failed', actual: '0 of 0 identify the correct client' });
  });
});

describe('TOA over IPv6', () => {
  const ipv6 = { lab: V6, client: CLIENT6 };
  const makeConnection = (i: number): ConnectionSpec => ({
    on: { ack: clientEndpoint(i, CLIENT6), data: clientEndpoint(i, CLIENT6) },
  });
  it('passes if every connection carries it', () =>
    expect(evaluateOption(fourConnections(makeConnection), ipv6)).toMatchObject({
      id: 'fnat.toa',
      verdict: 'passed',
      actual: '4 of 4 identify the correct client',
    }));
  it('fails if it is missing or wrong on one connection', () => {
    expect(evaluateOption(fourConnectionsExcept(3, {}, makeConnection), ipv6)).toMatchObject({
      verdict: 'failed',
      actual: '3 of 4 identify the correct client; option missing: [2407::201]:1028 at rs2',
    });
    const other = { on: { ack: { address: '2408::2', port: 40_003 } } };
    expect(evaluateOption(fourConnectionsExcept(3, other, makeConnection), ipv6)).toMatchObject({
      verdict: 'failed',
      actual: '3 of 4 identify the correct client; wrong client: [2407::201]:1028 at rs2 ([2408::2]:40003)',
    });
  });
  it('passes for an IPv6 client with IPv4 servers', () =>
    expect(evaluateOption(fourConnections(makeConnection), { client: CLIENT6 })).toMatchObject({
      verdict: 'passed',
      actual: '4 of 4 identify the correct client',
    }));
});

describe('UOA', () => {
  const makeConnection = (i: number): ConnectionSpec => ({
    on: { data: clientEndpoint(i) },
    readByServer: formatEndpoint(CLIENT, 40_000 + i),
  });
  const udp = { protocol: 'udp' as const };
  it('passes if every datagram carries it', () =>
    expect(evaluateOption(fourConnections(makeConnection), udp)).toMatchObject({
      id: 'fnat.uoa',
      verdict: 'passed',
      actual: '4 of 4 identify the correct client; decoded correctly by the real server in 4 of 4 responses',
      expected:
        "every UDP flow to a real server carries the client's address and port as a UOA option in the first datagram",
    }));
  it('fails if it is missing or wrong on one datagram', () => {
    expect(evaluateOption(fourConnectionsExcept(0, { readByServer: 'none' }, makeConnection), udp)).toMatchObject({
      verdict: 'failed',
      actual:
        '3 of 4 identify the correct client; option missing: 192.168.100.200:1025 at rs1; decoded correctly by the real server in 3 of 4 responses; misread: 10.0.0.48:40000 by rs1 (none)',
    });
    expect(
      evaluateOption(fourConnectionsExcept(0, { on: { data: clientEndpoint(9) } }, makeConnection), udp),
    ).toMatchObject({
      verdict: 'failed',
      actual: expect.stringContaining('wrong client: 192.168.100.200:1025 at rs1 (10.0.0.48:40009)'),
    });
  });
});
