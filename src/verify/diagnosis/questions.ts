// Asks the node at which a packet has ended, in a fixed order. The first answer is the cause, and the others are tried after it.

import { findInventedMachine } from '../../core/model/invented-parts.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getNode,
  getRoutingDomains,
  hasVrrpPeer,
  listServices,
  listVrrpAddresses,
} from '../../core/model/lookup.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { formatFirstItems } from '../../core/text/format.ts';
import type { Suspect } from './causes.ts';
import { askElection } from './election.ts';
import type { Visit } from './filters.ts';
import { askFilters } from './filters.ts';
import type { Incident } from './incident.ts';
import { tokenize } from './line-changes.ts';
import { followAnnouncements } from './sessions.ts';

type Question = (incident: Incident, visit: Visit) => readonly Suspect[];

/** @param askService Asks what should have taken the packet, if that is no socket. */
export function askNode(incident: Incident, visit: Visit, askService: Question = askListener): readonly Suspect[] {
  const questions: readonly Question[] = [askRoute, askFilters, askAddress, askService, askWayBack];
  const answers = questions.flatMap((ask) => ask(incident, visit));
  return answers.toSorted((a, b) => Number(a.isUncertain === true) - Number(b.isUncertain === true));
}

function askRoute(incident: Incident, { node, task, packet }: Visit): readonly Suspect[] {
  const servers = (incident.service?.realServers ?? []).filter((server) => !incident.isFaulty(server.node));
  const destinations = {
    send: [packet.dst],
    forward: [packet.dst],
    balance: servers.map(({ address }) => address),
    accept: [],
  }[task];
  return [
    ...incident.findSuspects([node], 'link', 'dpvs-network'),
    ...(task === 'forward' ? incident.findSuspects([node], 'forwarding') : []),
    ...destinations.flatMap((address) => askNextHop(incident, node, address, packet.src)),
  ];
}

/** Is there a route to an address, and does its next hop answer? */
function askNextHop(incident: Incident, node: string, destination: string, source?: string): readonly Suspect[] {
  const route = incident.findRoute(node, destination, source);
  if (route === undefined) return [];
  const suspect = { cause: 'route', node, destination } as const;
  if (route === '')
    return [
      ...followAnnouncements(incident, destination, node),
      { ...suspect, ...explainMissingRoute(incident.lab, node, destination) },
    ];
  // A network prefix on lo makes all of its addresses local.
  if (/^(blackhole|unreachable|prohibit|local \S+\/)/.test(route))
    return [...followAnnouncements(incident, destination, node), ...blameRoute(incident, node, destination, source)];

  const nextHops = listGateways(route);
  const gateways = nextHops.length > 0 ? nextHops : [destination];
  const entries = incident.findSuspects([node], 'neighbour');
  const wrongEntries = entries.filter(({ correction }) => gateways.some((one) => correction?.keywords?.includes(one)));
  const silent = gateways.find((gateway) => incident.isUnresolved(node, gateway));
  if (silent === undefined) return wrongEntries;
  if (gateways.length > 1) {
    const text = `the route to ${destination} still has the dead next hop ${silent}, to which some packets keep going`;
    const hint = 'let a routing daemon manage that route, or use next-hop objects';
    return [{ cause: 'route', node, text, hint, silentGateway: silent }];
  }
  const isOnLink = silent === destination;
  const nextHop = isOnLink ? 'a link on which it' : `${silent}, which`;
  const text = `the route to ${destination} leads to ${nextHop} does not answer ARP`;
  const gateway = isOnLink ? {} : { silentGateway: silent, assignment: { name: 'gateway', value: silent } };
  const hint = isOnLink ? undefined : adviseOnFixedGateway(incident, silent);
  return [
    ...askOwner(incident, silent),
    { ...suspect, ...gateway, ...(hint && { hint }), text, keywords: ['route', silent] },
  ];
}

/** The lab gives a server no default route through a gateway that no host has, so the kernel does not show that error. */
export function explainMissingRoute(lab: Lab, node: string, destination: string): Pick<Suspect, 'text' | 'assignment'> {
  const text = `there is no route to ${destination}`;
  const own = (lab.sourceMap?.assignments ?? []).filter((one) => one.node === node && one.isDefault);
  const [gateway, other] = own.filter(({ value }) => getAddressFamily(value) === getAddressFamily(destination));
  if (!gateway || other || getNode(lab, node).kind !== 'realserver') return { text };
  const { name, value } = gateway;
  const floating = [...listVrrpAddresses(lab), ...listServices(lab).map(({ vip }) => vip)];
  if (findNodeByAddress(lab, value) || floating.includes(value)) return { text };
  return { text: `${text}: none of the given hosts has ${value}, the default gateway`, assignment: { name, value } };
}

/** Returns a hint if a gateway is the own address of a director that has a backup. */
export function adviseOnFixedGateway({ lab }: Incident, gateway: string): string | undefined {
  const owner = findNodeByAddress(lab, gateway)?.name;
  if (owner === undefined || !hasVrrpPeer(lab, owner)) return undefined;
  return `${gateway} stays on ${owner}; use a gateway address that VRRP moves`;
}

export function listGateways(route: string): readonly string[] {
  return route.match(/(?<= via (?:inet6 )?)[\da-f]*[.:][\da-f.:]+/g) ?? [];
}

/** Names the route by which a packet has gone the wrong way. */
export function blameRoute(incident: Incident, node: string, destination: string, source?: string): readonly Suspect[] {
  const route = incident.findRoute(node, destination, source);
  if (!route) return [];
  // The lab's own machines have the right prefixes, so a route without a gateway is no error there.
  const isDirect = listGateways(route).length === 0;
  if (isDirect && findInventedMachine(incident.lab, node)) return [];
  const text = `packets to ${destination} take the route "${route}"`;
  const [gateway = route.replace(/ .*/, '')] = listGateways(route);
  const assignment = isDirect ? undefined : { name: 'gateway', value: gateway };
  return [{ cause: 'route', node, destination, text, keywords: [gateway], assignment }];
}

/** Why does the node that should have an address not answer for it? */
export function askOwner(incident: Incident, address: string): readonly Suspect[] {
  const { lab, directors } = incident;
  const owner = findNodeByAddress(lab, address)?.name;
  const isVip = listServices(lab).some(({ vip }) => vip === address);
  const isFloating = findVrrpInstanceByAddress(lab, address) !== undefined;
  const nodes = owner === undefined ? directors : [owner];
  const missing = incident
    .findSuspects(nodes, 'address', 'vrrp-address')
    .filter(({ text }) => tokenize(text).includes(address));
  if (owner === undefined && !isVip && !isFloating) return missing;
  const holders = nodes.filter((node) => incident.hasAddress(node, address));
  return [
    ...incident.findSuspects(nodes, 'link', 'dpvs-network'),
    ...missing,
    ...incident.findSuspects(holders, 'arp-ignore').filter(({ text }) => !text.endsWith(' is 0')),
    ...(isFloating && holders.length !== 1 ? askElection(incident) : []),
    ...(isVip && holders.length === 0 ? incident.findSuspects(nodes, 'program') : []),
  ];
}

/** Is the address local? */
function askAddress(incident: Incident, { node, task, packet: { dst } }: Visit): readonly Suspect[] {
  const { lab, fault, service } = incident;
  if (task === 'send' || task === 'forward') return [];
  const known = incident.findSuspects([node], 'address', 'prefix', 'vrrp-address');
  const route = incident.findRoute(node, dst);
  // The kernel refuses the connections of an address that DPVS serves.
  if (route === undefined) return [...known, ...incident.findSuspects([node], 'duplicate-address')];
  // A rule can deliver marked packets locally, whatever their address.
  const mayBeLocal = route.startsWith('local') || (task === 'balance' && service?.entry?.kind === 'mark');
  if (mayBeLocal || known.length > 0) return known;
  if (fault?.kind === 'delete-vip')
    return [{ cause: 'address', node, text: `nothing has restored the deleted VIP ${dst}` }];
  const domain = getRoutingDomains(lab).find(({ members }) => members.includes(node));
  if (!domain) return [{ cause: 'address', node, text: `no interface has ${dst}` }];
  const correction = {
    description: `add ${dst} to lo`,
    apply: `ip addr add ${dst} dev lo`,
    undo: `ip addr del ${dst} dev lo`,
  };
  const text = `${dst} is announced, but no interface has that address`;
  // Alike directors share the error, and requests fail until it is corrected on all of them.
  const announcers = domain.members.filter((other) => !getNode(lab, other).routing?.foreignVips?.includes(dst));
  const alike = announcers.filter(
    (other) => other !== node && incident.findRoute(other, dst)?.startsWith('local') === false,
  );
  return [node, ...alike].map((director) => ({ cause: 'announcement', node: director, text, correction }));
}

/** Is there a listener? */
function askListener(incident: Incident, { node, task, packet: { kind, dst, dstPort } }: Visit): readonly Suspect[] {
  if (task === 'forward') return incident.findSuspects([node], 'translation');
  const sockets = incident.listSockets(node, kind);
  if (task === 'send' || !sockets || dstPort === undefined) return [];
  const endpoints = ['*', dst.includes(':') ? '::' : '0.0.0.0', dst].map((address) => formatEndpoint(address, dstPort));
  if (sockets.some((socket) => endpoints.includes(socket))) return [];
  const samePort = sockets.filter((socket) => socket.endsWith(`:${dstPort}`));
  const others = samePort.length > 0 ? samePort : sockets;
  const text = `nothing listens on ${formatEndpoint(dst, dstPort)}${others.length > 0 ? `, only on ${formatFirstItems(others, 3)}` : ''}`;
  return [
    ...incident.findSuspects([node], 'program', 'other-listener'),
    { cause: 'listener', node, text, keywords: others.slice(0, 1) },
  ];
}

/** Is there a way back? */
function askWayBack(incident: Incident, { node, task, packet: { src, dst } }: Visit): readonly Suspect[] {
  if (task !== 'accept' || src === undefined) return [];
  const answers = askNextHop(incident, node, src, dst);
  const isLearned = / proto (bgp|ospf|bird)/.test(incident.findRoute(node, src) ?? '');
  if (answers.length > 0 || !isLearned || incident.healedFault?.node !== node) return answers;
  const text = `the VIP is announced before the route back to ${src} has been learned`;
  return [{ cause: 'route', node, text, hint: 'give each director a static default route', isUncertain: true }];
}
