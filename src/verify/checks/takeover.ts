import type { Budget } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  describeElectionTie,
  describeMacOwner,
  getAddressFamily,
  getNode,
  getNodeMacs,
  getVrrpMember,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { masterDownIntervalMs } from '../../core/model/vrrp-timers.ts';
import { formatMs } from '../../core/net/duration.ts';
import type { Packet, VrrpPacket } from '../../core/net/packet.ts';
import { pluralize } from '../../core/text/pluralize.ts';
import { getPossibleSuccessors, type VrrpFailover } from '../../nodes/faults/failovers.ts';
import type { ChangeWindow } from '../../nodes/faults/fault.ts';
import { diagnoseElection, SCHEDULING_MARGIN_MS } from './adverts.ts';
import type { CheckSpec } from './check.ts';
import { selectEvidenceFrames } from './frames.ts';
import { findAdvertSenders, isAdvertForInstance, isAdvertSentBy, isFrameFromMember } from './vrrp-sender.ts';

/** How long two masters may overlap while an advert is in transit. */
const ALLOWED_OVERLAP_US = 100_000;

/** A fault that takes longer than this to take effect is mentioned in the result. */
const MIN_REPORTED_DELAY_US = 250_000;

/** The candidates for new master, and the directors that must then be silent. */
type ExpectedTakeover = Pick<VrrpFailover, 'vrrp' | 'to' | 'from'> & {
  readonly alternatives?: readonly LabNode[];
  readonly otherRivals?: readonly LabNode[];
};

/**
 * Checks that a new master starts sending adverts after a change, and that the others stop within the margin and stay
 * silent for 1.5 intervals. Inconclusive if a late takeover could be due to the change itself being slow.
 * `silencesOldMaster`: the change cannot have taken effect before the old master's last advert or resignation.
 * `minDelayMs`: how long the new master must wait (preempt_delay).
 */
export function buildTakeoverCheck(
  id: string,
  { vrrp, to, alternatives = [], from: oldMaster, otherRivals = [] }: ExpectedTakeover,
  { startUs, endUs }: ChangeWindow,
  budget: Budget,
  {
    silencesOldMaster = false,
    minDelayMs = 0,
  }: { readonly silencesOldMaster?: boolean; readonly minDelayMs?: number } = {},
): CheckSpec {
  const marginMs = SCHEDULING_MARGIN_MS;
  const requiredSilenceMs = 1.5 * vrrp.advertIntervalMs;
  const successors = getPossibleSuccessors({ to, alternatives });
  return {
    id,
    subject: vrrp.name,
    expected: `${formatAlternatives(successors)} becomes the only master within ${formatMs(budget.ms)} (${budget.description}), margin ${formatMs(marginMs)}`,
    timeoutMs: budget.ms + 2 * marginMs + requiredSilenceMs,
    intervalMs: 20,
    reflectsCurrentState: true,
    diagnose: (testbed) =>
      diagnoseElection(
        testbed,
        successors.map((n) => n.name),
      ),
    observe: async (testbed) => {
      const vrrpPackets = testbed.capture
        .packetsSince(startUs + 1)
        .filter((p): p is VrrpPacket => isAdvertForInstance(vrrp, p));
      const adverts = vrrpPackets.filter((p) => p.priority > 0);
      const sentByAny = (nodes: readonly LabNode[]) => (p: VrrpPacket) => nodes.some((n) => isAdvertSentBy(vrrp, n, p));
      const newest = adverts.findLast(sentByAny(successors));
      const master = (newest && successors.find((n) => isAdvertSentBy(vrrp, n, newest))) ?? to;
      const isFromRival = sentByAny([oldMaster, ...otherRivals, ...successors.filter((n) => n !== master)]);
      const firstAdvert = adverts.find(sentByAny(successors));
      const evidence = [`${vrrp.segment}.pcap (vrrp)`];
      if (!firstAdvert) return { ok: false, actual: `no adverts from ${formatAlternatives(successors)}`, evidence };
      const lastOldAdvert = silencesOldMaster
        ? vrrpPackets.findLast((p) => sentByAny([oldMaster])(p) && p.timeUs < firstAdvert.timeUs)
        : undefined;
      const effectiveUs = Math.max(startUs, Math.min(endUs, lastOldAdvert?.timeUs ?? startUs));
      const takeoverMs = (firstAdvert.timeUs - effectiveUs) / 1000;
      const lastRivalAdvert = adverts.findLast(
        (p) => isFromRival(p) && p.timeUs > firstAdvert.timeUs + ALLOWED_OVERLAP_US,
      );
      const overlapMs = lastRivalAdvert ? (lastRivalAdvert.timeUs - firstAdvert.timeUs) / 1000 : 0;
      const tooSlow = takeoverMs > budget.ms + marginMs;
      const isAmbiguous =
        tooSlow && overlapMs <= marginMs && (firstAdvert.timeUs - endUs) / 1000 <= budget.ms + marginMs;
      const tooLate = tooSlow || overlapMs > marginMs;
      const tooEarly = (firstAdvert.timeUs - startUs) / 1000 < minDelayMs;
      const delayNote =
        effectiveUs - startUs > MIN_REPORTED_DELAY_US
          ? ` (the fault took ${formatMs((effectiveUs - startUs) / 1000)} to silence ${oldMaster.name})`
          : '';
      const getSenderName = (p: VrrpPacket) =>
        [oldMaster, ...otherRivals, ...successors].find((n) => isAdvertSentBy(vrrp, n, p))?.name;
      const rivalsSilent =
        !lastRivalAdvert || (testbed.capture.latestTimeUs - lastRivalAdvert.timeUs) / 1000 >= requiredSilenceMs;
      return {
        ok: !tooLate && !tooEarly && rivalsSilent,
        final: tooLate || tooEarly,
        actual: `first advert from ${master.name} after ${formatMs(takeoverMs)}${delayNote}${lastRivalAdvert ? `, and ${getSenderName(lastRivalAdvert)} was still sending ${formatMs(overlapMs)} later` : ''}${tooEarly ? `: it should have waited ${formatMs(minDelayMs)}` : ''}`,
        evidence,
        stall: isAmbiguous
          ? `the change took up to ${formatMs((endUs - effectiveUs) / 1000)} to take effect on this machine`
          : undefined,
        metrics: { firstAdvertMs: takeoverMs },
        frames: selectEvidenceFrames(
          [...(lastOldAdvert ? [lastOldAdvert] : []), firstAdvert, ...(lastRivalAdvert ? [lastRivalAdvert] : [])],
          tooLate && lastRivalAdvert ? [lastRivalAdvert] : [],
        ),
      };
    },
  };
}

function formatAlternatives(nodes: readonly LabNode[]): string {
  return nodes.map((n) => n.name).join(' or ');
}

/**
 * Checks that the new master stays master after the old one recovers. Once ready, the old master must stay silent for a
 * full election period. If it still considers itself master, it may send adverts until it receives one.
 */
export function buildNoPreemptionCheck(id: string, move: VrrpFailover, { startUs, endUs }: ChangeWindow): CheckSpec {
  const { vrrp, from } = move;
  const successors = getPossibleSuccessors(move);
  const startupDelayMs = move.restarts ? vrrp.startupDelayMs : 0;
  const observationMs =
    startupDelayMs + masterDownIntervalMs(vrrp, getVrrpMember(vrrp, from.name).priority) + SCHEDULING_MARGIN_MS;
  return {
    id,
    subject: vrrp.name,
    expected: `${formatAlternatives(successors)} stays master for ${formatMs(observationMs)} after ${from.name} recovers (${describeElectionTie(vrrp)})`,
    timeoutMs: observationMs + SCHEDULING_MARGIN_MS,
    intervalMs: 50,
    // An advert is due after one interval and times out after three, so it takes a stall of at least two.
    stallCriteria: { sinceUs: startUs, minTotalMs: 2 * vrrp.advertIntervalMs },
    observe: async (testbed) => {
      const adverts = testbed.capture
        .packetsSince(startUs + 1)
        .filter((p): p is VrrpPacket => isAdvertForInstance(vrrp, p) && p.priority > 0);
      const oldMasterAdverts = adverts.filter((p) => isAdvertSentBy(vrrp, from, p));
      const successorAdvert = adverts.find(
        (p) => p.timeUs > (oldMasterAdverts[0]?.timeUs ?? 0) && !oldMasterAdverts.includes(p),
      );
      const preemptingAdvert = oldMasterAdverts.find(
        (p) => !move.yields || (successorAdvert && p.timeUs > successorAdvert.timeUs + SCHEDULING_MARGIN_MS * 1000),
      );
      const latestSuccessorAdvert = adverts.findLast((p) => successors.some((n) => isAdvertSentBy(vrrp, n, p)));
      const duration = formatMs(Math.max(0, (testbed.capture.latestTimeUs - endUs) / 1000));
      return {
        ok:
          preemptingAdvert === undefined &&
          latestSuccessorAdvert !== undefined &&
          testbed.capture.latestTimeUs - endUs >= observationMs * 1000,
        final: preemptingAdvert !== undefined,
        actual: preemptingAdvert
          ? `${from.name} sent an advert after ${formatMs((preemptingAdvert.timeUs - startUs) / 1000)}`
          : `${
              successors
                .filter((n) => latestSuccessorAdvert && isAdvertSentBy(vrrp, n, latestSuccessorAdvert))
                .map((n) => n.name)
                .join() || 'no director'
            } was master for ${duration}`,
        evidence: [`${vrrp.segment}.pcap (vrrp)`],
      };
    },
  };
}

/** A gratuitous ARP or unsolicited neighbour advertisement. The timestamp is in microseconds. */
interface AddressAnnouncement {
  readonly timeUs: number;
  readonly segment: string;
  readonly address: string;
}

/**
 * Returns a node's announcements of an instance's addresses, sent from its own MAC or, while it is master, the virtual
 * MAC.
 */
export function findAddressAnnouncements(
  vrrp: VrrpInstance,
  node: LabNode,
  packets: readonly Packet[],
): readonly AddressAnnouncement[] {
  // Instances on different segments can use the same link-local address.
  const isInstanceAddress = ({ segment, target }: Packet & { kind: 'arp' | 'neighbour' }) =>
    vrrp.addresses.some((a) => a.address === target) && (segment === vrrp.segment || !target.startsWith('fe80:'));
  const announced: AddressAnnouncement[] = [];
  // Hot path: every poll scans all packets of the step.
  for (const p of packets) {
    if (p.kind !== 'arp' && p.kind !== 'neighbour') continue;
    const isAnnouncement = p.kind === 'arp' ? p.sender === p.target : p.op === 'advertisement';
    if (isAnnouncement && isInstanceAddress(p) && isFrameFromMember(vrrp, node, p, packets))
      announced.push({ timeUs: p.timeUs, segment: p.segment, address: p.target });
  }
  return announced;
}

/**
 * Returns whether the yielding director announced an address after the preferred one did, with no correction within the
 * margin. Clients use the last announcement they receive.
 */
export function hasAnnouncementRace(
  vrrp: VrrpInstance,
  yielding: LabNode,
  preferred: LabNode,
  packets: readonly Packet[],
): boolean {
  const announced = findAddressAnnouncements(vrrp, preferred, packets);
  return findAddressAnnouncements(vrrp, yielding, packets).some((stale) => {
    const sameAddress = announced.filter((a) => a.address === stale.address);
    const correction = sameAddress.find((a) => a.timeUs > stale.timeUs);
    return (
      sameAddress.some((a) => a.timeUs < stale.timeUs) &&
      !(correction && correction.timeUs - stale.timeUs <= SCHEDULING_MARGIN_MS * 1000)
    );
  });
}

/**
 * Describes a node that still sends VIP traffic to the old master, because it missed the announcement or has a static
 * entry. Undefined if the latest packet went to the current master, or there is none.
 */
export function describeStaleNeighbour(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): string | undefined {
  const [master] = findAdvertSenders(lab, vrrp, packets);
  const members = vrrp.members.map((m) => getNode(lab, m.node));
  const findMemberByMac = (mac: string) => members.find((n) => getNodeMacs(n).includes(mac));
  const newest = packets.findLast(
    (p) =>
      'dst' in p &&
      vrrp.addresses.some((a) => a.address === p.dst) &&
      findMemberByMac(p.dstMac) &&
      !findMemberByMac(p.srcMac),
  );
  const receiver = newest && findMemberByMac(newest.dstMac);
  if (!newest || !receiver || !master || receiver.name === master.node.name) return undefined;
  return `${describeMacOwner(lab, newest.srcMac)} still sends to ${receiver.name}`;
}

/** Announcements after `sinceUs` count, and their delay is measured from `originUs`. */
export interface AnnouncementWindow {
  readonly sinceUs: number;
  readonly originUs?: number;
}

/**
 * Checks that the new master announces every address of an instance by gratuitous ARP or unsolicited neighbour
 * advertisement (RFC 5798 §6.4).
 */
export function buildAnnouncementCheck(
  id: string,
  vrrp: VrrpInstance,
  masters: readonly LabNode[],
  { sinceUs, originUs = sinceUs }: AnnouncementWindow,
  budget: Budget,
): CheckSpec {
  const addresses = vrrp.addresses.map((a) => a.address);
  const families = [...new Set(addresses.map(getAddressFamily))];
  const method = families.map((f) => (f === 6 ? 'neighbour advertisement' : 'gratuitous ARP')).join(' or ');
  return {
    id,
    subject: vrrp.name,
    expected: `${formatAlternatives(masters)} announces ${addresses.join(' and ')} by ${method}`,
    timeoutMs: budget.ms + SCHEDULING_MARGIN_MS,
    intervalMs: 20,
    reflectsCurrentState: true,
    observe: async (testbed) => {
      const packets = testbed.capture.packetsSince(sinceUs + 1);
      const findMissing = (announced: readonly AddressAnnouncement[]) =>
        addresses.filter((a) => !announced.some((t) => t.address === a));
      const perMaster = masters.map((master) => findAddressAnnouncements(vrrp, master, packets));
      const announced = perMaster.sort((a, b) => findMissing(a).length - findMissing(b).length)[0] ?? [];
      const missing = findMissing(announced);
      const [first] = announced;
      return {
        ok: missing.length === 0,
        actual: first
          ? `${pluralize(announced.length, 'time')}, first after ${formatMs(Math.max(0, first.timeUs - originUs) / 1000)}${missing.length > 0 ? `; none for ${missing.join(', ')}` : ''}`
          : 'none',
        frames: selectEvidenceFrames(announced),
        evidence: [
          `${vrrp.segment}.pcap (${families.map((f) => (f === 6 ? 'icmpv6.type == 136' : 'arp.isgratuitous')).join(' || ')})`,
        ],
      };
    },
  };
}
