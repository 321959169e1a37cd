import type { Lab } from '../model/lab.ts';
import {
  directors,
  familyOf,
  holdingDevice,
  linkOut,
  linkTo,
  lipsOf,
  macsOf,
  moverOf,
  nodeOf,
  virtualMacs,
} from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { ObservationError } from '../plan/hand.ts';
import { script } from '../shell.ts';
import type { Testbed } from './bed.ts';
import type { CheckSpec } from './check.ts';
import { framesOf } from './frames.ts';

const NOBODY: NeighbourReplies = { macs: [], frames: [] };

/** Several broadcasts are sent so that a second owner of the address is detected too. */
const ASKS = 3;

/** The MAC addresses that replied for an IP address, and their reply frames. */
interface NeighbourReplies {
  readonly macs: readonly string[];
  readonly frames: readonly { readonly segment: string; readonly at: number; readonly mac: string }[];
}

/** Resolves addresses from a node using ARP or NDP, and returns the captured replies for each. */
export async function askNeighbours(
  bed: Testbed,
  from: LabNode,
  addresses: readonly string[],
  asks = ASKS,
): Promise<ReadonlyMap<string, NeighbourReplies>> {
  const start = await bed.newestPacket();
  const pairs = addresses.flatMap((address) => [address, linkOut(from, address).name]);
  await bed.run(from.name, script('probe-neighbours', String(asks), ...pairs));
  const own = new Set(macsOf(from));
  const answers = new Map<string, NeighbourReplies>();
  for (const p of await bed.packetsSince(start)) {
    let answer: { address: string; mac: string } | undefined;
    if (p.kind === 'arp' && p.op === 'reply' && own.has(p.dstMac)) answer = { address: p.sender, mac: p.senderMac };
    else if (p.kind === 'neighbour' && p.op === 'advertisement' && own.has(p.dstMac))
      answer = { address: p.target, mac: p.srcMac };
    if (!answer || !addresses.includes(answer.address)) continue;
    const { macs, frames } = answers.get(answer.address) ?? NOBODY;
    answers.set(answer.address, {
      macs: macs.includes(answer.mac) ? macs : [...macs, answer.mac],
      frames: [...frames, { segment: p.segment, at: p.at, mac: answer.mac }],
    });
  }
  return answers;
}

function protocolOf(address: string): string {
  return familyOf(address) === 4 ? 'ARP' : 'neighbour discovery';
}

function evidenceOf(segments: readonly string[], address: string): readonly string[] {
  return segments.map((s) => `${s}.pcap (${familyOf(address) === 4 ? 'arp' : 'icmpv6.type == 136'})`);
}

/** Checks that real servers can resolve each LIP to its director. Otherwise their replies cannot be delivered. */
export function lipHeldCheck(lab: Lab, service: Service): CheckSpec {
  const reals = service.reals.map((r) => nodeOf(lab, r.node));
  const expected = directors(lab).flatMap((d) =>
    lipsOf(d, service).flatMap(({ address: lip }) => {
      const from = reals.find((r) => linkTo(r, lip));
      return from ? [{ director: d, lip, from }] : [];
    }),
  );
  return {
    id: `${service.mode}.lip`,
    subject: service.name,
    promise: `each LIP resolves to its own director: ${expected.map((e) => `${e.lip} on ${e.director.name}`).join(', ')}`,
    within: 3000,
    every: 100,
    look: async (bed) => {
      const seen = await Promise.all(
        expected.map(async (e) => ({ ...e, ...((await askNeighbours(bed, e.from, [e.lip])).get(e.lip) ?? NOBODY) })),
      );
      const isOwn = (e: (typeof seen)[number], mac: string) => mac === linkOut(e.director, e.lip).mac;
      return {
        ok: seen.every((e) => e.macs.length === 1 && e.macs.every((mac) => isOwn(e, mac))),
        frames: framesOf(
          seen.flatMap((e) => e.frames),
          seen.flatMap((e) => e.frames.filter((f) => !isOwn(e, f.mac))),
        ),
        seen: seen
          .map((e) => `${e.lip}: ${e.macs.map((m) => bed.nameOfMac(m)).join(' and ') || 'no reply'}`)
          .join(', '),
        evidence: evidenceOf(
          seen.map((e) => bed.segmentTowards(e.from, e.lip)),
          service.vip,
        ),
      };
    },
  };
}

/**
 * Returns a node that shares the VIP's segment with the directors and does not hold the VIP itself: the client if
 * possible.
 */
function asker(lab: Lab, service: Service): LabNode | undefined {
  const holders = new Set([...directors(lab).map((d) => d.name), ...service.reals.map((r) => r.node)]);
  const near = lab.nodes.filter((n) => !holders.has(n.name) && linkTo(n, service.vip) !== undefined);
  return near.find((n) => n.kind === 'client') ?? near[0];
}

/**
 * Returns the MAC addresses that the VIP may resolve to: the interface's or the VRRP virtual MAC. The lab file
 * determines which, but a custom configuration may use either.
 */
function vipMacs(bed: Testbed, service: Service, director: LabNode): readonly string[] {
  const card = bed.vipLink(director, service).mac;
  const vrrp = moverOf(bed.lab, service.vip);
  const member = vrrp?.members.find((m) => m.node === director.name);
  if (!vrrp || !member) return [card];
  const virtual = virtualMacs(vrrp)[familyOf(service.vip) === 4 ? 0 : 1] ?? card;
  // A VIP outside the instance's segment is on that segment's interface, not on the virtual MAC device.
  if (vrrp.vmac !== undefined && holdingDevice(director, member, service.vip) === member.device) return [virtual];
  return director.keepalived || director.setup || director.manual ? [card, virtual] : [card];
}

/** Checks that only the active director replies to ARP or NDP for the VIP. */
export function vipCheck(lab: Lab, service: Service): CheckSpec {
  const from = asker(lab, service);
  return {
    id: 'vip.arp',
    subject: service.name,
    promise: `only the active director replies to ${protocolOf(service.vip)} for ${service.vip}`,
    within: 2000,
    every: 100,
    look: async (bed) => {
      if (!from)
        throw new ObservationError(`the segment of ${service.vip} has no node other than directors and real servers`);
      const director = bed.inCharge(service);
      const may = vipMacs(bed, service, director);
      const { macs, frames } = (await askNeighbours(bed, from, [service.vip])).get(service.vip) ?? NOBODY;
      return {
        ok: macs.length === 1 && macs.every((mac) => may.includes(mac)),
        frames: framesOf(
          frames,
          frames.filter((f) => !may.includes(f.mac)),
        ),
        seen: `${macs.map((m) => bed.nameOfMac(m)).join(' and ') || 'no node'} replied; the active director is ${director.name}`,
        evidence: evidenceOf([bed.segmentTowards(from, service.vip)], service.vip),
      };
    },
  };
}

/** Returns whether any node can send ARP or NDP requests for the VIP. In a routed lab, none is on its segment. */
export function canAskForVip(lab: Lab, service: Service): boolean {
  return asker(lab, service) !== undefined;
}
