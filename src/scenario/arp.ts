import { masterSettles, mastersOf } from '../checks/adverts.ts';
import type { Testbed } from '../checks/bed.ts';
import { type CheckSpec, promisedBy } from '../checks/check.ts';
import { framesOf } from '../checks/frames.ts';
import { eventually } from '../eventually.ts';
import type { Lab } from '../model/lab.ts';
import { linkOut, linkTo, nodeOf } from '../model/lookup.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { holds } from '../nodes/addresses.ts';
import type { StepHandler, StepOf } from './step.ts';

/** Time allowed for a new master to add its addresses. */
const HOLDING_MS = 5_000;
/** How long to wait for the first reply, and again for the rest, which can lag on a busy machine. */
const REPLY_MS = 1000;

/** Sends one ARP request and counts the replies in the capture. */
function repliesCheck(lab: Lab, step: StepOf<'arp'>): CheckSpec {
  const from = nodeOf(lab, step.from);
  return {
    id: 'arp.replies',
    subject: step.address,
    promise: `one ARP request from ${step.from} for ${step.address} gets ${step.replies === 1 ? 'one reply' : `${step.replies} replies`}`,
    within: 0,
    every: 0,
    look: async (bed) => {
      const start = await bed.newestPacket();
      const device = linkOut(from, step.address).name;
      await bed.tryRun(from.name, [
        'arping',
        '-q',
        '-b',
        '-c',
        '1',
        '-w',
        String(REPLY_MS / 1000),
        '-I',
        device,
        step.address,
      ]);
      const mac = linkTo(from, step.address)?.mac;
      const heard = async () =>
        (await bed.packetsSince(start + 1))
          .filter((p) => p.kind === 'arp')
          .filter((p) => p.op === 'reply' && p.sender === step.address && p.dstMac === (mac ?? p.dstMac));
      const all = async () => ((await heard()).length >= step.replies ? true : undefined);
      await eventually(all, { within: REPLY_MS, every: 50, signal: bed.signal });
      const replies = await heard();
      return {
        ok: replies.length === step.replies,
        seen: `${replies.length}: ${replies.map((p) => `${bed.nameOfMac(p.senderMac)} with ${p.senderMac}`).join(', ') || 'no reply'}`,
        evidence: lab.segments.map((s) => `${s.name}.pcap (arp)`),
        frames: framesOf(replies),
        // A stall can explain missing replies, but not extra ones.
        ...(replies.length < step.replies ? { stall: await bed.stalls.since(start, { atOnce: REPLY_MS / 2 }) } : {}),
      };
    },
  };
}

/**
 * Waits until an instance has a master with the address. Returns silently on timeout; the check reports the problem.
 */
async function masterHolds(bed: Testbed, vrrp: VrrpInstance, address: string): Promise<void> {
  await masterSettles(bed, vrrp);
  const isHeld = async () => {
    const [master] = mastersOf(bed, vrrp);
    const held = master === undefined ? [] : await bed.control(master).addressesHeld();
    return holds(held, address) ? true : undefined;
  };
  await eventually(isHeld, { within: HOLDING_MS, every: 50, signal: bed.signal });
}

/** Checks the number of replies to an ARP request. */
export const arp: StepHandler<StepOf<'arp'>> = {
  timed: false,
  title: (_lab, { replies, address }) =>
    `${replies === 1 ? 'one interface replies' : `${replies} interfaces reply`} to ARP for ${address}`,
  promises: (lab, step) => [promisedBy(repliesCheck(lab, step))],
  async run(context, step) {
    const { bed } = context;
    context.wait(`a master to acquire ${step.address}`);
    const movedBy = bed.lab.vrrp.filter((v) => v.addresses.some((a) => a.address === step.address));
    await Promise.all([bed.stalls.watch(), ...movedBy.map((vrrp) => masterHolds(bed, vrrp, step.address))]);
    context.wait(`ARP replies for ${step.address}`);
    await context.check([repliesCheck(bed.lab, step)]);
  },
};
