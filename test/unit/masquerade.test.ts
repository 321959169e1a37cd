import { describe, expect, it } from 'vitest';
import type { Testbed } from '../../src/checks/bed.ts';
import { modeChecks } from '../../src/checks/mode.ts';
import type { Traffic, TransportPacket } from '../../src/checks/traffic.ts';
import { readLab } from '../../src/lab/read.ts';
import type { Lab } from '../../src/model/lab.ts';
import { clientOf, nameOfMac, nodeOf } from '../../src/model/lookup.ts';
import type { Service } from '../../src/model/service.ts';
import { mistakesOf } from './lab.ts';

function labNamed(name: string): Lab {
  const read = readLab(`labs/${name}/lab.yaml`);
  if (!read.ok) throw new Error(`labs/${name} is invalid`);
  return read.value;
}
const LAB = labNamed('nat-masquerade');
const [SERVICE] = LAB.services as [Service];

/** Builds the packets of a connection that reaches a real server from `sourceAddress`, including the reply. */
function connection(n: number, seenFrom: string, options: { checked?: true } = {}): TransportPacket[] {
  const real = SERVICE.reals[n % 2] as Service['reals'][number];
  const mac = (node: string, segment: string) =>
    nodeOf(LAB, node).interfaces.find((i) => i.segment === segment)?.mac ?? '';
  const segment = (s: string, from: string, to: string) => ({ segment: s, srcMac: mac(from, s), dstMac: mac(to, s) });
  const tcp = { kind: 'tcp', at: n, ttl: 63, length: 60, rst: false, fin: false, payload: Buffer.alloc(0) } as const;
  const opens = { ...tcp, seq: 1000 + n, syn: true, ack: false, srcPort: 40000 + n };
  return [
    ...(options.checked
      ? []
      : [{ ...opens, ...segment('wan', 'client', 'lb'), src: '10.21.0.48', dst: SERVICE.vip, dstPort: SERVICE.port }]),
    { ...opens, ...segment('lan', 'lb', real.node), src: seenFrom, dst: real.address, dstPort: real.port },
    {
      ...tcp,
      ...segment('lan', real.node, 'lb'),
      ...{ seq: 5, syn: true, ack: true, src: real.address, srcPort: real.port, dst: seenFrom, dstPort: 40000 + n },
    },
  ];
}

/** Returns whether each packet check passes, by check ID. */
async function judge(packets: readonly TransportPacket[]) {
  const traffic: Traffic = {
    requests: [],
    stretches: [{ words: '', from: 0, to: 1, requests: [], directors: ['lb'] }],
    packets,
    directors: [nodeOf(LAB, 'lb')],
    client: clientOf(LAB, SERVICE),
    sources: ['10.21.0.48'],
    evidence: [],
  } as unknown as Traffic;
  const bed = { lab: LAB, nameOfMac: (m: string) => nameOfMac(LAB, m) } as unknown as Testbed;
  const checks = modeChecks(LAB, SERVICE, async () => traffic).filter((c) =>
    ['nat.source', 'nat.return'].includes(c.id),
  );
  const looks = await Promise.all(checks.map((c) => c.look(bed)));
  return Object.fromEntries(checks.map((c, i) => [c.id, looks[i]?.ok]));
}

describe('checks of a masquerading service', () => {
  it('pass if real servers see and reply to a director address', async () =>
    expect(await judge([...connection(0, '10.20.0.1'), ...connection(1, '10.20.0.1')])).toEqual({
      'nat.source': true,
      'nat.return': true,
    }));
  it('fail if a real server sees the client address', async () =>
    expect(await judge([...connection(0, '10.20.0.1'), ...connection(1, '10.21.0.48')])).toEqual({
      'nat.source': false,
      'nat.return': false,
    }));
  it('do not count connections that originate on the director', async () =>
    expect(
      await judge([...connection(0, '10.20.0.1'), ...connection(1, '10.20.0.1', { checked: true })]),
    ).toMatchObject({ 'nat.source': false }));
});

describe('the masquerade key', () => {
  const text = (service: string) => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1, lips: [10.0.0.200] }
  rs: { kind: realserver, lan: 10.0.0.2 }
services:
  web: { vip: 10.0.0.99, port: 80, reals: { rs: 1 }, ${service} }
`;
  it.each([
    ['mode: dr, masquerade: true', /in dr replies pass no director/],
    ['mode: fnat, masquerade: true', /in fnat real servers see a LIP of the director already/],
    ['mode: nat, masquerade: maybe', /expected true or false/],
  ])('rejects %s', (service, expected) => expect(mistakesOf(text(service)).join('\n')).toMatch(expected));
});
