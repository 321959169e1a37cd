import { ObservationError } from '../../../core/errors/observation-error.ts';
import { getCheckId } from '../../../core/model/checks.ts';
import { findFloatingAddress, getAddressMoveBudget } from '../../../core/model/cloud.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  describeMacOwner,
  findDirectLink,
  findSubnetLink,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getDirectors,
  getEgressLinkOrFirst,
  getLinkSegment,
  getLinks,
  getNodeMacs,
  getServiceLips,
  getVirtualMacs,
  getVrrpAddressDevice,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { Service, VirtualService } from '../../../core/model/service.ts';
import { isAlikeService } from '../../../core/model/service-classes.ts';
import type { Fault } from '../../../core/model/step.ts';
import type { Packet } from '../../../core/net/packet.ts';
import { formatList, pluralize } from '../../../core/text/format.ts';
import { memoize } from '../../../core/util/memoize.ts';
import { readFileText } from '../../../nodes/base/node-config.ts';
import { readOwnersAction } from '../../actions/floating-addresses.ts';
import { ARP_REPLY_TIMEOUT_MS, createArpRequestAction, createNeighbourQueryAction } from '../../actions/neighbours.ts';
import { findAddressClaims, getActiveDirector, getEgressSegment } from '../../analysis/directors.ts';
import { citeFrames, getRealServerNodes } from '../../analysis/traffic.ts';
import { listFaultNodes } from '../../prediction/phases.ts';
import type { State } from '../../prediction/state.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Evaluation, passIf, planCheck, type Stage } from '../check.ts';

/** How long an address may take to resolve in a lab that has just started. */
const RESOLVE_TIMEOUT_MS = 2000;

/** Returns the ARP or NDP replies that a node received for an address, each with the MAC address that it names. */
export function findNeighbourReplies(packets: readonly Packet[], querier: LabNode, address: string) {
  return findAddressClaims(packets, [address])
    .filter((p) => (p.kind !== 'arp' || p.op === 'reply') && getNodeMacs(querier).includes(p.dstMac))
    .map((p) => ({ ...p, mac: p.kind === 'arp' ? p.senderMac : p.srcMac }));
}

/** Returns who replied for an address, and whether that was a single one of the allowed MAC addresses. */
function resolveOwner(lab: Lab, replies: ReturnType<typeof findNeighbourReplies>, allowedMacs: readonly string[]) {
  const wrong = replies.filter((p) => !allowedMacs.includes(p.mac));
  const owners = [...new Set(replies.map((p) => p.mac))].map((mac) => describeMacOwner(lab, mac));
  return { replies, wrong, owners: formatList(owners), isCorrect: owners.length === 1 && wrong.length === 0 };
}

/** Checks that real servers can resolve each LIP to its director. Otherwise their replies cannot be delivered. */
export function planLipOwnerCheck(lab: Lab, service: VirtualService): Stage {
  const realServers = getRealServerNodes(lab, service);
  const lips = getDirectors(lab).flatMap((director) =>
    getServiceLips(director, service).flatMap(({ address }) => {
      const querier = realServers.find((r) => findSubnetLink(r, address));
      return querier ? { director, address, querier } : [];
    }),
  );
  if (lips.length === 0) return {};
  const expected = `each LIP resolves to its own director: ${lips.map((l) => `${l.address} on ${l.director.name}`).join(', ')}`;
  const check = { id: getCheckId(service.mode, 'lip'), subject: service.name, expected, waitMs: RESOLVE_TIMEOUT_MS };
  return planCheck(createNeighbourQueryAction(lips), check, (query, recording) => {
    const packets = recording.packets(query);
    const results = lips.map(({ director, address, querier }) => {
      const replies = findNeighbourReplies(packets, querier, address);
      return { address, ...resolveOwner(lab, replies, [getEgressLinkOrFirst(director, address).mac]) };
    });
    return {
      verdict: passIf(results.every((r) => r.isCorrect)),
      actual: results.map((r) => `${r.address}: ${r.owners || 'no reply'}`).join(', '),
      ...citeFrames(
        results.flatMap((r) => r.replies),
        results.flatMap((r) => r.wrong),
      ),
    };
  });
}

/** Returns a node that reaches an address without a router and does not hold it itself: a client if possible. */
function findQueryNode(lab: Lab, vip: string, faults: readonly Fault[]): LabNode | undefined {
  const excluded = [
    ...getDirectors(lab).map((d) => d.name),
    ...lab.services.flatMap((s) => (s.vip === vip ? s.realServers.map((r) => r.node) : [])),
    ...faults.flatMap(listFaultNodes),
  ];
  const neighbours = lab.nodes.filter((n) => !excluded.includes(n.name) && findDirectLink(n, vip) !== undefined);
  return neighbours.find((n) => n.kind === 'client') ?? neighbours[0];
}

const mentionsVmac = memoize(({ keepalived, files }: LabNode): boolean =>
  [keepalived, ...Object.values(files)].some((file) => /^[^#!\n]*\buse_vmac\b/m.test(readFileText(file))),
);

/**
 * Returns the MAC addresses that the VIP may resolve to: the interface's or the VRRP virtual MAC. The lab file
 * determines which, but a custom configuration may use either.
 */
export function getAllowedVipMacs(lab: Lab, vip: string, director: LabNode, segment: string): readonly string[] {
  const vrrp = findVrrpInstanceByAddress(lab, vip);
  const member = vrrp?.members.find((m) => m.node === director.name);
  const device = member && getVrrpAddressDevice(director, member, vip);
  const links = getLinks(director);
  const interfaceMac = (
    links.find((l) => l.name === device) ??
    findDirectLink(director, vip) ??
    // A segment can have several subnets, and the director needs no address of its own in that of the VIP.
    links.find((l) => getLinkSegment(director, l) === segment)
  )?.mac;
  if (interfaceMac === undefined) return [];
  if (!vrrp || !member) return [interfaceMac];
  const virtualMac = getVirtualMacs(vrrp)[getAddressFamily(vip) === 4 ? 0 : 1] ?? interfaceMac;
  // The directors need not agree on `use_vmac`, and no lab file says which of them is right.
  const mayDisagree = vrrp.vmac !== undefined && director.keepalived && lab.hasDerivedScenario;
  if (mayDisagree && !mentionsVmac(director)) return [interfaceMac];
  // A VIP outside the instance's segment is on that segment's interface, not on the virtual MAC device.
  if (vrrp.vmac !== undefined && device === member.device) return [virtualMac];
  return director.keepalived || director.setup || director.manual ? [interfaceMac, virtualMac] : [interfaceMac];
}

/** Checks that a floating address is assigned to the master. Without VRRP, only requests can tell where it belongs. */
function planAssignmentCheck(lab: Lab, subject: string, vip: string, description: string): Stage {
  if (!findVrrpInstanceByAddress(lab, vip)) return {};
  const expected = `the cloud delivers ${vip} to the active director${description}`;
  const check = { id: 'vip.assigned', subject, expected, waitMs: getAddressMoveBudget(lab, [vip])?.ms ?? 0 } as const;
  return planCheck(readOwnersAction, check, ({ value }, recording) => {
    const [owner = 'no node', next] = value[vip] ?? [];
    const { name } = getActiveDirector(recording, { vip });
    const actual = `${vip} is assigned to ${owner}${next ? ` and moving to ${next}` : ''}; the active director is ${name}`;
    return { verdict: passIf(owner === name && !next), actual, value: owner };
  });
}

/**
 * Checks that only the active director replies to ARP or NDP for an address, if any node is on its segment. In a cloud,
 * the assignment counts instead.
 */
export function planVipOwnerCheck(
  lab: Lab,
  { name, vip }: Pick<Service, 'name' | 'vip'>,
  { faults, description }: State,
): Stage {
  if (findFloatingAddress(lab, vip)) return planAssignmentCheck(lab, name, vip, description);
  const querier = findQueryNode(lab, vip, faults);
  if (!querier || !getDirectors(lab)[0]) return {};
  const query = createNeighbourQueryAction([{ querier, address: vip }]);
  const evaluate = (recording: Recording): Evaluation => {
    const director = getActiveDirector(recording, { vip });
    const packets = recording.packets(recording.result(query));
    const allowedMacs = getAllowedVipMacs(lab, vip, director, getEgressSegment(querier, vip));
    const replies = findNeighbourReplies(packets, querier, vip);
    // A blank director may have devices with MAC addresses of their own.
    const unknownMacs = replies.flatMap(({ mac }) => (lab.nodes.some((n) => getNodeMacs(n).includes(mac)) ? [] : mac));
    const result = resolveOwner(lab, replies, [...allowedMacs, ...(director.isBlank ? unknownMacs : [])]);
    return {
      verdict: passIf(result.isCorrect),
      actual: `${result.owners || 'no node'} replied; the active director is ${director.name}`,
      // A second owner may reply too late for one query, so it must not get another chance to.
      final: result.wrong.length > 0,
      ...citeFrames(result.replies, result.wrong),
    };
  };
  const expected = `only the active director replies to ${getAddressFamily(vip) === 4 ? 'ARP' : 'neighbour discovery'} for ${vip}${description}`;
  // The representative of an alike service has already waited.
  const waitMs = isAlikeService(lab, name) ? 0 : RESOLVE_TIMEOUT_MS;
  const check = { id: 'vip.arp', subject: name, expected, waitMs, evaluate } as const;
  return { actions: [query], checks: [check] };
}

/** Names the virtual server that has an address, if the files assign it to no director. */
function explainSilence({ findings = [] }: Lab, address: string): string {
  const cause = findings.find(({ actual }) => actual.endsWith(`add ${address} to virtual_ipaddress`));
  return `no node responds to ARP for this address${cause ? `. ${cause.actual}` : ''}`;
}

/** Sends one ARP request and counts the replies. */
export function planArpRepliesCheck(lab: Lab, querier: LabNode, address: string, count: number): Stage {
  const request = createArpRequestAction(querier, address);
  const evaluate = (recording: Recording): Evaluation => {
    const packets = recording.packets({ startUs: recording.result(request).startUs });
    const sent = packets.find(
      (p) => p.kind === 'arp' && p.target === address && getNodeMacs(querier).includes(p.srcMac),
    );
    if (!sent) throw new ObservationError(`${querier.name} sent no ARP request`);
    const window = { startUs: sent.timeUs, endUs: sent.timeUs + 1000 * ARP_REPLY_TIMEOUT_MS };
    const replies = findNeighbourReplies(recording.packets(window), querier, address);
    const senders = replies.map(({ mac }) => `${describeMacOwner(lab, mac)} with ${mac}`);
    const nodes = lab.nodes.filter((node) => findSubnetLink(node, address)).map((node) => node.name);
    return {
      verdict: recording.nowUs < window.endUs ? 'inconclusive' : passIf(replies.length === count),
      actual:
        senders.length > 0
          ? `${pluralize(senders.length, 'ARP response')}, from ${formatList(senders)}`
          : explainSilence(lab, address),
      timing: replies.length < count ? { ...window, nodes, delayMs: ARP_REPLY_TIMEOUT_MS } : undefined,
      ...citeFrames([sent, ...replies]),
    };
  };
  const expected = `one ARP request from ${querier.name} for ${address} gets ${count === 1 ? 'one reply' : `${count} replies`}`;
  const check = { id: 'arp.replies', subject: address, expected, waitMs: ARP_REPLY_TIMEOUT_MS, evaluate } as const;
  return { waitingFor: `ARP replies for ${address}`, actions: [request], checks: [check] };
}
