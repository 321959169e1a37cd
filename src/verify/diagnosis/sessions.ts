// Follows a VIP's route from the directors through their sessions, to the first router that lacks it.

import { targetsEntireNode } from '../../cluster/faults/fault.ts';
import { readRoutingHints } from '../../cluster/provision/routing.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  getDomainVips,
  getNode,
  getRoutingDomains,
  hasAddress,
  isDirector,
  listRouters,
} from '../../core/model/lookup.ts';
import { listShortestHops } from '../../core/model/routing-graph.ts';
import type { RoutingDomain } from '../../core/model/routing-protocols.ts';
import { isBgp, isOspf, listBfdMembers, listNextHops } from '../../core/model/routing-protocols.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import { groupBy, listGroups } from '../../core/util/lists.ts';
import type { Line } from '../../programs/common/lines.ts';
import { formatConfigLocation } from '../../programs/common/notes.ts';
import type {
  OspfInterfaceState,
  RoutePolicy,
  RoutingState,
  SessionState,
} from '../../programs/common/routing-state.ts';
import { flattenTree, formatStatement } from '../../programs/common/statements.ts';
import { parseNodeFiles } from '../../programs/common/syntax.ts';
import { detectProgram, getProgramTitle, getRoutingProgram } from '../../programs/index.ts';
import { createBfdAction, hasBfdSessions } from '../actions/routing.ts';
import type { VipRoute } from '../analysis/routes.ts';
import { getVipRoutes } from '../analysis/routes.ts';
import type { Suspect } from './causes.ts';
import { askFilters } from './filters.ts';
import type { Incident } from './incident.ts';
import { listNodeTexts } from './line-changes.ts';
import { listAddresses } from './node-settings.ts';
import { formatSource } from './rank-lines.ts';
import { askActiveStandbys } from './standbys.ts';

const BGP_PORT = 179;

/** Why a router rejects a route (RFC 4271, 6.3 and 9.1.2), and a word of the statement that can cause it. */
const INVALID_ROUTES = {
  'as-path': ["its AS path contains the router's own AS", 'prepend'],
  'next-hop': ['its next hop is invalid', 'next'],
} as const;

/** One end of a link between two routing daemons. */
interface Speaker {
  readonly node: string;
  readonly state: RoutingState | undefined;
  readonly session: SessionState | undefined;
  readonly ospf: OspfInterfaceState | undefined;
  readonly address: string;
  readonly title: string;
}

/** Why do the routers have other next hops than they should? */
export function askDomain(incident: Incident, domain: RoutingDomain): readonly Suspect[] {
  const { lab, snapshots } = incident;
  const nodes = [...domain.members, ...domain.routers];
  // OSPF needs unique router IDs (RFC 2328, 1.2).
  const sharing = [...groupBy(nodes, (node) => snapshots.get(node)?.routing?.ospfInterfaces[0]?.routerId)].filter(
    ([id, own]) => id && own.length > 1,
  );
  return [
    ...askWithdrawal(incident),
    ...askActiveStandbys(incident, domain),
    ...sharing.flatMap(([id, own]) =>
      own.map((node) => blame({ node }, `the router ID is the same, ${id}`, 'router-id')),
    ),
    ...getDomainVips(lab, domain).flatMap((vip) => followAnnouncements(incident, vip)),
    ...incident.findSuspects(nodes, 'routing'),
  ];
}

/** Why do routers that have all next hops use only some? A hash cannot lose requests. */
export function askHash(incident: Incident, domain: RoutingDomain): readonly Suspect[] {
  const isRouted = getVipRoutes(incident.recording, domain).every(({ isExpected }) => isExpected);
  return isRouted && !incident.failure.reproduce ? incident.findSuspects(domain.routers, 'ecmp-hash') : [];
}

/** Why does a router, by default any, lack a route to a VIP from a director? */
export function followAnnouncements(incident: Incident, vip: string, router?: string): readonly Suspect[] {
  const { lab, recording } = incident;
  const domain = getRoutingDomains(lab).find((one) => getDomainVips(lab, one).includes(vip));
  if (!domain || (router !== undefined && !domain.routers.includes(router))) return [];
  const routes = getVipRoutes(recording, domain).filter((route) => route.vip === vip);
  const missing = domain.members.filter(
    (node) => !incident.isFaulty(node) && routes.some((route) => !route.directors.includes(node)),
  );
  const working = domain.members.filter((node) => !missing.includes(node));
  const hasRoute = (node: string) => incident.snapshots.get(node)?.routing?.hasRoute === true;
  const links = domain.adjacencies.flatMap(({ segment, nodes: [a, b] }) => [
    { segment, from: b, to: a },
    { segment, from: a, to: b },
  ]);
  const open = links
    .filter(({ to }) => domain.routers.includes(to) && !incident.isFaulty(to))
    .filter(
      ({ from, to }) => missing.includes(from) || (domain.routers.includes(from) && hasRoute(from) && !hasRoute(to)),
    );
  const answers = open.flatMap(({ segment, from, to }) => {
    const ends = [describeSpeaker(incident, from, to, segment), describeSpeaker(incident, to, from, segment)] as const;
    const queriedVip = incident.snapshots.get(from)?.routing?.vip ?? vip;
    if (ends.some(({ state }) => !state) || queriedVip !== vip) return [];
    if (isBgp(domain)) return askBgp(incident, vip, ...ends);
    // A snapshot has only the interfaces of OSPFv2, which say nothing about OSPFv3 or a static route on the same link.
    return isOspf(domain) && domain.family === 4 && !domain.dialect ? askOspf(incident, vip, ...ends, working) : [];
  });
  return [
    ...incident.findSuspects(missing, 'program', 'link', 'routing', 'address'),
    ...(isOspf(domain) && domain.family === 6 ? missing.flatMap((node) => askLinkLocal(incident, node, vip)) : []),
    ...answers,
    ...askMultipath(incident, domain, routes),
  ];
}

/** BIRD runs OSPFv3 only on an interface with a link-local address, even as a stub (ospf_ifa_notify3 in proto/ospf/iface.c). */
function askLinkLocal({ lab, snapshots }: Incident, node: string, vip: string): readonly Suspect[] {
  const snapshot = snapshots.get(node);
  const addresses = snapshot ? listAddresses(snapshot) : [];
  const device = addresses.find(({ address }) => address === vip)?.device;
  if (device === undefined || !readRoutingHints(getNode(lab, node))?.needsLinkLocalAddress?.(device)) return [];
  if (addresses.some((row) => row.device === device && row.address.startsWith('fe80:'))) return [];
  const text = `BIRD does not announce ${vip}, because its OSPFv3 skips ${device}, which has no link-local address`;
  const hint = `give ${device} a link-local address, such as fe80::1/64`;
  return [{ ...blame({ node }, text, `interface "${device}"`), hint }];
}

function describeSpeaker({ lab, snapshots }: Incident, node: string, peer: string, segment: string): Speaker {
  const { interfaces, routing } = getNode(lab, node);
  const link = interfaces.find((one) => one.segment === segment);
  const state = snapshots.get(node)?.routing;
  // The files may name loopback or link-local addresses, which the model's interfaces lack.
  const named = (lab.bgp ?? [])
    .flatMap((domain) => domain.sessions ?? [])
    .filter(({ director, router }) => [director, router].every((end) => end === node || end === peer))
    .map((session) => (session.director === peer ? session.directorAddress : session.routerAddress));
  const isPeer = (name: string) => name === link?.name || named.includes(name) || hasAddress(getNode(lab, peer), name);
  const sessions = state?.sessions.filter((one) => isPeer(one.peer)) ?? [];
  return {
    node,
    state,
    session: sessions.find(({ isEstablished }) => isEstablished) ?? sessions[0],
    ospf: state?.ospfInterfaces.find(({ name }) => name === link?.name),
    address: link?.addresses[0]?.address ?? '',
    title: getProgramTitle(routing?.program ?? 'frr'),
  };
}

function blame({ node }: Pick<Speaker, 'node'>, text: string, ...keywords: readonly string[]): Suspect {
  return { cause: 'announcement', node, text, keywords };
}

function askBgp(incident: Incident, vip: string, sender: Speaker, receiver: Speaker): readonly Suspect[] {
  if (!sender.session?.isEstablished) {
    const evidence = sender.session && `${sender.title} on ${sender.node} says: "${sender.session.status}"`;
    const down = blame(sender, `the BGP session with ${receiver.node} is down`, 'neighbor', sender.session?.peer ?? '');
    return [...askSession(incident, sender, receiver), ...askSession(incident, receiver, sender), down].map((one) => ({
      ...one,
      evidence,
    }));
  }
  if (!receiver.session) return [];
  if (!sender.state?.hasRoute) {
    const reason = incident.hasAddress(sender.node, vip)
      ? 'no statement takes it from the kernel'
      : 'no interface has that address';
    return [blame(sender, `${sender.title} has no route to ${vip} that it could announce: ${reason}`, 'network ')];
  }
  const { outbound } = sender.session;
  // The counts are of all routes. If the receiver accepts every route that is sent, the VIP's is not among them.
  const isFilteredOut =
    outbound.filter && !receiver.state?.hasRoute && outbound.count === receiver.session.inbound.count;
  const { route } = sender.state;
  if (outbound.count === 0 || isFilteredOut)
    return askPolicy(incident, sender, outbound, route, `has the route to ${vip}, but does not announce it`);
  const { inbound, invalidRoutes } = receiver.session;
  if (invalidRoutes && !receiver.state?.hasRoute) {
    const [reason, keyword] = INVALID_ROUTES[invalidRoutes];
    return [blame(sender, `the route to ${vip} is announced, but ${receiver.node} rejects it: ${reason}`, keyword)];
  }
  if (inbound.filteredCount === 0 && !inbound.refusal && !receiver.state?.hasRoute)
    return askUnsentRoute(incident, vip, sender, receiver);
  if (inbound.count === 0 || (inbound.filter && !receiver.state?.hasRoute))
    return askPolicy(incident, receiver, inbound, route, `receives the route to ${vip}, but discards it`);
  if (incident.findRoute(receiver.node, vip) !== '') return [];
  if (receiver.state?.hasRoute)
    return [
      blame(receiver, `${receiver.title} has the route to ${vip}, but does not install it in the kernel`, 'kernel'),
    ];
  return [
    blame(receiver, `${receiver.title} has no valid route to ${vip}, although it accepts the routes of ${sender.node}`),
  ];
}

/** BIRD counts a route as exported before it checks the next hop. See docs/known-behaviour/routing-behaviour.md. */
function askUnsentRoute({ lab }: Incident, vip: string, sender: Speaker, receiver: Speaker): readonly Suspect[] {
  const { title, state, session } = sender;
  const gateway = state?.gateway;
  if (gateway !== undefined && gateway === session?.peer && !setsNextHop(lab, sender.node)) {
    const text = `${title} does not send the route to ${vip}, because its gateway is the BGP neighbour itself`;
    return [{ ...blame(sender, text, 'via'), hint: 'add `next hop self;` to the channel of that session' }];
  }
  const filter = session?.outbound.filter;
  const text = `${title} has the route to ${vip}, but ${receiver.node} neither has it nor has filtered it`;
  return [filter ? blame(sender, text, filter) : blame(sender, text)];
}

/** Returns whether BIRD's files replace the next hop of some routes, so that a route's gateway may not be what it announces. */
function setsNextHop(lab: Lab, name: string): boolean {
  const node = getNode(lab, name);
  if (!node.routing) return false;
  const statements = flattenTree(parseNodeFiles(getRoutingProgram(node.routing.program), node));
  return statements.some(({ tokens }) =>
    /\bnext hop (self(?! (no|off))|address)|\bbgp_next_hop ?=/.test(tokens.join(' ')),
  );
}

/** Finds the line of a node's filter that rejects a route which it was meant to permit. */
function findFilterError({ lab }: Incident, name: string, filter: string, route: string) {
  const node = getNode(lab, name);
  if (!node.routing) return undefined;
  const program = getRoutingProgram(node.routing.program);
  const error = program.findFilterError?.(parseNodeFiles(program, node), filter, route);
  if (!error) return undefined;
  const { statement, text, hint } = error;
  return { text, hint, source: `${formatConfigLocation(statement.location)}  ${formatStatement(statement)}` };
}

/** @param route The prefix that the sender has for the VIP, if it is known. */
function askPolicy(
  incident: Incident,
  speaker: Speaker,
  { filter, refusal }: RoutePolicy,
  route: string | undefined,
  effect: string,
): readonly Suspect[] {
  const text = `${speaker.title} ${effect}`;
  const error = filter && route ? findFilterError(incident, speaker.node, filter, route) : undefined;
  if (error && !refusal)
    return [{ ...blame(speaker, `${text}: ${error.text}`), source: error.source, hint: error.hint }];
  if (!refusal)
    return [filter ? blame(speaker, `${text} because of its filter \`${filter}\``, filter) : blame(speaker, text)];
  const repair = { pattern: '^router bgp .*', replacement: 'no bgp ebgp-requires-policy', keepsLine: true } as const;
  const hint = `add \`${repair.replacement}\`, or give each neighbour a route map`;
  return [{ ...blame(speaker, text, 'router bgp'), evidence: `${speaker.title} says: "${refusal}"`, repair, hint }];
}

/** Why does one end not accept a session? */
function askSession(incident: Incident, own: Speaker, other: Speaker): readonly Suspect[] {
  const { session, node, address } = own;
  const filters = askFilters(incident, {
    node,
    task: 'accept',
    packet: { kind: 'tcp', dst: address, dstPort: BGP_PORT },
  });
  // A router that listens for any neighbour has no session until one connects.
  if (!session)
    return own.state?.sessions.some(({ isEstablished }) => !isEstablished)
      ? [blame(own, `no BGP neighbour has the address ${other.address} of ${other.node}`, 'neighbor')]
      : filters;
  const actualAs = other.session?.localAs;
  if (!session.remoteAs || !actualAs || session.remoteAs === actualAs) return filters;
  const text = `the BGP neighbour should be in AS ${session.remoteAs}, but is in AS ${actualAs}`;
  const repair = { pattern: `^(neighbor .*as) ${session.remoteAs}\\b`, replacement: `$1 ${actualAs}` };
  return [{ ...blame(own, text, 'neighbor', String(session.remoteAs)), repair }];
}

/** Blames the end of a director's link that differs from the `working` directors. If that leaves a doubt, it blames both. */
function compareOspf({ lab, snapshots }: Incident, sender: Speaker, receiver: Speaker, working: readonly string[]) {
  const examples = isDirector(lab, sender.node) ? working : [];
  const links = examples.flatMap((node) => snapshots.get(node)?.routing?.ospfInterfaces ?? []);
  return Object.keys(sender.ospf?.settings ?? {}).flatMap((name) => {
    const getValue = ({ ospf }: Speaker) => ospf?.settings[name];
    if (getValue(sender) === getValue(receiver)) return [];
    const label = { area: 'area', network: 'network type' }[name] ?? `${name} interval`;
    const isProven = (end: Speaker) => links.some((link) => link.isAdjacent && link.settings[name] === getValue(end));
    const [wrong, other] = isProven(sender) ? [receiver, sender] : [sender, receiver];
    if (isProven(sender) !== isProven(receiver))
      return blame(wrong, `the OSPF ${label} is ${getValue(wrong)}, but ${other.node} has ${getValue(other)}`, name);
    const text = `the OSPF ${label} differs: ${sender.node} has ${getValue(sender)}, and ${receiver.node} has ${getValue(receiver)}`;
    return [blame(sender, text, name), blame(receiver, text, name)];
  });
}

function askOspf(
  incident: Incident,
  vip: string,
  sender: Speaker,
  receiver: Speaker,
  working: readonly string[],
): readonly Suspect[] {
  const ends = [sender, receiver];
  if (!sender.ospf && !receiver.ospf) return [];
  const idle = ends.filter(({ ospf }) => !ospf || ospf.isPassive);
  if (idle.length > 0)
    return idle.map((end) =>
      end.ospf
        ? blame(end, `OSPF is passive on ${end.ospf.name}`, 'passive')
        : blame(end, `OSPF does not run on the link to ${end === sender ? receiver.node : sender.node}`, 'area'),
    );
  const mismatches = compareOspf(incident, sender, receiver, working);
  if (mismatches.length > 0) return mismatches;
  if (!sender.ospf?.isAdjacent) {
    const packet = { kind: 'ospf', dst: '224.0.0.5' } as const;
    const down = blame(
      sender,
      `OSPF has no adjacency with ${receiver.node}, although their areas and timers agree`,
      'auth',
    );
    const settings = incident.findSuspects([sender.node, receiver.node], 'mtu');
    return [...ends.flatMap(({ node }) => askFilters(incident, { node, task: 'accept', packet })), ...settings, down];
  }
  if (!isDirector(incident.lab, sender.node) || incident.findRoute(receiver.node, vip) !== '') return [];
  const reason = incident.hasAddress(sender.node, vip) ? '' : ': no interface has that address';
  const text = `OSPF is adjacent to ${receiver.node}, but gives it no route to ${vip}${reason}`;
  const hint = 'put the VIP in an area, or redistribute it; a stub area carries no redistributed routes';
  return [{ ...blame(sender, text, 'redistribute'), hint }];
}

/** Does a router that has a route use fewer directors than it could? */
function askMultipath({ lab }: Incident, domain: RoutingDomain, routes: readonly VipRoute[]): readonly Suspect[] {
  const hops = routes.flatMap((route) => (isBgp(domain) && route.missing.length > 0 ? route.hops : []));
  return listGroups(hops, ({ from }) => from).flatMap((used): Suspect | [] => {
    const router = used[0].from;
    const node = getNode(lab, router);
    const { routing } = node;
    const nextHops = listShortestHops(domain, router, listNextHops(domain)).map((hop) => hop.node);
    if (!routing || nextHops.every((name) => used.some((hop) => hop.node === name))) return [];
    const neighbours = nextHops.flatMap((name) => readRoutingHints(getNode(lab, name))?.neighbours ?? []);
    const systemCount = new Set(neighbours.map(({ localAs }) => localAs)).size;
    const program = getRoutingProgram(routing.program);
    const limit = program.findMultipathLimit(parseNodeFiles(program, node), nextHops.length, systemCount);
    return limit ? { cause: 'announcement', node: router, text: `${routing.file.path} ${limit}` } : [];
  });
}

/** Why do the routers still use the director that has a fault? Which script should have changed that, and with what result? */
export function askWithdrawal(incident: Incident): readonly Suspect[] {
  const { lab, recording, fault } = incident;
  if (!fault || !isDirector(lab, fault.node)) return [];
  const { name: node, drain } = getNode(lab, fault.node);
  const routes = getRoutingDomains(lab).flatMap((domain) => getVipRoutes(recording, domain));
  const vip = routes.find(({ directors }) => directors.includes(node))?.vip;
  const settings = incident.findSuspects([node], 'routing');
  if (vip === undefined) return settings;
  const suspect = { cause: 'routing', node } as const;
  if (fault.kind === 'drain') {
    const command = drain ? `\`${drain.command}\`` : "lvslab's drain";
    return [{ ...suspect, text: `the routers still send it traffic after ${command}` }];
  }
  if (fault.kind === 'kill' && targetsEntireNode(fault)) {
    return [...settings, ...incident.findSuspects(listRouters(lab), 'routing'), askTimers(incident, node, vip)];
  }
  return [...askQuorumCommand(incident, node, vip), ...askFailedProxy(incident, vip), ...settings];
}

/** Why do the routers need so long to notice that a director is silent? */
function askTimers({ lab, recording }: Incident, node: string, vip: string): Suspect {
  const effect = `the routers keep the route to ${vip} after a loss of power`;
  const suspect = { cause: 'routing', node, text: `${effect}, until the session's timers expire` } as const;
  const domain = getRoutingDomains(lab).find(
    (one) => getDomainVips(lab, one).includes(vip) && listBfdMembers(one).includes(node),
  );
  if (!domain) return { ...suspect, keywords: ['timers '], hint: 'shorten those timers, or use BFD' };
  const readings = recording.resultsOfRun(createBfdAction(domain));
  const wasUp = readings.some(({ value }) => hasBfdSessions(domain, value, () => true, [node]));
  if (wasUp || readings.length === 0) return { ...suspect, keywords: ['bfd'] };
  const hint = 'check that both ends enable BFD with matching addresses, and that no firewall drops its UDP ports';
  return { ...suspect, text: `the BFD session has never come up, so ${effect}`, keywords: ['bfd'], hint };
}

/** Has a health check kept the route of a director whose stand-in it probes? */
export function askFailedStandIn({ lab, recording, step, fault, target }: Incident): readonly Suspect[] {
  if (step?.kind !== 'fault' || !step.hazard || fault?.kind !== 'disable') return [];
  const { name: node, programs = [] } = getNode(lab, fault.node);
  const isUsersProgram = programs.some(({ name, isStandIn }) => name === fault.program && !isStandIn);
  const routes = getRoutingDomains(lab).flatMap((domain) => getVipRoutes(recording, domain));
  const route = routes.find(({ vip, directors }) => vip === target?.vip && directors.includes(node));
  if (isUsersProgram || !route) return [];
  const text = `the health check has not withdrawn the route to ${route.vip}, although the server that it probes is down`;
  const hint = "check that it notices a refused request, and that its commands fit the routing daemon's file";
  return [{ cause: 'routing', node, text, hint }];
}

/** A routing daemon announces an address for as long as the host has it, whatever listens there. */
function askFailedProxy({ lab, fault }: Incident, vip: string): readonly Suspect[] {
  const proxy = lab.proxies?.find(({ node, program }) => node === fault?.node && program === fault.program);
  if (!proxy || !fault || fault.kind === 'reload') return [];
  const text = `nothing withdraws the route to ${vip} without ${proxy.program}, so it is still announced, and the routers keep sending clients there`;
  const job = lab.jobObservations?.find(({ node, error }) => node === proxy.node && error === undefined);
  const hint = job
    ? `${job.name} has run, but the route has stayed; check that it notices this failure, and that its commands fit the routing daemon's file`
    : `check ${proxy.program} with a script that removes ${vip} or its route, or give that script if you have one`;
  return [{ cause: 'routing', node: proxy.node, text, hint, source: findAnnouncingLine(lab, proxy.node, vip) }];
}

/** Quotes the statement of a node's routing file that names the VIP's route, if only one does. */
function findAnnouncingLine(lab: Lab, node: string, vip: string): string | undefined {
  const files = listNodeTexts(lab, getNode(lab, node)).filter(({ text }) => detectProgram(text)?.role === 'router');
  const isAnnouncing = ({ text }: Line) => {
    const network = /^(?:network|route|stubnet) ([\da-f.:]+\/[1-9]\d*)/.exec(text)?.[1];
    return network !== undefined && isInNetwork(vip, network);
  };
  const sources = files.flatMap((file) => file.lines.filter(isAnnouncing).map((line) => formatSource(file, line)));
  return sources.length === 1 ? sources[0] : undefined;
}

/** Has quorum_down run in this step without removing the VIP? */
export function askQuorumCommand(incident: Incident, node: string, vip: string): readonly Suspect[] {
  const { lab, recording, healedFault } = incident;
  const lines = recording.logs(node, recording.stepStartUs).map(({ text }) => text);
  const start = lines.findIndex((line) => line.includes('Lost quorum'));
  const hasCommand = lab.services.some((service) => service.vip === vip && service.quorum?.down);
  const error = lines.slice(start).find((line) => /Error|RTNETLINK|Cannot find|not found/.test(line));
  // After the recovery, quorum_up may have added the VIP again.
  if (start < 0 || !hasCommand || (healedFault && !error)) return [];
  const snapshot = incident.snapshots.get(node);
  const device = snapshot && listAddresses(snapshot).find(({ address }) => address === vip)?.device;
  const text = `quorum_down has run, but ${vip} is still ${device ? `on ${device}` : 'announced'}`;
  return [{ cause: 'hook', node, text, keywords: ['quorum_down'], evidence: error && `${node} logged "${error}"` }];
}
