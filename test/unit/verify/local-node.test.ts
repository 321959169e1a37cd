import { describe, expect, it } from 'vitest';
import { buildNodeConfig } from '../../../src/cluster/provision/build-node-config.ts';
import { readLab } from '../../../src/config/read.ts';
import { getNode, getNodeMacs, getPrimaryClient, getService, requireDefined } from '../../../src/core/model/lookup.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { buildBackupOnlyScript } from '../../../src/programs/ipvs/dialect.ts';
import { type ServiceHop, type Traffic, traceService, wasServerReached } from '../../../src/verify/analysis/traffic.ts';
import {
  buildLocalNodeChecks,
  buildModeChecks,
  buildReturnPathChecks,
  isFromAny,
} from '../../../src/verify/checks/forwarding/mode.ts';
import { buildHealthTrafficChecks } from '../../../src/verify/checks/health.ts';
import { getOutageBudget } from '../../../src/verify/prediction/allowances.ts';
import { collectLabErrors } from '../../support/lab-fixtures.ts';
import { getPhases } from '../../support/phases.ts';
import { buildRecording } from '../../support/recording.ts';

const result = readLab('labs/dr-localnode/lab.yaml');
if (!result.ok) throw new Error('the lab file is invalid');
const lab = result.value;
const web = getService(lab, 'web');
const client = getPrimaryClient(lab, getService(lab, 'web'));
const lb1 = getNode(lab, 'lb1');
const lb2 = getNode(lab, 'lb2');
const CLIENT_ADDRESS = '10.20.0.48';

/** Builds the SYN, or with `isReply` the SYN-ACK, of the connection from a client port. */
function packet(from: typeof lb1, to: typeof lb1, port: number, isReply = false): Packet {
  const frameFields = { srcMac: getNodeMacs(from)[0], dstMac: getNodeMacs(to)[0], segment: 'lan', timeUs: port };
  const requestFields = { src: CLIENT_ADDRESS, srcPort: port, dst: web.vip, dstPort: 80 };
  const replyFields = { src: web.vip, srcPort: 80, dst: CLIENT_ADDRESS, dstPort: port };
  return {
    kind: 'tcp',
    family: 4,
    syn: true,
    ack: isReply,
    seq: port,
    ...frameFields,
    ...(isReply ? replyFields : requestFields),
  } as never;
}

function buildTraffic(
  packets: readonly Packet[],
  served: readonly (readonly [port: number, by: string])[] = [],
  service = web,
): Traffic {
  const requests = served.map(([port, server]) => ({ ok: true, status: 200, port, source: CLIENT_ADDRESS, server }));
  const trace = traceService(recording, service, packets, ['lb1']);
  const rest = { batches: [{ description: '', requests }], client, sources: [CLIENT_ADDRESS] };
  return { packets, requests, directors: [lb1], servers: web.realServers, ...rest, ...trace } as never;
}

/** Connection 1 stays on lb1; connection 2 goes to lb2. */
const validPackets = [
  packet(client, lb1, 1),
  packet(lb1, client, 1, true),
  packet(client, lb1, 2),
  packet(lb1, lb2, 2),
  packet(lb2, client, 2, true),
];
/** lb2 sends connection 3 back. */
const pingPong = [packet(client, lb1, 3), packet(lb1, lb2, 3), packet(lb2, lb1, 3), packet(lb1, lb2, 3)];

const recording = buildRecording(lab);
const toPortAndServer = ({ origin, server }: ServiceHop) => [origin.srcPort, server];

describe('a director that is also a real server', () => {
  it('serves the connections that it does not forward', () => {
    const traffic = buildTraffic(validPackets);
    expect(traffic.local.map(toPortAndServer)).toEqual([[1, 'lb1']]);
    expect(traffic.departures.map(toPortAndServer)).toEqual([
      [1, 'lb1'],
      [2, 'lb2'],
    ]);
  });
  it('does not count as reached by connections that it forwards', () => {
    const traffic = buildTraffic([packet(client, lb1, 2), packet(lb1, lb2, 2), packet(lb2, client, 2, true)]);
    expect(web.realServers.map((r) => wasServerReached(traffic, r))).toEqual([false, true]);
  });
  it('sends only the replies to its own connections', () => {
    const relayed = packet(lb1, client, 2, true);
    expect(buildTraffic([...validPackets, relayed]).departures.map(({ frame }) => frame)).not.toContain(relayed);
  });

  it.each([{ dst: '10.20.0.11' }, { outer: {} }])('does not serve a packet with %j', (fields) =>
    expect(buildTraffic([{ ...packet(client, lb1, 1), ...fields } as Packet]).local).toEqual([]),
  );

  it('is the only server that a local connection reaches', () =>
    expect(web.realServers.map((r) => wasServerReached(buildTraffic([packet(client, lb1, 1)]), r))).toEqual([
      true,
      false,
    ]));

  it('may reply for itself but not for another real server', () => {
    const evaluateReplies = (packets: readonly Packet[]) =>
      buildReturnPathChecks(lab, web, () => buildTraffic(packets))
        .at(-1)
        ?.evaluate(recording);
    expect(evaluateReplies(validPackets)).toMatchObject({ verdict: 'passed' });
    const replyViaDirector = [packet(client, lb1, 2), packet(lb1, lb2, 2), packet(lb1, client, 2, true)];
    expect(evaluateReplies(replyViaDirector)).toMatchObject({ verdict: 'failed' });
  });
});

describe('masquerading directors that are also real servers', () => {
  const masqueradingService = { ...web, mode: 'nat', masquerades: true } as const;
  // lb2 sees lb1 as the source instead of the client.
  const forwardedPacket = { ...packet(lb1, lb2, 2), src: '10.20.0.11', srcPort: 61_000, dst: '10.20.0.12' } as Packet;
  const traffic = buildTraffic(
    [packet(client, lb1, 1), packet(client, lb1, 2), forwardedPacket],
    [],
    masqueradingService,
  );

  it('serve only connections that were not forwarded from a translated port', () =>
    expect(traffic.local.map(toPortAndServer)).toEqual([[1, 'lb1']]));
  it('balance each connection once', () =>
    expect(
      requireDefined(buildLocalNodeChecks(lab, masqueradingService, () => traffic)[0], 'check').evaluate(recording),
    ).toMatchObject({
      verdict: 'passed',
      actual: '1 forwarded once; 1 served locally by lb1',
    }));
  it('may reach each other through a router', () => {
    const routed = { ...requireDefined(traffic.arrivals[0], 'arrival'), from: 'router' };
    expect([isFromAny([lb2], routed), isFromAny([lb1, lb2], routed)]).toEqual([true, false]);
  });
  it('translate the source for remote servers but not for local ones', () => {
    const source = requireDefined(
      buildModeChecks(lab, masqueradingService, () => traffic).find((c) => c.id === 'nat.source'),
      'check',
    );
    expect(source.evaluate(recording)).toMatchObject({ verdict: 'passed' });
  });
});

describe('the check that connections are balanced once', () => {
  const evaluate = (traffic: Traffic) =>
    requireDefined(buildLocalNodeChecks(lab, web, () => traffic)[0], 'check').evaluate(recording);
  it('passes for connections served locally or forwarded once', () =>
    expect(
      evaluate(
        buildTraffic(validPackets, [
          [1, 'lb1'],
          [2, 'lb2'],
        ]),
      ),
    ).toMatchObject({
      verdict: 'passed',
      actual: '1 forwarded once; 1 served locally by lb1',
    }));
  it('ignores health checks', () => {
    const healthCheckPacket = { ...packet(lb2, lb1, 9), src: '10.20.0.12', dst: '10.20.0.11' } as Packet;
    expect(evaluate(buildTraffic([...validPackets, healthCheckPacket]))).toMatchObject({ verdict: 'passed' });
  });
  it('detects a forwarding loop', () =>
    expect(evaluate(buildTraffic([...validPackets, ...pingPong]))).toMatchObject({
      verdict: 'failed',
      actual: expect.stringMatching(/1 forwarded again: 10\.20\.0\.48:3 lb1 to lb2, then lb2 to lb1, then lb1 to lb2/),
    }));
  it('fails if a director responds to a connection that it forwarded', () =>
    expect(evaluate(buildTraffic(validPackets, [[2, 'lb1']]))).toMatchObject({ verdict: 'failed' }));
  it.each([
    ['0 forwarded once; 0 served locally by a director', []],
    ['lb2 to lb1, because', [packet(lb2, lb1, 3)]],
    ['lb1 to lb2, then lb1 to client, because', [packet(lb1, lb2, 3), packet(lb1, client, 3)]],
    ['then lb1 to lb2, because', pingPong],
    ['; 1 served by the director that had forwarded them', [packet(lb1, lb2, 3)]],
  ])('fails with "%s"', (text, packets) =>
    expect(evaluate(buildTraffic(packets, text.startsWith(';') ? [[3, 'lb1']] : []))).toMatchObject({
      verdict: 'failed',
      actual: expect.stringContaining(text),
    }),
  );

  it('is omitted if no director is a real server', () => {
    const other = readLab('labs/dr-one-arm/lab.yaml');
    if (!other.ok) throw new Error();
    expect(buildLocalNodeChecks(other.value, getService(other.value, 'web'), () => buildTraffic([]))).toEqual([]);
  });
});

describe('a lab whose directors are real servers', () => {
  it('runs the server on them, suppresses ARP for the VIP and switches balancing from keepalived', () => {
    const part = buildNodeConfig(lab, lb1);
    expect(Object.keys(part.programs).sort()).toEqual(['keepalived', 'nginx']);
    expect(part.ip).toContain('addr replace 10.20.0.100/32 dev lo');
    expect(part.sysctls['net.ipv4.conf.all.arp_ignore']).toBe('1');
    expect(String(part.files['/etc/keepalived/keepalived.conf'])).toMatch(/notify "\/lab\/scripts\/balance\.sh"/);
    expect(String(part.files['/etc/keepalived/keepalived.conf'])).toMatch(/lvs_sync_daemon eth0 id 1/);
    expect(buildBackupOnlyScript(lab, lb1)?.command).toMatch(/backup_only$/);
  });
  it('still checks health check traffic', () => {
    const [check] = buildHealthTrafficChecks(lab, web);
    expect(check).toBeDefined();
  });
  it('budgets for both failover and real server loss', () => {
    const budget = (text: string) => getOutageBudget(getPhases(lab, text)[0], web)?.description;
    expect(budget('kill:lb1')).toMatch(/timeouts/);
    expect(budget('kill:lb2')).toMatch(/timeouts/);
    expect(budget('kill:lb1/keepalived')).toMatch(/^3 × 1\.00 s/);
    expect(budget('stop:lb1/nginx')).toMatch(/^interval 1\.00 s \+ 1 retry/);
  });
  it('is rejected with Full-NAT or DPVS', () => {
    const labYaml = (mode: string, driver: string) => `lab: l
driver: ${driver}
segments: { lan: 10.20.0.0/24 }
nodes:
  client: { kind: client, lan: 10.20.0.48 }
  lb: { kind: director, lan: 10.20.0.11${mode === 'fnat' ? ', lips: [10.20.0.21]' : ''} }
  rs: { kind: realserver, lan: 10.20.0.2 }
services: { web: { vip: 10.20.0.100, port: 80, mode: ${mode}, reals: { lb: 1, rs: 1 } } }
`;
    for (const mode of ['dr', 'nat', 'tun'])
      expect([mode, collectLabErrors(labYaml(mode, 'ipvs'))]).toEqual([mode, []]);
    expect(collectLabErrors(labYaml('fnat', 'ipvs')).join()).toMatch(
      /their source cannot be translated to a LIP; use nat, dr or tun/,
    );
    expect(collectLabErrors(labYaml('dr', 'dpvs')).join()).toMatch(/does not deliver packets to programs/);
    expect(collectLabErrors(labYaml('dr', 'ipvs').replace('lb: 1,', 'client: 1,')).join()).toMatch(
      /is a client; expected a realserver/,
    );
  });
});
