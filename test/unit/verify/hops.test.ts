import { expect, it } from 'vitest';
import { getNode, getNodeMacs, getVirtualMacs, requireDefined } from '../../../src/core/model/lookup.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { type TransportPacket, toHops, traceConnections, traceRequest } from '../../../src/verify/analysis/hops.ts';
import { withNode } from '../../support/check-cases.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';
import { buildRecording } from '../../support/recording.ts';

const lab = fnatLab();
const vrrp = requireDefined(lab.vrrp[0], 'instance');
const getMac = (name: string) => (name.includes(':') ? name : getNodeMacs(getNode(lab, name))[0]);

/** Builds a SYN. `from` and `to` are nodes or MAC addresses, and the ports tell requests from replies. */
function createFrame(timeMs: number, from: string, to: string, srcPort: number, dstPort: number, fields = {}) {
  const addresses = { segment: 'lan', srcMac: getMac(from), dstMac: getMac(to), srcPort, dstPort };
  return {
    kind: 'tcp',
    timeUs: 1000 * timeMs,
    ...addresses,
    syn: true,
    rst: false,
    seq: 1,
    ...fields,
  } as TransportPacket;
}

function trace(packets: readonly Packet[], index = 0, variant = lab): readonly string[] {
  const recording = buildRecording(variant, { packets });
  const hops = traceRequest(recording, recording.packets()[index] as TransportPacket);
  return hops.map((h) => `${h.from} ${h.isReply ? '<' : '>'} ${h.to}`);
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

const createDatagram = (timeMs: number, from: string, to: string, srcPort: number, text: string, fields = {}) =>
  createFrame(timeMs, from, to, srcPort, 53, { kind: 'udp', payload: Buffer.from(text), ...fields });
const src = getNode(lab, 'lb1').lips[0]?.address;

it('follows a datagram that leaves from a LIP with another port', () => {
  const frames = [
    createDatagram(10, 'client', 'lb1', 4000, 'a'),
    createDatagram(11, 'lb1', 'rs2', 5001, 'b', { src }),
    createDatagram(12, 'lb1', 'rs1', 5000, 'a', { src }),
  ];
  expect(trace(frames)).toEqual(['client > lb1', 'lb1 > rs1']);
});

it('follows an SCTP request from its DATA chunk, which an acknowledgement does not answer', () => {
  const data = { kind: 'sctp', chunk: 'data', payload: Buffer.from('a') };
  const frames = [
    createFrame(10, 'client', 'lb1', 4000, 80, data),
    createFrame(11, 'lb1', 'rs1', 4000, 80, data),
    createFrame(12, 'rs1', 'lb1', 80, 4000, { ...data, chunk: 'other' }),
  ];
  expect(trace(frames)).toEqual(['client > lb1', 'lb1 > rs1']);
});

it('does not take the datagram of another client for the one with the same payload', () => {
  const other = [createDatagram(11, 'client', 'lb1', 4001, 'a'), createDatagram(12, 'lb1', 'rs1', 4001, 'a')];
  expect(trace([createDatagram(10, 'client', 'lb1', 4000, 'a'), ...other])).toEqual(['client > lb1']);
});

it.each([
  [11, ['client > lb1', 'lb1 > rs1']],
  [110, ['client > lb1']],
])('given a SYN with another sequence number from a LIP of DPVS at %i ms, the path is %j', (timeMs, path) => {
  const forwarded = createFrame(timeMs, 'lb1', 'rs1', 5000, 80, { src, seq: 2 });
  expect(trace([REQUEST, forwarded], 0, withNode(lab, 'lb1', { driver: 'dpvs' }))).toEqual(path);
});

it('assigns every frame to a connection, and tells a reused port from a retransmission', () => {
  const frames = [
    createFrame(9, 'rs1', 'lb1', 80, 3999, { ack: true }),
    REQUEST,
    createFrame(11, 'client', 'lb1', 4000, 80),
    createFrame(12, 'lb1', 'rs1', 5000, 80),
    createFrame(13, 'rs1', 'lb1', 80, 5000, { syn: false }),
    createFrame(14, 'client', 'lb1', 4000, 80, { seq: 2 }),
    createFrame(15, 'client', 'lb1', 4000, 80, { syn: false }),
  ];
  const origins = traceConnections(buildRecording(lab), frames, [80]).map(({ origin }) => frames.indexOf(origin));
  expect(origins).toEqual([0, 1, 1, 1, 1, 5, 5]);
});

it('attributes a virtual MAC to the sender of the latest advert', () => {
  const request = createFrame(10, 'client', requireDefined(getVirtualMacs(vrrp)[0], 'MAC'), 4000, 80);
  const advert = createFrame(5, 'lb2', 'lb1', 0, 0, { kind: 'vrrp', id: vrrp.id, priority: 80, src: '192.168.100.12' });
  expect(trace([advert, request], 1)).toEqual(['client > lb2']);
  expect(trace([request])).toEqual(['client > lb1']);
});

it('attributes a virtual MAC to the instance on the segment of the frame', () => {
  const other = { ...vrrp, segment: 'wan', members: vrrp.members.toReversed() };
  const frames = ['lan', 'wan'].map((segment) => ({ ...REQUEST, segment, dstMac: getVirtualMacs(vrrp)[0] ?? '' }));
  expect(toHops(buildRecording({ ...lab, vrrp: [other, vrrp] }), frames).map(({ to }) => to)).toEqual(['lb1', 'lb2']);
});
