import type { Lab } from '../../core/model/lab.ts';
import { findSubnetLink, getEgressLinkOrFirst, getNode } from '../../core/model/lookup.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { includesAddress } from '../../nodes/base/addresses.ts';
import { getCurrentMasters, waitForSoleMaster } from '../checks/adverts.ts';
import { type CheckSpec, toCheckExpectation } from '../checks/check.ts';
import { selectEvidenceFrames } from '../checks/frames.ts';
import type { Testbed } from '../checks/testbed.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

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
    expected: `one ARP request from ${step.from} for ${step.address} gets ${step.replies === 1 ? 'one reply' : `${step.replies} replies`}`,
    timeoutMs: 0,
    intervalMs: 0,
    observe: async (testbed) => {
      const startUs = await testbed.flushCapture();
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
      await pollUntil(poll, { timeoutMs: REPLY_TIMEOUT_MS, intervalMs: 50, signal: testbed.signal });
      const replies = await readReplies();
      return {
        ok: replies.length === step.replies,
        actual: `${replies.length}: ${replies.map((p) => `${testbed.describeMac(p.senderMac)} with ${p.senderMac}`).join(', ') || 'no reply'}`,
        evidence: lab.segments.map((s) => `${s.name}.pcap (arp)`),
        frames: selectEvidenceFrames(replies),
        // A stall can explain missing replies, but not extra ones.
        ...(replies.length < step.replies
          ? { stall: await testbed.stalls.describeWorstSince(startUs, { minSingleStallMs: REPLY_TIMEOUT_MS / 2 }) }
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
    const addresses = master === undefined ? [] : await testbed.getAdmin(master).listAddresses();
    return includesAddress(addresses, address) ? true : undefined;
  };
  await pollUntil(poll, { timeoutMs: ADDRESS_TIMEOUT_MS, intervalMs: 50, signal: testbed.signal });
}

/** Checks the number of replies to an ARP request. */
export const arpStepHandler: StepHandler<StepOf<'arp'>> = {
  timed: false,
  title: (_lab, { replies, address }) =>
    `${replies === 1 ? 'one interface replies' : `${replies} interfaces reply`} to ARP for ${address}`,
  declareChecks: (lab, step) => [toCheckExpectation(buildRepliesCheck(lab, step))],
  async run(context, step) {
    const { testbed } = context;
    context.reportWaiting(`a master to acquire ${step.address}`);
    const instances = testbed.lab.vrrp.filter((v) => v.addresses.some((a) => a.address === step.address));
    await Promise.all([
      testbed.stalls.watch(),
      ...instances.map((vrrp) => waitForMasterAddress(testbed, vrrp, step.address)),
    ]);
    context.reportWaiting(`ARP replies for ${step.address}`);
    await context.runChecks([buildRepliesCheck(testbed.lab, step)]);
  },
};
