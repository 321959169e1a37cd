import { getDeletedVip } from '../../cluster/faults/fault.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findSubnetLink,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getDomainVips,
  getNode,
  getNodeAddresses,
  getRequestPorts,
  getRoutingDomains,
  getServiceClients,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import { modes } from '../../core/modes/index.ts';
import { formatEndpoint, isInNetwork } from '../../core/net/cidr.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { findAddressClaims } from '../analysis/directors.ts';
import {
  type ConnectionHop,
  type Hop,
  isRefusal,
  isRequestFrame,
  isSctpControl,
  MAX_TRANSIT_US,
  TRACE_WINDOW_US,
  type TransportPacket,
  toHops,
  traceRequest,
} from '../analysis/hops.ts';
import { getDestinationEndpoint, getSourceEndpoint } from '../analysis/traffic.ts';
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
import { explainEarlyElection } from './maintenance.ts';

/** Follows the latest request that got no response, and explains its last hop. */
export function traceFailedRequest(incident: Incident): Symptom | undefined {
  const { lab, target: service, recording, failure } = incident;
  const rule = lab.snat.find(({ name }) => name === failure.subject);
  const target = service?.vip ?? (rule && findOutsideAddress(lab, rule));
  if (!target) return undefined;
  const clients = rule ? [rule.inside] : getServiceClients(lab, { vip: target }).map(({ name }) => name);
  const packets = recording.packets({ startUs: Math.max(recording.stepStartUs, incident.faultChangeUs) });
  const hops = toHops(recording, packets.filter(isRequestFrame)).filter(({ frame }) => !isSctpControl(frame));
  const requests = hops
    .flatMap(({ frame, from }) => (frame.dst === target && clients.includes(from) && !isRefusal(frame) ? frame : []))
    .filter((p) => !service || (p.kind === service.protocol && getRequestPorts(service).includes(p.dstPort)));
  const unrouted = incident.findBadRoutes(clients, target);
  if (requests.length === 0 || unrouted.length > 0) {
    const suspects = [
      ...incident.findSuspects(clients, 'link', 'firewall'),
      ...unrouted,
      ...explainMissingVip(incident),
    ];
    const nodes = unrouted.length > 0 ? unrouted.map(({ node }) => node) : clients;
    return { nodes, observation: `No request to ${target} left ${nodes.join(' or ')}`, suspects };
  }
  if (service && getServiceApp(service).oneWay) return undefined;

  const replies = hops.flatMap(({ frame, to }) => (frame.src === target && clients.includes(to) ? frame : []));
  const repliesByClient = new Map(replies.reverse().map((p) => [getDestinationEndpoint(p), p]));
  const rejected = packets.filter(isUnreachableError).flatMap((p) => p.quotedPacket ?? []);
  const permittedUntilUs = findPermittedOutageEndUs(incident);
  // A connection that began earlier still retransmits.
  const excused = new Set(requests.filter(({ timeUs }) => timeUs < permittedUntilUs).map(getSourceEndpoint));
  const lost = requests.findLast(({ src, srcPort, timeUs }) => {
    if (excused.has(formatEndpoint(src, srcPort))) return false;
    const reply = repliesByClient.get(formatEndpoint(src, srcPort));
    // A recent request may still be in flight, unless an ICMP error has ended it.
    if (!reply)
      return timeUs < recording.nowUs - MAX_TRANSIT_US || rejected.some((p) => p.src === src && p.srcPort === srcPort);
    return isRefusal(reply) || reply.timeUs > timeUs + TRACE_WINDOW_US;
  });
  return lost && explainPath(incident, lost);
}

/** Returns the time before which a lost request has broken no rule: the end of the budget, or of an outage that was judged earlier. */
function findPermittedOutageEndUs(incident: Incident): number {
  const { recording, failure, faultChangeUs } = incident;
  const { budgetMs = /\.(outage|impact)$/.test(failure.id) ? incident.findBudget()?.ms : undefined, errorMs = 0 } =
    failure.metrics ?? {};
  if (budgetMs !== undefined) return faultChangeUs + 1000 * (budgetMs - errorMs);
  const judged = recording
    .entries('checkpoint')
    .findLast(({ timeUs, checks }) => timeUs < recording.nowUs && checks.some((key) => /^\w+\.outage /.test(key)));
  return judged?.timeUs ?? 0;
}

function explainPath(incident: Incident, lost: TransportPacket): Symptom | undefined {
  const { lab, recording, fault, directors } = incident;
  const hops = traceRequest(recording, lost);
  // The capture has the frames that a link fault then drops, so the next node may never have seen the last one.
  const final = hops.at(-1);
  const isDropped = fault && final?.from === fault.node && fault.segments.includes(final.frame.segment);
  if (isDropped) hops.pop();
  const last = hops.at(-1);
  const request = `The request from ${getSourceEndpoint(lost)} to ${getDestinationEndpoint(lost)}`;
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
      ...(balancer ? explainForwarding(incident, balancer) : []),
      ...incident.findSuspects([last.from], 'neighbour'),
      ...(balancer ? explainBypass(incident, hops) : []),
      ...(strayReply ? explainStrayReply(incident, strayReply) : []),
      ...(last.isReply ? explainLostReply(incident, last, balancer) : explainLostRequest(incident, last, balancer)),
    ],
  };
}

/** A packet that the director forwards wrongly is only dropped further on. */
function explainForwarding(incident: Incident, director: string): readonly Suspect[] {
  return [
    ...incident.findSuspects([director], 'forwarding-method', 'translation', 'dpvs-network', 'duplicate-address'),
    ...explainForwardingMethod(incident, director),
  ];
}

/** Finds a real server that sends its reply to a router, although the director must translate it and is next to it. */
function explainBypass(incident: Incident, hops: readonly ConnectionHop[]): readonly Suspect[] {
  const { lab, service, directors } = incident;
  const [first, ...others] = hops.filter(({ isReply }) => isReply);
  if (!first || !service || modes[service.mode].forwardingPath.replySender === 'real-server') return [];
  const isAdjacent = directors.some((name) => findSubnetLink(getNode(lab, name), first.frame.src));
  if (!isAdjacent || [first, ...others].some(({ to }) => directors.includes(to))) return [];
  const servers = [...new Set([first.from, ...incident.servers])];
  const getRoute = (node: string) => incident.findBadRoutes([node], first.frame.dst, () => true)[0];
  return servers.flatMap((node) => (getRoute(node)?.text === getRoute(first.from)?.text && getRoute(node)) || []);
}

/** Explains a reply that reached another director than its request did. That director cannot translate it. */
function explainStrayReply(incident: Incident, { frame, to }: Hop): readonly Suspect[] {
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

/** Explains why no director can be reached at the VIP. */
export function explainMissingVip(incident: Incident): readonly Suspect[] {
  return [
    ...incident.findSuspects(incident.directors, 'link', 'address', 'dpvs-network', 'program', 'routing'),
    ...explainElection(incident),
  ];
}

/** @param balancer The director that forwarded the request, if it got that far. */
function explainLostRequest(incident: Incident, hop: Hop, balancer: string | undefined): readonly Suspect[] {
  const { service, fault, directors, servers, lab } = incident;
  const { frame, to } = hop;
  const hasFault = incident.isFaulty(to) && !['reload', 'flush', 'delete-vip'].includes(fault?.kind ?? '');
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
        .filter(({ setting }) => tableProblems.length > 0 && setting?.keyword === 'sorry_server'),
      ...tableProblems,
      ...(service?.realServers ?? []).flatMap(({ address }) => incident.findBadRoutes([to], address)),
      ...(servers.some((node) => incident.isFaulty(node)) ? explainSlowRemoval(incident, [to]) : []),
      ...incident.findSuspects([to], 'rp-filter', 'firewall', 'forwarding-method', 'translation'),
      ...incident.findSuspects(servers, 'link', 'address'),
      ...(entry?.kind === 'mark' ? explainMissingMark(incident, to, entry.mark) : []),
    ];
  }
  if (!servers.includes(to) && findNodeByAddress(lab, frame.dst)?.name !== to)
    return [...explainRouter(incident, hop), ...(balancer ? [] : explainMissingVip(incident))];
  return hasFault && balancer ? explainSlowRemoval(incident, [balancer]) : explainSilentServer(incident, hop);
}

function explainDeletedVip(incident: Incident, { frame, to }: Hop): readonly Suspect[] {
  const { fault } = incident;
  const isDeleted = fault?.kind === 'delete-vip' && fault.node === to && getDeletedVip(fault) === frame.dst;
  if (!isDeleted || incident.hasAddress(to, frame.dst)) return [];
  return [{ cause: 'address', node: to, text: `nothing has restored the deleted VIP ${frame.dst}` }];
}

export function explainMissingMark({ snapshots }: Incident, node: string, mark: number): readonly Suspect[] {
  const output = snapshots.get(node)?.output;
  const setsMark = new RegExp(`mark (set )?(${mark}|0x0*${mark.toString(16)})\\b`);
  if (!output || setsMark.test(output.filters + output.iptables + output.nftables)) return [];
  return [{ cause: 'mark', node, text: `no firewall rule or tc filter sets mark ${mark}` }];
}

function explainStaleNeighbour(incident: Incident, { frame, from, to }: Hop): readonly Suspect[] {
  const { lab, instances, recording } = incident;
  const vrrp = instances.find(({ addresses }) => addresses.some(({ address }) => address === frame.dst));
  const [master] = vrrp
    ? findAdvertSenders(lab, vrrp, recording.packets({ endUs: frame.timeUs - MAX_TRANSIT_US }, 'control'))
    : [];
  if (!master || master.node.name === to) return [];
  // A director that is master for a moment announces the VIP too.
  const elections = explainEarlyElection(incident).filter(({ node }) => node === to);
  if (elections.length > 0) return elections;
  const text = `the next hop for ${frame.dst} is still ${to}, although ${master.node.name} is master`;
  return [{ cause: 'stale-neighbour', node: from, text }];
}

function explainSilentServer(incident: Incident, { frame, to }: Hop): readonly Suspect[] {
  const isClosed = frame.kind !== 'sctp' && incident.isPortClosed(to, frame.dst, frame.dstPort);
  const text = `nothing listens on ${getDestinationEndpoint(frame)}`;
  const hasDeadGateway = (route: string) => {
    const gateway = / via (\S+)/.exec(route)?.[1];
    return gateway !== undefined && !mayExist(incident, gateway);
  };
  return [
    ...incident.findSuspects([to], 'link', 'address', 'prefix', 'rp-filter', 'program'),
    ...(isClosed ? [{ cause: 'listener' as const, node: to, text }] : []),
    ...incident.findBadRoutes([to], frame.src),
    ...incident.findSuspects([to], 'firewall'),
    // The reply is not sent if its next hop, such as a LIP, cannot be resolved.
    ...incident.findSuspects(incident.directors, 'address', 'vrrp-address'),
    ...incident.findBadRoutes([to, ...incident.servers], frame.src, hasDeadGateway),
  ];
}

/** Returns whether any node may have an address. A snapshot does not show the addresses on the ports of DPVS. */
function mayExist(incident: Incident, address: string): boolean {
  const hasOwnPorts = (node: LabNode) => node.kind === 'director' && getDriver(node).ports !== undefined;
  return [...incident.snapshots.keys()].some(
    (n) => incident.hasAddress(n, address) || hasOwnPorts(getNode(incident.lab, n)),
  );
}

function explainRouter(incident: Incident, { frame, to }: Hop): readonly Suspect[] {
  return [
    ...incident.findSuspects([to], 'forwarding', 'link', 'rp-filter', 'translation', 'dpvs-network', 'routing'),
    ...incident.findBadRoutes([to], (frame.outer ?? frame).dst),
    ...incident.findSuspects([to], 'firewall'),
  ];
}

function explainLostReply(incident: Incident, hop: Hop, balancer: string | undefined): readonly Suspect[] {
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
    ...incident.findBadRoutes([from, ...incident.servers], frame.dst, () => true),
  ];
}

/** Finds a director that has a VIP without VRRP, but never told its neighbours. */
function explainUnannouncedVip(incident: Incident, { frame: { dst }, to }: Hop): readonly Suspect[] {
  const { lab, recording, directors } = incident;
  const isRouted = getRoutingDomains(lab).some((domain) => getDomainVips(lab, domain).includes(dst));
  if (isRouted || findVrrpInstanceByAddress(lab, dst)) return [];
  const claims = findAddressClaims(recording.packets({ startUs: incident.faultChangeUs }, 'control'), [dst]);
  const announcers = toHops(recording, claims).map(({ from }) => from);
  const method = getAddressFamily(dst) === 4 ? 'gratuitous ARP' : 'neighbour advertisement';
  const text = `${dst} was added without a ${method}, so its neighbours still send to ${to}`;
  return directors
    .filter((node) => node !== to && !announcers.includes(node) && incident.hasAddress(node, dst))
    .map((node) => ({ cause: 'unannounced', node, text }));
}
