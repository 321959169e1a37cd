import { describe, expect, it } from 'vitest';
import { getNode, getNodeMacs, requireDefined } from '../../../src/core/model/lookup.ts';
import { createInjectAction } from '../../../src/verify/actions/faults.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import { actionEntry, buildRecording, tcpPacket } from '../../support/recording.ts';

const lab = getCatalogueLab('nat-keepalived');
const step = lab.scenario.find((s) => s.kind === 'fault' && s.fault.kind === 'kill');
if (step?.kind !== 'fault') throw new Error('no fault');
const buildCheck = () => requireDefined(buildFailoverReplyChecks(createFaultCase(lab, step))[0], 'check');

const macOnSegment = (node: string, segment: string) => {
  const index = getNode(lab, node).interfaces.findIndex((i) => i.segment === segment);
  return getNodeMacs(getNode(lab, node))[index];
};
const CLIENT = '222.33.180.100';
/** The SYN that a director forwards to a real server for the given client port. */
const forwardedSyn = (director: string, [realServer, dst]: readonly [string, string], srcPort: number) => ({
  kind: 'tcp',
  segment: 'lan',
  srcMac: macOnSegment(director, 'lan'),
  dstMac: macOnSegment(realServer, 'lan'),
  src: CLIENT,
  srcPort,
  dst,
  dstPort: 80,
  syn: true,
  ack: false,
});
/** The reply that the client gets. */
const synAckToClient = (dstPort: number) => ({
  kind: 'tcp',
  segment: 'wan',
  srcMac: macOnSegment('lb2', 'wan'),
  dstMac: macOnSegment('client', 'wan'),
  src: '222.33.180.62',
  srcPort: 80,
  dst: CLIENT,
  dstPort,
  syn: true,
  ack: true,
});
const evaluate = (...packets: readonly object[]) =>
  buildCheck().evaluate(
    buildRecording(lab, {
      entries: [actionEntry(createInjectAction(step.fault), { startUs: 0, endUs: 0 })],
      packets: packets.map((p) => tcpPacket(1, p)),
    }),
  );

describe('replies after a NAT failover', () => {
  const rs1 = ['rs1', '172.16.0.12'] as const;
  const rs2 = ['rs2', '172.16.0.13'] as const;
  it('requires every real server that gets a request to reply through the new master', () => {
    expect(evaluate(forwardedSyn('lb2', rs1, 1000), synAckToClient(1000))).toMatchObject({
      verdict: 'passed',
      actual: 'rs1 replied',
    });
    expect(
      evaluate(forwardedSyn('lb2', rs1, 1000), synAckToClient(1000), forwardedSyn('lb2', rs2, 1001)),
    ).toMatchObject({
      verdict: 'failed',
      actual: 'rs1 replied, rs2 received requests but no reply arrived',
    });
  });
  it('ignores requests that the previous master forwarded', () =>
    expect(evaluate(forwardedSyn('lb1', rs2, 1001))).toEqual({
      verdict: 'inconclusive',
      actual: 'no requests were forwarded',
    }));
});
