import type { Lab } from '../../core/model/lab.ts';
import {
  findSubnetLink,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getDirectors,
  getEgressLinkOrFirst,
  getNode,
  getNodeMacs,
  getServiceLips,
  getVirtualMacs,
  getVrrpAddressDevice,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { ObservationError } from '../../deploy/executor.ts';
import type { CheckSpec } from './check.ts';
import { selectEvidenceFrames } from './frames.ts';
import type { Testbed } from './testbed.ts';

const NO_REPLIES: NeighbourReplies = { macs: [], frames: [] };

/** Several broadcasts are sent so that a second owner of the address is detected too. */
const QUERY_COUNT = 3;

/** The MAC addresses that replied for an IP address, and their reply frames. */
interface NeighbourReplies {
  readonly macs: readonly string[];
  readonly frames: readonly { readonly segment: string; readonly timeUs: number; readonly mac: string }[];
}

/** Resolves addresses from a node using ARP or NDP, and returns the captured replies for each. */
export async function queryNeighbours(
  testbed: Testbed,
  querier: LabNode,
  addresses: readonly string[],
  queryCount = QUERY_COUNT,
): Promise<ReadonlyMap<string, NeighbourReplies>> {
  const startUs = await testbed.flushCapture();
  const pairs = addresses.flatMap((address) => [address, getEgressLinkOrFirst(querier, address).name]);
  await testbed.run(querier.name, scriptCommand('probe-neighbours', String(queryCount), ...pairs));
  const querierMacs = new Set(getNodeMacs(querier));
  const replies = new Map<string, NeighbourReplies>();
  for (const p of await testbed.packetsSince(startUs)) {
    let reply: { address: string; mac: string } | undefined;
    if (p.kind === 'arp' && p.op === 'reply' && querierMacs.has(p.dstMac))
      reply = { address: p.sender, mac: p.senderMac };
    else if (p.kind === 'neighbour' && p.op === 'advertisement' && querierMacs.has(p.dstMac))
      reply = { address: p.target, mac: p.srcMac };
    if (!reply || !addresses.includes(reply.address)) continue;
    const { macs, frames } = replies.get(reply.address) ?? NO_REPLIES;
    replies.set(reply.address, {
      macs: macs.includes(reply.mac) ? macs : [...macs, reply.mac],
      frames: [...frames, { segment: p.segment, timeUs: p.timeUs, mac: reply.mac }],
    });
  }
  return replies;
}

function getResolutionProtocol(address: string): string {
  return getAddressFamily(address) === 4 ? 'ARP' : 'neighbour discovery';
}

function getNeighbourEvidence(segments: readonly string[], address: string): readonly string[] {
  return segments.map((s) => `${s}.pcap (${getAddressFamily(address) === 4 ? 'arp' : 'icmpv6.type == 136'})`);
}

/** Checks that real servers can resolve each LIP to its director. Otherwise their replies cannot be delivered. */
export function buildLipOwnerCheck(lab: Lab, service: Service): CheckSpec {
  const realServers = service.realServers.map((r) => getNode(lab, r.node));
  const expected = getDirectors(lab).flatMap((d) =>
    getServiceLips(d, service).flatMap(({ address: lip }) => {
      const from = realServers.find((r) => findSubnetLink(r, lip));
      return from ? [{ director: d, lip, from }] : [];
    }),
  );
  return {
    id: `${service.mode}.lip`,
    subject: service.name,
    expected: `each LIP resolves to its own director: ${expected.map((e) => `${e.lip} on ${e.director.name}`).join(', ')}`,
    timeoutMs: 3000,
    intervalMs: 100,
    observe: async (testbed) => {
      const results = await Promise.all(
        expected.map(async (e) => ({
          ...e,
          ...((await queryNeighbours(testbed, e.from, [e.lip])).get(e.lip) ?? NO_REPLIES),
        })),
      );
      const isOwnerMac = (e: (typeof results)[number], mac: string) =>
        mac === getEgressLinkOrFirst(e.director, e.lip).mac;
      return {
        ok: results.every((e) => e.macs.length === 1 && e.macs.every((mac) => isOwnerMac(e, mac))),
        frames: selectEvidenceFrames(
          results.flatMap((e) => e.frames),
          results.flatMap((e) => e.frames.filter((f) => !isOwnerMac(e, f.mac))),
        ),
        actual: results
          .map((e) => `${e.lip}: ${e.macs.map((m) => testbed.describeMac(m)).join(' and ') || 'no reply'}`)
          .join(', '),
        evidence: getNeighbourEvidence(
          results.map((e) => testbed.segmentTowards(e.from, e.lip)),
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
function findQueryNode(lab: Lab, service: Service): LabNode | undefined {
  const holders = new Set([...getDirectors(lab).map((d) => d.name), ...service.realServers.map((r) => r.node)]);
  const neighbours = lab.nodes.filter((n) => !holders.has(n.name) && findSubnetLink(n, service.vip) !== undefined);
  return neighbours.find((n) => n.kind === 'client') ?? neighbours[0];
}

/**
 * Returns the MAC addresses that the VIP may resolve to: the interface's or the VRRP virtual MAC. The lab file
 * determines which, but a custom configuration may use either.
 */
function getAllowedVipMacs(testbed: Testbed, service: Service, director: LabNode): readonly string[] {
  const interfaceMac = testbed.getVipLink(director, service).mac;
  const vrrp = findVrrpInstanceByAddress(testbed.lab, service.vip);
  const member = vrrp?.members.find((m) => m.node === director.name);
  if (!vrrp || !member) return [interfaceMac];
  const virtualMac = getVirtualMacs(vrrp)[getAddressFamily(service.vip) === 4 ? 0 : 1] ?? interfaceMac;
  // A VIP outside the instance's segment is on that segment's interface, not on the virtual MAC device.
  if (vrrp.vmac !== undefined && getVrrpAddressDevice(director, member, service.vip) === member.device)
    return [virtualMac];
  return director.keepalived || director.setup || director.manual ? [interfaceMac, virtualMac] : [interfaceMac];
}

/** Checks that only the active director replies to ARP or NDP for the VIP. */
export function buildVipOwnerCheck(lab: Lab, service: Service): CheckSpec {
  const querier = findQueryNode(lab, service);
  return {
    id: 'vip.arp',
    subject: service.name,
    expected: `only the active director replies to ${getResolutionProtocol(service.vip)} for ${service.vip}`,
    timeoutMs: 2000,
    intervalMs: 100,
    observe: async (testbed) => {
      if (!querier)
        throw new ObservationError(`the segment of ${service.vip} has no node other than directors and real servers`);
      const director = testbed.getActiveDirector(service);
      const allowedMacs = getAllowedVipMacs(testbed, service, director);
      const { macs, frames } = (await queryNeighbours(testbed, querier, [service.vip])).get(service.vip) ?? NO_REPLIES;
      return {
        ok: macs.length === 1 && macs.every((mac) => allowedMacs.includes(mac)),
        frames: selectEvidenceFrames(
          frames,
          frames.filter((f) => !allowedMacs.includes(f.mac)),
        ),
        actual: `${macs.map((m) => testbed.describeMac(m)).join(' and ') || 'no node'} replied; the active director is ${director.name}`,
        evidence: getNeighbourEvidence([testbed.segmentTowards(querier, service.vip)], service.vip),
      };
    },
  };
}

/** Returns whether any node can send ARP or NDP requests for the VIP. In a routed lab, none is on its segment. */
export function canResolveVip(lab: Lab, service: Service): boolean {
  return findQueryNode(lab, service) !== undefined;
}
