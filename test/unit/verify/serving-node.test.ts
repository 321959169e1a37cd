import { describe, expect, it } from 'vitest';
import type { Packet, TcpPacket } from '../../../src/core/net/packet.ts';
import { evaluateSample } from '../../../src/verify/analysis/samples.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { buildSample } from '../../support/probe-samples.ts';
import { buildRecording, tcpPacket } from '../../support/recording.ts';
import { getHopMacs } from '../../support/scheduling.ts';

const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  proxy: { kind: realserver, lan: 10.0.0.2, programs: { proxy: { command: proxy, ready: tcp:80 } } }
  app: { kind: host, lan: 10.0.0.3, serve: [80/tcp] }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { proxy: 1 } }
`);
const [web] = lab.services;

const syn = (from: string, to: string, fields: Partial<TcpPacket> = {}) =>
  tcpPacket(1, { ...getHopMacs(lab, from, to), ...fields });
const proxied = syn('proxy', 'app', { src: '10.0.0.2', srcPort: 50_000, dst: '10.0.0.3', seq: 7 });

function evaluate(...packets: Packet[]) {
  const sample = buildSample(0, { port: 40_000, end: 5000, status: 200, server: 'app', digest: 1 });
  return web && evaluateSample(buildRecording(lab, { packets, nowMs: 10 }), web, sample);
}

describe('a response that names the backend of a proxy', () => {
  it.each([
    ['only the MAC addresses', {}],
    ['the destination', { dst: '10.0.0.2' }],
    ['both addresses', { src: '10.0.0.200', srcPort: 1025, dst: '10.0.0.2' }],
    ['nothing in a tunnel', { outer: { kind: 'ipip', src: '10.0.0.1', dst: '10.0.0.2', ttl: 64, length: 80 } }],
  ] as const)('is that of the proxy if the director changes %s', (_, fields) =>
    expect(evaluate(syn('client', 'lb'), syn('lb', 'proxy', fields), proxied)).toMatchObject({
      ok: true,
      server: 'proxy',
    }),
  );
  it('is a loss if the director has bypassed the proxy', () =>
    expect(evaluate(syn('client', 'lb'), syn('lb', 'app'))?.why).toMatch(/from app, which is not one of its servers/));
  it('is a loss if the director has served it', () =>
    expect(evaluate(syn('client', 'lb'))?.why).toMatch(/from lb, which is not/));
});
