import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode, getPrimaryClient } from '../../../src/core/model/lookup.ts';
import type { VirtualService } from '../../../src/core/model/service.ts';
import type { VrrpInstance } from '../../../src/core/model/vrrp.ts';
import { listTranslatedSources } from '../../../src/verify/actions/discover-masquerading.ts';
import type { TransportPacket } from '../../../src/verify/analysis/hops.ts';
import { type Traffic, traceService } from '../../../src/verify/analysis/traffic.ts';
import { buildModeChecks } from '../../../src/verify/checks/forwarding/mode.ts';
import { collectLabErrors } from '../../support/lab-fixtures.ts';
import { buildRecording } from '../../support/recording.ts';

function loadBundledLab(name: string): Lab {
  const result = readLab(`labs/${name}/lab.yaml`);
  if (!result.ok) throw new Error(`labs/${name} is invalid`);
  return result.value;
}
const LAB = loadBundledLab('nat-masquerade');
const [SERVICE] = LAB.services as [VirtualService];

/** Builds the packets of a connection that reaches a real server from `sourceAddress`, including the reply. */
function connection(n: number, sourceAddress: string, options: { isHealthCheck?: true } = {}): TransportPacket[] {
  const realServer = SERVICE.realServers[n % 2] as VirtualService['realServers'][number];
  const mac = (node: string, segment: string) =>
    getNode(LAB, node).interfaces.find((i) => i.segment === segment)?.mac ?? '';
  const segment = (s: string, from: string, to: string) => ({ segment: s, srcMac: mac(from, s), dstMac: mac(to, s) });
  const tcp = {
    kind: 'tcp',
    timeUs: n,
    ttl: 63,
    length: 60,
    rst: false,
    fin: false,
    payload: Buffer.alloc(0),
  } as const;
  const synFields = { ...tcp, seq: 1000 + n, syn: true, ack: false, srcPort: 40000 + n };
  return [
    ...(options.isHealthCheck
      ? []
      : [
          {
            ...synFields,
            ...segment('wan', 'client', 'lb'),
            src: '10.21.0.48',
            dst: SERVICE.vip,
            dstPort: SERVICE.port,
          },
        ]),
    {
      ...synFields,
      ...segment('lan', 'lb', realServer.node),
      src: sourceAddress,
      dst: realServer.address,
      dstPort: realServer.port,
    },
    {
      ...tcp,
      ...segment('lan', realServer.node, 'lb'),
      seq: 5,
      syn: true,
      ack: true,
      src: realServer.address,
      srcPort: realServer.port,
      dst: sourceAddress,
      dstPort: 40000 + n,
    },
  ];
}

/** Returns whether each packet check passes, by check ID. */
function evaluatePackets(packets: readonly TransportPacket[]) {
  const traffic: Traffic = {
    ...traceService(buildRecording(LAB), SERVICE, packets, ['lb']),
    requests: [],
    batches: [{ description: '', requests: [], directors: ['lb'] }],
    packets,
    directors: [getNode(LAB, 'lb')],
    client: getPrimaryClient(LAB, SERVICE),
    servers: SERVICE.realServers,
    sources: ['10.21.0.48'],
  } as unknown as Traffic;
  const checks = buildModeChecks(LAB, SERVICE, () => traffic).filter((c) =>
    ['nat.source', 'nat.return'].includes(c.id),
  );
  return Object.fromEntries(checks.map((c) => [c.id, c.evaluate(buildRecording(LAB)).verdict === 'passed']));
}

describe('checks of a masquerading service', () => {
  it('pass if real servers see and reply to a director address', () =>
    expect(evaluatePackets([...connection(0, '10.20.0.1'), ...connection(1, '10.20.0.1')])).toEqual({
      'nat.source': true,
      'nat.return': true,
    }));
  it('fail if a real server sees the client address', () =>
    expect(evaluatePackets([...connection(0, '10.20.0.1'), ...connection(1, '10.21.0.48')])).toEqual({
      'nat.source': false,
      'nat.return': false,
    }));
  it('do not count connections that originate on the director', () =>
    expect(
      evaluatePackets([...connection(0, '10.20.0.1'), ...connection(1, '10.20.0.1', { isHealthCheck: true })]),
    ).toMatchObject({ 'nat.source': false }));
});

describe('the sources that a running lab shows', () => {
  const { masquerades: _, ...undeclared } = SERVICE;
  const observe = (...args: Parameters<typeof connection>) =>
    listTranslatedSources(LAB, undeclared, connection(...args));
  it("have the director's address if it masquerades", () => expect(observe(0, '10.20.0.1')).toEqual(['10.20.0.1']));
  it("are empty if the client's address arrives", () => expect(observe(0, '10.21.0.48')).toEqual([]));
  it('are found if the client sends to a virtual MAC', () => {
    const [instance] = loadBundledLab('vrrp-vmac').vrrp as [VrrpInstance];
    const members = instance.members.slice(0, 1).map((member) => ({ ...member, node: 'lb' }));
    const lab = { ...LAB, vrrp: [{ ...instance, segment: 'wan', members }] };
    const packets = connection(0, '10.20.0.1').map((p) =>
      p.segment === 'wan' ? { ...p, dstMac: '00:00:5e:00:01:01' } : p,
    );
    expect(listTranslatedSources(lab, undeclared, packets)).toEqual(['10.20.0.1']);
  });
  it('are unknown after only a health check', () =>
    expect(observe(0, '10.20.0.1', { isHealthCheck: true })).toBeUndefined());
});

describe('the masquerade key', () => {
  const labYaml = (service: string) => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1, lips: [10.0.0.200] }
  rs: { kind: realserver, lan: 10.0.0.2 }
services:
  web: { vip: 10.0.0.99, port: 80, reals: { rs: 1 }, ${service} }
`;
  it.each([
    ['mode: dr, masquerade: true', /in dr mode replies bypass the director/],
    ['mode: fnat, masquerade: true', /in fnat mode the real servers already see a LIP/],
    ['mode: nat, masquerade: maybe', /expected true or false/],
  ])('rejects %s', (service, expected) => expect(collectLabErrors(labYaml(service)).join('\n')).toMatch(expected));
});
