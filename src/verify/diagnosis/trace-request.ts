import type { Lab } from '../../core/model/lab.ts';
import {
  describeMacOwner,
  findNodeByAddress,
  findSubnetLink,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getNode,
  getNodeAddresses,
  getNodeMacs,
  getRequestPorts,
  getServiceClients,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import { modes } from '../../core/modes/index.ts';
import { formatEndpoint, isInNetwork } from '../../core/net/cidr.ts';
import type { Packet, SctpPacket, TcpPacket, UdpPacket } from '../../core/net/packet.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import { getDeletedVip } from '../../nodes/faults/fault.ts';
import { findAddressClaims } from '../analysis/directors.ts';
import { findAdvertSenders } from '../analysis/vrrp-sender.ts';
import { isUnreachableError } from '../checks/forwarding/network-errors.ts';

import type { Suspect, Symptom } from './causes.ts';
import {
  explainElection,
  explainForwardingMethod,
  explainMissingResignation,
  explainSlowRemoval,
  explainTable,
} from './director.ts';
import type { Incident } from './incident.ts';
import { findAddressDevices, isListening, type NodeSnapshot } from './node-settings.ts';

type Frame = TcpPacket | UdpPacket | SctpPacket;

/** A frame of a request or its reply. `from` and `to` are node names, or MAC addresses that belong to no node. */
interface RequestHop {
  readonly frame: Frame;
  readonly from: string;
  readonly to: string;
  readonly isReply: boolean;
}

/** How long a request is followed: until just before TCP retransmits it (RFC 6298). */
const TRACE_WINDOW_US = 900_000;
/** How long a packet may be in flight. */
const MAX_TRANSIT_US = 100_000;

/** Follows the latest request that got no response, and explains its last hop. */
export function traceFailedRequest(incident: Incident): Symptom | undefined {
  const { lab, target: service, recording, failure, fault, directors } = incident;
  const rule = lab.snat.find(({ name }) => name === failure.subject);
  const target = service?.vip ?? (rule && findOutsideAddress(lab, rule));
  if (!target) return undefined;
  const clients = rule ? [getNode(lab, rule.inside)] : getServiceClients(lab, { vip: target });
  const clientNames = clients.map(({ name }) => name);
  const clientMacs = clients.flatMap((client) => getNodeMacs(client));
  const startUs = Math.max(recording.stepStartUs, recording.entries('fault').at(-1)?.timeUs ?? 0);
  const packets = recording.packets({ startUs });
  const frames = packets.filter(isHandshakeOrDatagram);
  const requests = frames
    .filter((p) => p.dst === target && clientMacs.includes(p.srcMac) && !isRefusal(p) && !isSctpControl(p))
    .filter((p) => !service || (p.kind === service.protocol && getRequestPorts(service).includes(p.dstPort)));
  const unrouted = incident.findBadRoutes(clientNames, target);
  if (requests.length === 0 || unrouted.length > 0) {
    const suspects = [
      ...incident.findSuspects(clientNames, 'link', 'firewall'),
      ...unrouted,
      ...explainMissingVip(incident),
    ];
    const nodes = unrouted.length > 0 ? unrouted.map(({ node }) => node) : clientNames;
    return { nodes, observation: `No request to ${target} left ${nodes.join(' or ')}`, suspects };
  }
  if (service && getServiceApp(service).oneWay) return undefined;

  const replies = frames.filter((p) => p.src === target && clientMacs.includes(p.dstMac) && !isSctpControl(p));
  const repliesByClient = new Map(replies.reverse().map((p) => [formatEndpoint(p.dst, p.dstPort), p]));
  const rejected = packets.filter(isUnreachableError).flatMap((p) => p.quotedPacket ?? []);
  const lost = requests.findLast(({ src, srcPort, timeUs }) => {
    const reply = repliesByClient.get(formatEndpoint(src, srcPort));
    // A recent request may still be in flight, unless an ICMP error has ended it.
    if (!reply)
      return timeUs < recording.nowUs - MAX_TRANSIT_US || rejected.some((p) => p.src === src && p.srcPort === srcPort);
    return isRefusal(reply) || reply.timeUs > timeUs + TRACE_WINDOW_US;
  });
  if (!lost) return undefined;
  const hops = followRequest(incident, lost, frames);
  // The capture has the frames that a link fault then drops, so the next node may never have seen the last one.
  const final = hops.at(-1);
  const isDropped = fault && final?.from === fault.node && fault.segments.includes(final.frame.segment);
  if (isDropped) hops.pop();
  const last = hops.at(-1);
  const request = `The request from ${formatEndpoint(lost.src, lost.srcPort)} to ${formatEndpoint(lost.dst, lost.dstPort)}`;
  if (!last) {
    if (!isDropped) return undefined;
    const text = `${fault.text} drops more requests than the step's "outage" allows`;
    const suspects: Suspect[] = [{ cause: 'expectation', node: fault.node, text }];
    return { nodes: [fault.node], observation: `${request} did not get past the link of ${fault.node}`, suspects };
  }
  const path = [hops[0]?.from, ...hops.map((hop) => hop.to)].join(' → ');
  const outcome = last.isReply ? `the reply from ${last.frame.src} ended at ${last.to}` : `it ended at ${last.to}`;
  const balancer = hops.find((hop) => directors.includes(hop.from))?.from;
  const strayReply = hops.find((hop) => hop.isReply && hop.to !== balancer && directors.includes(hop.to));
  return {
    nodes: [lab.nodes.some(({ name }) => name === last.to) ? last.to : last.from],
    observation: `${request} took the path ${path}, and ${outcome}`,
    suspects: [
      // A packet that the director forwards wrongly is only dropped further on.
      ...incident.findSuspects(
        balancer ? [balancer] : [],
        'forwarding-method',
        'translation',
        'dpvs-network',
        'duplicate-address',
      ),
      ...(balancer ? explainForwardingMethod(incident, balancer) : []),
      ...incident.findSuspects([last.from], 'neighbour'),
      ...(balancer ? explainBypass(incident, hops) : []),
      ...(strayReply ? explainStrayReply(incident, strayReply) : []),
      ...(last.isReply ? explainLostReply(incident, last, balancer) : explainLostRequest(incident, last, balancer)),
    ],
  };
}

/** Finds a real server that sends its reply to a router, although the director must translate it and is next to it. */
function explainBypass(incident: Incident, hops: readonly RequestHop[]): readonly Suspect[] {
  const { lab, service, directors } = incident;
  const [first, ...others] = hops.filter(({ isReply }) => isReply);
  if (!first || !service || modes[service.mode].forwardingPath.replySender === 'real-server') return [];
  const isAdjacent = directors.some((name) => findSubnetLink(getNode(lab, name), first.frame.src));
  if (!isAdjacent || [first, ...others].some(({ to }) => directors.includes(to))) return [];
  const servers = [...new Set([first.from, ...listServerNodes(incident)])];
  const getRoute = (node: string) => incident.findBadRoutes([node], first.frame.dst, () => true)[0];
  return servers.flatMap((node) => (getRoute(node)?.text === getRoute(first.from)?.text && getRoute(node)) || []);
}

/** Explains a reply that reached another director than its request did. That director cannot translate it. */
function explainStrayReply(incident: Incident, { frame, to }: RequestHop): readonly Suspect[] {
  const { lab, service, recording, directors, fault } = incident;
  const front = service && findVrrpInstanceByAddress(lab, service.vip);
  const adverts = recording.packets({ endUs: frame.timeUs }, 'control');
  const gateway = lab.vrrp.find(
    (vrrp) =>
      vrrp !== front &&
      vrrp.segment === frame.segment &&
      (vrrp.sync === undefined || vrrp.sync !== front?.sync) &&
      findAdvertSenders(lab, vrrp, adverts)[0]?.node.name === to,
  );
  const twoMasters = incident.findSuspects(directors, 'vrrp-advert');
  if (!front || !gateway || fault?.node !== to) return twoMasters;
  const text = `${gateway.name} has not failed over with ${front.name}, so the real servers reply to the wrong director`;
  return [...twoMasters, { cause: 'vrrp-sync', node: to, text }];
}

function findOutsideAddress(lab: Lab, { outside, destination, to }: SnatRule): string | undefined {
  return getNodeAddresses(getNode(lab, outside)).find((address) =>
    destination ? isInNetwork(address, destination) : getAddressFamily(address) === getAddressFamily(to),
  );
}

function isHandshakeOrDatagram(p: Packet): p is Frame {
  return p.kind === 'tcp' ? p.syn || p.rst : p.kind === 'udp' || p.kind === 'sctp';
}

/** An SCTP request is part of the handshake, so only DATA shows that it got a response. INIT ACK does not. */
function isSctpControl(p: Frame): boolean {
  return p.kind === 'sctp' && p.chunk === 'other';
}

function hasSctpData(p: Frame): boolean {
  return p.kind === 'sctp' && p.chunk === 'data';
}

function isRefusal(p: Frame): boolean {
  return (p.kind === 'tcp' && p.rst) || (p.kind === 'sctp' && p.chunk === 'abort');
}

/** Chains the frames that carry a request and its reply from node to node, across address translation. */
function followRequest(incident: Incident, request: Frame, frames: readonly Frame[]): RequestHop[] {
  const clientPorts = new Set([request.srcPort]);
  const hops: RequestHop[] = [];
  for (const frame of frames.slice(frames.indexOf(request))) {
    if (frame.timeUs > request.timeUs + TRACE_WINDOW_US) break;
    if (frame.kind !== request.kind || (hasSctpData(request) && isSctpControl(frame))) continue;
    const previous = hops.at(-1);
    if (previous && isTranslation(incident.lab, previous, frame)) clientPorts.add(frame.srcPort);
    const isReply = clientPorts.has(frame.dstPort);
    if (!isReply && !clientPorts.has(frame.srcPort)) continue;
    if (isRefusal(frame)) break;
    const [from, to] = [findMacOwner(incident, frame.srcMac), findMacOwner(incident, frame.dstMac)];
    const isRepeat = hops.some((hop) => hop.from === from && hop.isReply === isReply);
    if (!isRepeat && from === (previous?.to ?? from)) hops.push({ frame, from, to, isReply });
  }
  return hops;
}

function bypassesKernel(node: LabNode): boolean {
  return node.kind === 'director' && getDriver(node).ports !== undefined;
}

/** Returns whether a frame continues a request with another source port. */
function isTranslation(lab: Lab, { frame: received, to, isReply }: RequestHop, frame: Frame): boolean {
  if (isReply) return false;
  if (frame.kind === 'tcp' && received.kind === 'tcp' && frame.seq === received.seq) return true;
  // DPVS also changes the sequence number, which leaves only the order of the frames.
  const director = lab.nodes.find((node) => node.name === to && bypassesKernel(node));
  const sources = director ? [...director.lips.map((lip) => lip.address), ...lab.snat.map((rule) => rule.to)] : [];
  return sources.includes(frame.src) && frame.timeUs < received.timeUs + MAX_TRANSIT_US;
}

/** Returns the node that has a MAC address. A virtual MAC belongs to the director that has the VIP. */
function findMacOwner({ lab, service, snapshots }: Incident, mac: string): string {
  const owners = lab.nodes.filter((node) => getNodeMacs(node, lab).includes(mac)).map(({ name }) => name);
  const holder = [...snapshots.values()].find(
    (s) => owners.includes(s.node) && service && findAddressDevices(s, service.vip).length > 0,
  );
  return holder?.node ?? owners[0] ?? describeMacOwner(lab, mac);
}

/** Explains why no director can be reached at the VIP. */
export function explainMissingVip(incident: Incident): readonly Suspect[] {
  return [
    ...incident.findSuspects(incident.directors, 'link', 'address', 'dpvs-network', 'program', 'routing'),
    ...explainElection(incident),
  ];
}

/** @param balancer The director that forwarded the request, if it got that far. */
function explainLostRequest(incident: Incident, hop: RequestHop, balancer: string | undefined): readonly Suspect[] {
  const { service, fault, directors, lab } = incident;
  const { frame, to } = hop;
  const hasFault = incident.isFaulty(to) && !['reload', 'flush', 'delvip'].includes(fault?.kind ?? '');
  const servers = service?.realServers ?? [];
  if (incident.target && !balancer && directors.includes(to)) {
    const stale = explainStaleNeighbour(incident, hop);
    if (hasFault || stale.length > 0)
      return [
        ...explainUnannouncedVip(incident, hop),
        ...explainMissingResignation(incident),
        ...incident.findSuspects([to], 'duplicate-address'),
        ...explainElection(incident),
        ...stale,
        ...incident.findSuspects([to], 'link'),
      ];
    const entry = service?.entry;
    const tableProblems = explainTable(incident, [to]);
    return [
      ...explainDeletedVip(incident, hop),
      ...incident.findSuspects([to], 'vip-dropped', 'dpvs-network', 'link', 'address', 'duplicate-address'),
      ...(service ? [] : explainSilentServer(incident, hop)),
      ...incident
        .findSuspects([to], 'failure-handling')
        .filter(({ text }) => tableProblems.length > 0 && text.includes('sorry_server')),
      ...tableProblems,
      ...servers.flatMap(({ address }) => incident.findBadRoutes([to], address)),
      ...(servers.some(({ node }) => incident.isFaulty(node)) ? explainSlowRemoval(incident, [to]) : []),
      ...incident.findSuspects([to], 'rp-filter', 'firewall', 'forwarding-method', 'translation'),
      ...incident.findSuspects(
        servers.map(({ node }) => node),
        'link',
        'address',
      ),
      ...(entry?.kind === 'mark' ? explainMissingMark(incident, to, entry.mark) : []),
    ];
  }
  if (!servers.some(({ node }) => node === to) && findNodeByAddress(lab, frame.dst)?.name !== to)
    return [...explainRouter(incident, hop), ...(balancer ? [] : explainMissingVip(incident))];
  return hasFault && balancer ? explainSlowRemoval(incident, [balancer]) : explainSilentServer(incident, hop);
}

function explainDeletedVip({ fault, snapshots }: Incident, { frame, to }: RequestHop): readonly Suspect[] {
  const snapshot = snapshots.get(to);
  if (fault?.kind !== 'delvip' || fault.node !== to || getDeletedVip(fault) !== frame.dst) return [];
  if (snapshot && findAddressDevices(snapshot, frame.dst).length > 0) return [];
  return [{ cause: 'address', node: to, text: `nothing has restored the deleted VIP ${frame.dst}` }];
}

export function explainMissingMark({ snapshots }: Incident, node: string, mark: number): readonly Suspect[] {
  const output = snapshots.get(node)?.output;
  const setsMark = new RegExp(`mark (set )?(${mark}|0x0*${mark.toString(16)})\\b`);
  if (!output || setsMark.test(output.filters + output.iptables + output.nftables)) return [];
  return [{ cause: 'mark', node, text: `no firewall rule or tc filter sets mark ${mark}` }];
}

function explainStaleNeighbour(
  { lab, instances, recording }: Incident,
  { frame, from, to }: RequestHop,
): readonly Suspect[] {
  const vrrp = instances.find(({ addresses }) => addresses.some(({ address }) => address === frame.dst));
  const [master] = vrrp
    ? findAdvertSenders(lab, vrrp, recording.packets({ endUs: frame.timeUs - MAX_TRANSIT_US }))
    : [];
  if (!master || master.node.name === to) return [];
  const text = `the next hop for ${frame.dst} is still ${to}, although ${master.node.name} is master`;
  return [{ cause: 'stale-neighbour', node: from, text }];
}

function explainSilentServer(incident: Incident, { frame, to }: RequestHop): readonly Suspect[] {
  const snapshot = incident.snapshots.get(to);
  const isClosed = snapshot && frame.kind !== 'sctp' && !isListening(snapshot, frame.dst, frame.dstPort);
  const text = `nothing listens on ${formatEndpoint(frame.dst, frame.dstPort)}`;
  const hasDeadGateway = (route: string) => {
    const gateway = / via (\S+)/.exec(route)?.[1];
    const isHeld = (s: NodeSnapshot) =>
      findAddressDevices(s, gateway ?? '').length > 0 || bypassesKernel(getNode(incident.lab, s.node));
    return gateway !== undefined && ![...incident.snapshots.values()].some(isHeld);
  };
  return [
    ...incident.findSuspects([to], 'link', 'address', 'prefix', 'rp-filter', 'program'),
    ...(isClosed ? [{ cause: 'listener' as const, node: to, text }] : []),
    ...incident.findBadRoutes([to], frame.src),
    ...incident.findSuspects([to], 'firewall'),
    // The reply is not sent if its next hop, such as a LIP, cannot be resolved.
    ...incident.findSuspects(incident.directors, 'address', 'vrrp-address'),
    ...incident.findBadRoutes([to, ...listServerNodes(incident)], frame.src, hasDeadGateway),
  ];
}

function listServerNodes({ service }: Incident): readonly string[] {
  return service?.realServers.map(({ node }) => node) ?? [];
}

function explainRouter(incident: Incident, { frame, to }: RequestHop): readonly Suspect[] {
  return [
    ...incident.findSuspects([to], 'forwarding', 'link', 'rp-filter', 'translation', 'dpvs-network', 'routing'),
    ...incident.findBadRoutes([to], (frame.outer ?? frame).dst),
    ...incident.findSuspects([to], 'firewall'),
  ];
}

function explainLostReply(incident: Incident, hop: RequestHop, balancer: string | undefined): readonly Suspect[] {
  const { lab, service, fault } = incident;
  const { frame, from, to } = hop;
  const kind = lab.nodes.find(({ name }) => name === to)?.kind;
  // The reply did arrive, but late or after a reset.
  if (frame.src === service?.vip && findNodeByAddress(lab, frame.dst)?.name === to) return [];
  const isDirect = service !== undefined && modes[service.mode].forwardingPath.replySender === 'real-server';
  if (service?.ops && !isDirect && balancer)
    return [{ cause: 'ops', node: balancer, text: 'one-packet scheduling keeps no entry to translate the reply with' }];
  const isDetour = isDirect && lab.nodes.some((node) => node.name === from && findSubnetLink(node, frame.dst));
  if ((kind === 'director' || kind === 'switch') && to !== fault?.node && !isDetour) {
    const isMartian = kind === 'director' && frame.src === service?.vip;
    return [...explainRouter(incident, hop), ...(isMartian ? incident.findSuspects([to], 'accept-local') : [])];
  }
  return [
    ...incident.findSuspects(incident.directors, 'vrrp-address'),
    ...incident.findBadRoutes([from, ...listServerNodes(incident)], frame.dst, () => true),
  ];
}

/** Finds a director that has a VIP without VRRP, but never told its neighbours. */
function explainUnannouncedVip(
  { lab, recording, snapshots, directors }: Incident,
  { frame, to }: RequestHop,
): readonly Suspect[] {
  if (findVrrpInstanceByAddress(lab, frame.dst)) return [];
  const claims = findAddressClaims(
    recording.packets({ startUs: recording.entries('fault').at(-1)?.timeUs ?? 0 }, 'control'),
    [frame.dst],
  );
  return directors.flatMap((node): Suspect[] => {
    const snapshot = snapshots.get(node);
    const isSilent = node !== to && !claims.some((p) => getNodeMacs(getNode(lab, node)).includes(p.srcMac));
    const method = getAddressFamily(frame.dst) === 4 ? 'gratuitous ARP' : 'neighbour advertisement';
    const text = `${frame.dst} was added without a ${method}, so its neighbours still send to ${to}`;
    return isSilent && snapshot && findAddressDevices(snapshot, frame.dst)[0]
      ? [{ cause: 'unannounced', node, text }]
      : [];
  });
}
