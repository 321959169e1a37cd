import { counted } from '../counted.ts';
import type { ChangeWindow } from '../faults/fault.ts';
import { successorsOf, type VrrpFailover } from '../faults/moves.ts';
import type { Budget } from '../model/check-summary.ts';
import type { Lab } from '../model/lab.ts';
import { familyOf, macsOf, memberOf, nameOfMac, nodeOf, tieWords } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { masterDownInterval } from '../model/vrrp-timers.ts';
import { formatMs } from '../net/duration.ts';
import type { Packet, VrrpPacket } from '../net/packet.ts';
import { SCHEDULING_MARGIN_MS, whyNotMaster } from './adverts.ts';
import type { CheckSpec } from './check.ts';
import { framesOf } from './frames.ts';
import { isAdvertOf, isFrom, senders, sends } from './sender.ts';

/** How long two masters may overlap while an advert is in transit. */
const OVERLAP_MICROS = 100_000;

/** A fault that takes longer than this to take effect is mentioned in the result. */
const TOLD_MICROS = 250_000;

/** The candidates for new master, and the directors that must then be silent. */
type ExpectedTakeover = Pick<VrrpFailover, 'vrrp' | 'to' | 'from'> & {
  readonly or?: readonly LabNode[];
  readonly also?: readonly LabNode[];
};

/**
 * Checks that a new master starts sending adverts after a change, and that the others stop within the margin and stay
 * silent for 1.5 intervals. Inconclusive if a late takeover could be due to the change itself being slow.
 * `silencesOldMaster`: the change cannot have taken effect before the old master's last advert or resignation.
 * `minDelayMs`: how long the new master must wait (preempt_delay).
 */
export function takeoverCheck(
  id: string,
  { vrrp, to, or = [], from: other, also = [] }: ExpectedTakeover,
  { at, done }: ChangeWindow,
  budget: Budget,
  { silences = false, notBefore = 0 }: { readonly silences?: boolean; readonly notBefore?: number } = {},
): CheckSpec {
  const margin = SCHEDULING_MARGIN_MS;
  const silence = 1.5 * vrrp.advert;
  const successors = successorsOf({ to, or });
  return {
    id,
    subject: vrrp.name,
    promise: `${namesOf(successors)} becomes the only master within ${formatMs(budget.ms)} (${budget.words}), margin ${formatMs(margin)}`,
    within: budget.ms + 2 * margin + silence,
    every: 20,
    lasting: true,
    why: (bed) =>
      whyNotMaster(
        bed,
        successors.map((n) => n.name),
      ),
    look: async (bed) => {
      const all = bed.wire.since(at + 1).filter((p): p is VrrpPacket => isAdvertOf(vrrp, p));
      const adverts = all.filter((p) => p.priority > 0);
      const of = (nodes: readonly LabNode[]) => (p: VrrpPacket) => nodes.some((n) => sends(vrrp, n, p));
      const newest = adverts.findLast(of(successors));
      const master = (newest && successors.find((n) => sends(vrrp, n, newest))) ?? to;
      const rivals = of([other, ...also, ...successors.filter((n) => n !== master)]);
      const first = adverts.find(of(successors));
      const evidence = [`${vrrp.segment}.pcap (vrrp)`];
      if (!first) return { ok: false, seen: `no adverts from ${namesOf(successors)}`, evidence };
      const sent = silences ? all.findLast((p) => of([other])(p) && p.at < first.at) : undefined;
      const since = Math.max(at, Math.min(done, sent?.at ?? at));
      const after = (first.at - since) / 1000;
      const last = adverts.findLast((p) => rivals(p) && p.at > first.at + OVERLAP_MICROS);
      const both = last ? (last.at - first.at) / 1000 : 0;
      const slow = after > budget.ms + margin;
      const unknown = slow && both <= margin && (first.at - done) / 1000 <= budget.ms + margin;
      const late = slow || both > margin;
      const early = (first.at - at) / 1000 < notBefore;
      const took =
        since - at > TOLD_MICROS ? ` (the fault took ${formatMs((since - at) / 1000)} to silence ${other.name})` : '';
      const nameOf = (p: VrrpPacket) => [other, ...also, ...successors].find((n) => sends(vrrp, n, p))?.name;
      const silent = !last || (bed.wire.newest - last.at) / 1000 >= silence;
      return {
        ok: !late && !early && silent,
        final: late || early,
        seen: `first advert from ${master.name} after ${formatMs(after)}${took}${last ? `, and ${nameOf(last)} was still sending ${formatMs(both)} later` : ''}${early ? `: it should have waited ${formatMs(notBefore)}` : ''}`,
        evidence,
        stall: unknown
          ? `the change took up to ${formatMs((done - since) / 1000)} to take effect on this machine`
          : undefined,
        figures: { firstAdvertMs: after },
        frames: framesOf([...(sent ? [sent] : []), first, ...(last ? [last] : [])], late && last ? [last] : []),
      };
    },
  };
}

function namesOf(nodes: readonly LabNode[]): string {
  return nodes.map((n) => n.name).join(' or ');
}

/**
 * Checks that the new master stays master after the old one recovers. Once ready, the old master must stay silent for a
 * full election period. If it still considers itself master, it may send adverts until it receives one.
 */
export function keepsCheck(id: string, move: VrrpFailover, { at, done }: ChangeWindow): CheckSpec {
  const { vrrp, from } = move;
  const successors = successorsOf(move);
  const silent = move.starts ? vrrp.startupDelay : 0;
  const watch = silent + masterDownInterval(vrrp, memberOf(vrrp, from.name).priority) + SCHEDULING_MARGIN_MS;
  return {
    id,
    subject: vrrp.name,
    promise: `${namesOf(successors)} stays master for ${formatMs(watch)} after ${from.name} recovers (${tieWords(vrrp)})`,
    within: watch + SCHEDULING_MARGIN_MS,
    every: 50,
    // An advert is due after one interval and times out after three, so it takes a stall of at least two.
    excusable: { from: at, least: 2 * vrrp.advert },
    look: async (bed) => {
      const adverts = bed.wire.since(at + 1).filter((p): p is VrrpPacket => isAdvertOf(vrrp, p) && p.priority > 0);
      const own = adverts.filter((p) => sends(vrrp, from, p));
      const heard = adverts.find((p) => p.at > (own[0]?.at ?? 0) && !own.includes(p));
      const back = own.find((p) => !move.yields || (heard && p.at > heard.at + SCHEDULING_MARGIN_MS * 1000));
      const kept = adverts.findLast((p) => successors.some((n) => sends(vrrp, n, p)));
      const seconds = formatMs(Math.max(0, (bed.wire.newest - done) / 1000));
      return {
        ok: back === undefined && kept !== undefined && bed.wire.newest - done >= watch * 1000,
        final: back !== undefined,
        seen: back
          ? `${from.name} sent an advert after ${formatMs((back.at - at) / 1000)}`
          : `${
              successors
                .filter((n) => kept && sends(vrrp, n, kept))
                .map((n) => n.name)
                .join() || 'no director'
            } was master for ${seconds}`,
        evidence: [`${vrrp.segment}.pcap (vrrp)`],
      };
    },
  };
}

/** A gratuitous ARP or unsolicited neighbour advertisement. The timestamp is in microseconds. */
interface AddressAnnouncement {
  readonly at: number;
  readonly segment: string;
  readonly address: string;
}

/**
 * Returns a node's announcements of an instance's addresses, sent from its own MAC or, while it is master, the virtual
 * MAC.
 */
export function announcements(
  vrrp: VrrpInstance,
  node: LabNode,
  packets: readonly Packet[],
): readonly AddressAnnouncement[] {
  // Instances on different segments can use the same link-local address.
  const isOwn = ({ segment, target }: Packet & { kind: 'arp' | 'neighbour' }) =>
    vrrp.addresses.some((a) => a.address === target) && (segment === vrrp.segment || !target.startsWith('fe80:'));
  const announced: AddressAnnouncement[] = [];
  // Hot path: every poll scans all packets of the step.
  for (const p of packets) {
    if (p.kind !== 'arp' && p.kind !== 'neighbour') continue;
    const announces = p.kind === 'arp' ? p.sender === p.target : p.op === 'advertisement';
    if (announces && isOwn(p) && isFrom(vrrp, node, p, packets))
      announced.push({ at: p.at, segment: p.segment, address: p.target });
  }
  return announced;
}

/**
 * Returns whether the yielding director announced an address after the preferred one did, with no correction within the
 * margin. Clients use the last announcement they receive.
 */
export function crossed(vrrp: VrrpInstance, yielding: LabNode, better: LabNode, packets: readonly Packet[]): boolean {
  const announced = announcements(vrrp, better, packets);
  return announcements(vrrp, yielding, packets).some((late) => {
    const own = announced.filter((a) => a.address === late.address);
    const after = own.find((a) => a.at > late.at);
    return own.some((a) => a.at < late.at) && !(after && after.at - late.at <= SCHEDULING_MARGIN_MS * 1000);
  });
}

/**
 * Describes a node that still sends VIP traffic to the old master, because it missed the announcement or has a static
 * entry. Undefined if the latest packet went to the current master, or there is none.
 */
export function misled(lab: Lab, vrrp: VrrpInstance, packets: readonly Packet[]): string | undefined {
  const [master] = senders(lab, vrrp, packets);
  const own = vrrp.members.map((m) => nodeOf(lab, m.node));
  const holder = (mac: string) => own.find((n) => macsOf(n).includes(mac));
  const newest = packets.findLast(
    (p) => 'dst' in p && vrrp.addresses.some((a) => a.address === p.dst) && holder(p.dstMac) && !holder(p.srcMac),
  );
  const to = newest && holder(newest.dstMac);
  if (!newest || !to || !master || to.name === master.node.name) return undefined;
  return `${nameOfMac(lab, newest.srcMac)} still sends to ${to.name}`;
}

/** Announcements after `sinceUs` count, and their delay is measured from `originUs`. */
export interface AnnouncementWindow {
  readonly since: number;
  readonly from?: number;
}

/**
 * Checks that the new master announces every address of an instance by gratuitous ARP or unsolicited neighbour
 * advertisement (RFC 5798 §6.4).
 */
export function announceCheck(
  id: string,
  vrrp: VrrpInstance,
  masters: readonly LabNode[],
  { since, from = since }: AnnouncementWindow,
  budget: Budget,
): CheckSpec {
  const addresses = vrrp.addresses.map((a) => a.address);
  const families = [...new Set(addresses.map(familyOf))];
  const by = families.map((f) => (f === 6 ? 'neighbour advertisement' : 'gratuitous ARP')).join(' or ');
  return {
    id,
    subject: vrrp.name,
    promise: `${namesOf(masters)} announces ${addresses.join(' and ')} by ${by}`,
    within: budget.ms + SCHEDULING_MARGIN_MS,
    every: 20,
    lasting: true,
    look: async (bed) => {
      const packets = bed.wire.since(since + 1);
      const lacks = (announced: readonly AddressAnnouncement[]) =>
        addresses.filter((a) => !announced.some((t) => t.address === a));
      const each = masters.map((master) => announcements(vrrp, master, packets));
      const announced = each.sort((a, b) => lacks(a).length - lacks(b).length)[0] ?? [];
      const missing = lacks(announced);
      const [first] = announced;
      return {
        ok: missing.length === 0,
        seen: first
          ? `${counted(announced.length, 'time')}, first after ${formatMs(Math.max(0, first.at - from) / 1000)}${missing.length > 0 ? `; none for ${missing.join(', ')}` : ''}`
          : 'none',
        frames: framesOf(announced),
        evidence: [
          `${vrrp.segment}.pcap (${families.map((f) => (f === 6 ? 'icmpv6.type == 136' : 'arp.isgratuitous')).join(' || ')})`,
        ],
      };
    },
  };
}
