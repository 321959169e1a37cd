import { getCurrentMasters, waitForSoleMaster } from '../checks/adverts.ts';
import type { Testbed } from '../checks/bed.ts';
import { type CheckSpec, toCheckExpectation } from '../checks/check.ts';
import { selectEvidenceFrames } from '../checks/frames.ts';
import { pollUntil } from '../eventually.ts';
import type { Lab } from '../model/lab.ts';
import { findSubnetLink, getEgressLinkOrFirst, getNode } from '../model/lookup.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { includesAddress } from '../nodes/addresses.ts';
import type { StepHandler, StepOf } from './step.ts';

/** Time allowed for a new master to add its addresses. */
const ADDRESS_TIMEOUT_MS = 5_000;
/** How long to wait for the first reply, and again for the rest, which can lag on a busy machine. */
const REPLY_TIMEOUT_MS = 1000;

/** Sends one ARP request and counts the replies in the capture. */
function buildRepliesCheck(lab: Lab, step: StepOf<'arp'>): CheckSpec {
  const querier = getNode(lab, step.from);
  return {
    id: 'arp.replies',
    subject: step.address,
    promise: `one ARP request from ${step.from} for ${step.address} gets ${step.replies === 1 ? 'one reply' : `${step.replies} replies`}`,
    within: 0,
    every: 0,
    look: async (testbed) => {
      const startUs = await testbed.newestPacket();
      const device = getEgressLinkOrFirst(querier, step.address).name;
      await testbed.tryRun(querier.name, [
        'arping',
        '-q',
        '-b',
        '-c',
        '1',
        '-w',
        String(REPLY_TIMEOUT_MS / 1000),
        '-I',
        device,
        step.address,
      ]);
      const mac = findSubnetLink(querier, step.address)?.mac;
      const readReplies = async () =>
        (await testbed.packetsSince(startUs + 1))
          .filter((p) => p.kind === 'arp')
          .filter((p) => p.op === 'reply' && p.sender === step.address && p.dstMac === (mac ?? p.dstMac));
      const poll = async () => ((await readReplies()).length >= step.replies ? true : undefined);
      await pollUntil(poll, { within: REPLY_TIMEOUT_MS, every: 50, signal: testbed.signal });
      const replies = await readReplies();
      return {
        ok: replies.length === step.replies,
        seen: `${replies.length}: ${replies.map((p) => `${testbed.nameOfMac(p.senderMac)} with ${p.senderMac}`).join(', ') || 'no reply'}`,
        evidence: lab.segments.map((s) => `${s.name}.pcap (arp)`),
        frames: selectEvidenceFrames(replies),
        // A stall can explain missing replies, but not extra ones.
        ...(replies.length < step.replies
          ? { stall: await testbed.stalls.since(startUs, { atOnce: REPLY_TIMEOUT_MS / 2 }) }
          : {}),
      };
    },
  };
}

/**
 * Waits until an instance has a master with the address. Returns silently on timeout; the check reports the problem.
 */
async function waitForMasterAddress(testbed: Testbed, vrrp: VrrpInstance, address: string): Promise<void> {
  await waitForSoleMaster(testbed, vrrp);
  const poll = async () => {
    const [master] = getCurrentMasters(testbed, vrrp);
    const addresses = master === undefined ? [] : await testbed.control(master).addressesHeld();
    return includesAddress(addresses, address) ? true : undefined;
  };
  await pollUntil(poll, { within: ADDRESS_TIMEOUT_MS, every: 50, signal: testbed.signal });
}

/** Checks the number of replies to an ARP request. */
export const arpStepHandler: StepHandler<StepOf<'arp'>> = {
  timed: false,
  title: (_lab, { replies, address }) =>
    `${replies === 1 ? 'one interface replies' : `${replies} interfaces reply`} to ARP for ${address}`,
  promises: (lab, step) => [toCheckExpectation(buildRepliesCheck(lab, step))],
  async run(context, step) {
    const { bed: testbed } = context;
    context.wait(`a master to acquire ${step.address}`);
    const instances = testbed.lab.vrrp.filter((v) => v.addresses.some((a) => a.address === step.address));
    await Promise.all([
      testbed.stalls.watch(),
      ...instances.map((vrrp) => waitForMasterAddress(testbed, vrrp, step.address)),
    ]);
    context.wait(`ARP replies for ${step.address}`);
    await context.check([buildRepliesCheck(testbed.lab, step)]);
  },
};
