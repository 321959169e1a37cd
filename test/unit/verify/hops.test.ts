import { expect, it } from 'vitest';
import { getNode, getNodeMacs, getVirtualMacs, requireDefined } from '../../../src/core/model/lookup.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { type RequestFrame, traceRequest } from '../../../src/verify/analysis/hops.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

const lab = fnatLab();
const vrrp = requireDefined(lab.vrrp[0], 'instance');
const getMac = (name: string) => (name.includes(':') ? name : getNodeMacs(getNode(lab, name))[0]);

/** Builds a SYN. `from` and `to` are nodes or MAC addresses, and the ports tell requests from replies. */
function createFrame(timeMs: number, from: string, to: string, srcPort: number, dstPort: number, fields = {}) {
  const addresses = { segment: 'lan', srcMac: getMac(from), dstMac: getMac(to), srcPort, dstPort };
  return { kind: 'tcp', timeUs: 1000 * timeMs, ...addresses, syn: true, rst: false, seq: 1, ...fields } as RequestFrame;
}

function trace(frames: readonly Packet[], request = frames[0]): readonly string[] {
  return traceRequest(lab, frames, request as RequestFrame).map((h) => `${h.from} ${h.isReply ? '<' : '>'} ${h.to}`);
}

const REQUEST = createFrame(10, 'client', 'lb1', 4000, 80);

it('follows a request across a change of port, and its reply back', () => {
  const frames = [
    REQUEST,
    createFrame(11, 'lb1', 'rs2', 7000, 80, { seq: 2 }),
    createFrame(12, 'lb1', 'rs1', 5000, 80),
    createFrame(13, 'rs1', 'lb1', 80, 5000, { seq: 9 }),
    createFrame(14, 'lb1', 'client', 80, 4000, { seq: 9 }),
  ];
  expect(trace(frames)).toEqual(['client > lb1', 'lb1 > rs1', 'rs1 < lb1', 'lb1 < client']);
});

it('ends at the node that refuses the request', () => {
  const reset = createFrame(13, 'rs1', 'lb1', 80, 4000, { syn: false, rst: true });
  expect(trace([REQUEST, createFrame(12, 'lb1', 'rs1', 4000, 80), reset])).toEqual(['client > lb1', 'lb1 > rs1']);
});

it('does not follow a retransmission', () =>
  expect(trace([REQUEST, createFrame(1010, 'lb1', 'rs1', 4000, 80)])).toEqual(['client > lb1']));

it('follows a datagram that leaves from a LIP with another port', () => {
  const request = createFrame(10, 'client', 'lb1', 4000, 53, { kind: 'udp' });
  const forwarded = createFrame(11, 'lb1', 'rs1', 5000, 53, { kind: 'udp', src: getNode(lab, 'lb1').lips[0]?.address });
  expect(trace([request, forwarded])).toEqual(['client > lb1', 'lb1 > rs1']);
});

it('attributes a virtual MAC to the sender of the latest advert', () => {
  const request = createFrame(10, 'client', requireDefined(getVirtualMacs(vrrp)[0], 'MAC'), 4000, 80);
  const advert = createFrame(5, 'lb2', 'lb1', 0, 0, { kind: 'vrrp', id: vrrp.id, priority: 80, src: '192.168.100.12' });
  expect(trace([advert, request], request)).toEqual(['client > lb2']);
  expect(trace([request])).toEqual(['client > lb1']);
});
