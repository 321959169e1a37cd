import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { getNode, getNodeMacs, requireDefined } from '../../../src/core/model/lookup.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import { buildFailoverReplyChecks } from '../../../src/verify/scenario/failover-replies.ts';
import { createFaultCase } from '../../../src/verify/scenario/fault-run.ts';

const parsed = readLab('labs/nat-keepalived/lab.yaml');
if (!parsed.ok) throw new Error('the lab file is invalid');
const lab = parsed.value;
const step = lab.scenario.find((s) => s.kind === 'fault');
if (step?.kind !== 'fault') throw new Error('no fault');
const check = requireDefined(buildFailoverReplyChecks(createFaultCase(lab, step))[0], 'check');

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
  check.observe({ capture: { packetsSince: () => packets } } as unknown as Testbed);

describe('replies after a NAT failover', () => {
  const rs1 = ['rs1', '172.16.0.12'] as const;
  const rs2 = ['rs2', '172.16.0.13'] as const;
  it('requires every real server that gets a request to reply through the new master', async () => {
    expect(await evaluate(forwardedSyn('lb2', rs1, 1000), synAckToClient(1000))).toMatchObject({
      ok: true,
      actual: 'rs1 replied',
    });
    expect(
      await evaluate(forwardedSyn('lb2', rs1, 1000), synAckToClient(1000), forwardedSyn('lb2', rs2, 1001)),
    ).toMatchObject({
      ok: false,
      actual: 'rs1 replied, rs2 received requests but no reply arrived',
    });
  });
  it('ignores requests that the previous master forwarded', async () =>
    expect(await evaluate(forwardedSyn('lb1', rs2, 1001))).toMatchObject({ ok: true }));
});
