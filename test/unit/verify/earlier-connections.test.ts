import { expect, it } from 'vitest';
import type { TcpPacket } from '../../../src/core/net/packet.ts';
import { dropEarlierConnections } from '../../../src/verify/checks/traffic.ts';

const LIP = '192.0.2.200';
const OTHER_LIP = '192.0.2.201';
const SYN = { kind: 'tcp', src: LIP, srcPort: 1277, dst: '192.0.2.2', dstPort: 80, syn: true, ack: false } as TcpPacket;

function buildReply(dst: string, { syn = false } = {}): TcpPacket {
  return { ...SYN, src: SYN.dst, srcPort: SYN.dstPort, dst, dstPort: SYN.srcPort, syn, ack: true };
}

it("drops a retransmission to the same port of the previous master's LIP", () => {
  const connection = [SYN, buildReply(LIP, { syn: true }), buildReply(LIP)];
  expect(dropEarlierConnections([buildReply(OTHER_LIP), ...connection])).toEqual(connection);
});

it('retains the replies of a new connection that go to the wrong address', () => {
  const connection = [SYN, buildReply(OTHER_LIP, { syn: true }), buildReply(OTHER_LIP)];
  expect(dropEarlierConnections(connection)).toEqual(connection);
});
