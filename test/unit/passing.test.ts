import { describe, expect, it } from 'vitest';
import type { Testbed } from '../../src/checks/bed.ts';
import { readLab } from '../../src/lab/read.ts';
import { found, macsOf, nodeOf } from '../../src/model/lookup.ts';
import { caseOf } from '../../src/scenario/fault-run.ts';
import { repliesPass } from '../../src/scenario/passing.ts';

const read = readLab('labs/nat-keepalived/lab.yaml');
if (!read.ok) throw new Error('the lab file is invalid');
const lab = read.value;
const step = lab.scenario.find((s) => s.kind === 'fault');
if (step?.kind !== 'fault') throw new Error('no fault');
const check = found(repliesPass(caseOf(lab, step))[0], 'check');

const macOf = (node: string, segment: string) => {
  const at = nodeOf(lab, node).interfaces.findIndex((i) => i.segment === segment);
  return macsOf(nodeOf(lab, node))[at];
};
const CLIENT = '222.33.180.100';
/** The SYN that a director forwards to a real server for the given client port. */
const given = (director: string, [real, dst]: readonly [string, string], srcPort: number) => ({
  ...{ kind: 'tcp', segment: 'lan', srcMac: macOf(director, 'lan'), dstMac: macOf(real, 'lan') },
  ...{ src: CLIENT, srcPort, dst, dstPort: 80, syn: true, ack: false },
});
/** The reply that the client gets. */
const replied = (dstPort: number) => ({
  ...{ kind: 'tcp', segment: 'wan', srcMac: macOf('lb2', 'wan'), dstMac: macOf('client', 'wan') },
  ...{ src: '222.33.180.62', srcPort: 80, dst: CLIENT, dstPort, syn: true, ack: true },
});
const look = (...packets: readonly object[]) => check.look({ wire: { since: () => packets } } as unknown as Testbed);

describe('replies after a NAT failover', () => {
  const [rs1, rs2] = [['rs1', '172.16.0.12'] as const, ['rs2', '172.16.0.13'] as const];
  it('requires every real server that gets a request to reply through the new master', async () => {
    expect(await look(given('lb2', rs1, 1000), replied(1000))).toMatchObject({ ok: true, seen: 'rs1 replied' });
    expect(await look(given('lb2', rs1, 1000), replied(1000), given('lb2', rs2, 1001))).toMatchObject({
      ok: false,
      seen: 'rs1 replied, rs2 was asked, and no reply came',
    });
  });
  it('ignores requests that the previous master forwarded', async () =>
    expect(await look(given('lb1', rs2, 1001))).toMatchObject({ ok: true }));
});
