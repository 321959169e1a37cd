// The routing domains: those of the lab file, and those that follow from the users' routing files.

import {
  findByName,
  getAddressFamily,
  getDirectors,
  isPointToPoint,
  listLoopbackVips,
  listServices,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { findAddressOwners } from '../../core/model/routing.ts';
import { isFabric } from '../../core/model/routing-graph.ts';
import type { Bfd, BgpDomain, DomainBase, OspfDomain } from '../../core/model/routing-protocols.ts';
import type { Service } from '../../core/model/service.ts';
import { isInNetwork, parseDestination } from '../../core/net/cidr.ts';
import { formatLabDuration } from '../../core/net/duration.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { groupBy } from '../../core/util/lists.ts';
import { listUnmatched, type RoutingProtocol } from '../../programs/common/routing-hints.ts';
import { hasGuesses } from '../guesses.ts';
import type { RawEntry } from '../schema/lab.ts';
import {
  isOnSegments,
  listFileLoopbacks,
  listPeeringSegments,
  listSpeakers,
  resolveWiring,
  withLoopbacks,
  withTransitTimers,
} from './fabric.ts';
import { listEarlierEntries, type Resolver, requireAddress } from './resolver.ts';
import { rankByCost, readCosts, readSelectionCosts, withBackupUplinks } from './route-costs.ts';
import { atRoutingFile, getLocalAs, validateRoutingFile } from './routing-files.ts';
import {
  addAnnouncers,
  addBgpSettings,
  addOspfSettings,
  addStandbys,
  DEFAULT_HOLD_TIME_MS,
  listDomainNodes,
  UNUSED_PRIVATE_AS,
} from './routing-settings.ts';
import { listStaticRoutes, resolveStaticDomain } from './static-domains.ts';

/** An OSPF or BGP domain as written in the lab file. */
type RawDomain = RawEntry<'ospf' | 'bgp'> & {
  /** The directors on its segments that have other VIPs instead. Only a derived entry has them. */
  readonly outsiders?: readonly string[];
};
type Services = readonly Service[];

/** Resolves the BFD settings of a domain or a route, if any. */
export function resolveBfd(bfd: RawDomain['bfd']): { readonly bfd?: Bfd } {
  return bfd ? { bfd: { intervalMs: bfd.interval ?? 300, multiplier: bfd.multiplier ?? 3 } } : {};
}

/** Returns the address family of a domain's first VIP. Defaults to IPv4. */
function getDomainFamily({ raw }: Resolver, { addresses: [first = ''] }: RawDomain): 4 | 6 {
  return getAddressFamily((raw.services?.[first] ?? raw.blackBoxServices[first])?.vip ?? '');
}

/** Lists the segments of a domain. By default, they are those that connect a switch only to switches and directors. */
function listDomainSegments({ nodes, segments }: Resolver, { on }: RawDomain): readonly string[] {
  const isRoutedLink = (segment: string) => {
    const kinds = nodes.filter((node) => isOnSegments(node, [segment])).map(({ kind }) => kind);
    return kinds.length > 1 && kinds.includes('switch') && kinds.every((kind) => ['switch', 'director'].includes(kind));
  };
  return on ?? [...segments.keys()].filter(isRoutedLink);
}

/** Resolves what OSPF and BGP domains have in common. `earlier` has the domains above it in its section. */
function resolveDomain(scope: Resolver, name: string, raw: RawDomain, earlier: [string, RawDomain][]) {
  const { addresses, standby = [] } = raw;
  const on = listDomainSegments(scope, raw);
  const services = listServices(scope.lab);
  const family = getDomainFamily(scope, raw);
  for (const [i, segment] of on.entries()) {
    scope.at('on', i).validateSegmentName(segment);
    if (on.indexOf(segment) !== i) scope.reject(['on', i], `segment "${segment}" is listed twice`);
    const other = earlier.find(
      ([, o]) => listDomainSegments(scope, o).includes(segment) && getDomainFamily(scope, o) === family,
    );
    if (other) scope.reject(['on', i], `segment "${segment}" already belongs to domain "${other[0]}"`);
  }
  const vips = addresses.map((service, i) => {
    const item = scope.at('addresses', i);
    const vip = item.resolveServiceName(service)?.vip;
    if (vip && getAddressFamily(vip) !== family)
      item.reject(
        `VIP ${vip} is IPv${getAddressFamily(vip)}, but the preceding VIPs are IPv${family}; use one domain per address family`,
      );
    return vip;
  });
  const findAttached = (kind: LabNode['kind']) =>
    scope.nodes.filter((n) => n.kind === kind && isOnSegments(n, on)).map((n) => n.name);
  const members = findAttached('director').filter((director) => !raw.outsiders?.includes(director));
  const routers = findAttached('switch');
  if (on.length === 0) scope.rejectKey('no segment has only switches and directors; name the links in `on`');
  else if (!scope.isIncomplete('nodes')) {
    if (members.length === 0) scope.reject('on', 'no director is on these segments');
    if (routers.length === 0) scope.reject('on', 'no router is on these segments; add a node of kind switch to them');
    for (const [node, item] of scope.at('standby').listItems(standby))
      if (!members.includes(node))
        item.reject(`"${node}" is not a director on these segments${didYouMean(node, members)}`);
  }
  if (standby[0] && members.every((node) => standby.includes(node)))
    scope.reject('standby', 'every director is a standby; leave out the primary one');
  // All services on a VIP are announced with it.
  const others = services.filter((s) => vips.includes(s.vip) && !addresses.includes(s.name));
  return {
    name,
    family,
    segments: on,
    members,
    ...resolveWiring(scope.lab, { segments: on, members, routers }, vips[0] ?? ''),
    ...(standby[0] && { standbyRanks: Object.fromEntries(standby.map((node, i) => [node, i + 1])) }),
    services: [...addresses, ...others.map((s) => s.name)],
    ...resolveBfd(raw.bfd),
  };
}

/** Resolves one entry of the `bgp` section. */
function resolveBgp(scope: Resolver, name: string, raw: RawEntry<'bgp'>): BgpDomain {
  const earlier = listEarlierEntries(scope.raw.bgp, name);
  const domain = resolveDomain(scope, name, raw, earlier);
  const { family } = domain;
  const { as, peer = as, program, hold: holdTimeMs = DEFAULT_HOLD_TIME_MS } = raw;
  for (const [other, o] of earlier)
    if (o.as !== as || (o.peer ?? o.as) !== peer)
      scope.reject('as', `domain "${other}" uses different AS numbers; a node must use the same AS in all domains`);
  const keepaliveMs = raw.keepalive ?? Math.max(1000, 1000 * Math.floor(holdTimeMs / 3000));
  if (keepaliveMs * 3 > holdTimeMs)
    scope.reject(
      raw.keepalive ? 'keepalive' : 'hold',
      `the hold time must be at least three keepalive intervals (RFC 4271 §4.4); it is ${holdTimeMs / 1000} s`,
    );
  const nodes = listDomainNodes(scope, domain);
  const unnumbered = listUnnumberedEnds(scope, domain);
  for (const { node, segment } of unnumbered) {
    const ends = nodes.filter((end) => end.routing ?? unnumbered.some((u) => u.node === end && u.segment === segment));
    const names = ends.map((end) => end.name);
    if (!isPointToPoint(scope, segment, names))
      scope.reject(
        ['on', domain.segments.indexOf(segment)],
        `"${node.name}" has no IPv${family} address on "${segment}"; the BGP session needs one, unless the link has two ends and neither has one`,
      );
  }
  for (const director of getDirectors({ nodes }))
    if (program && (director.routing || !director.programs?.some((p) => p.name === program)))
      scope.reject('program', `"${director.name}" must have "${program}" in its programs, and no routing file`);
  const restart = raw.graceful_restart !== undefined && { restartTimeMs: raw.graceful_restart };
  return {
    ...domain,
    as,
    peer,
    keepaliveMs,
    holdTimeMs,
    ...restart,
    ...(program && { program }),
    ...(unnumbered.length > 0 && { isUnnumbered: true }),
  };
}

/** Lists the links of a domain's generated nodes that have no address in its family. */
function listUnnumberedEnds(scope: Resolver, domain: DomainBase) {
  const generated = listDomainNodes(scope, domain).filter(({ routing }) => !routing);
  return generated.flatMap((node) =>
    node.interfaces
      .filter(({ segment }) => domain.segments.includes(segment))
      .filter(({ addresses }) => !addresses.some(({ address }) => getAddressFamily(address) === domain.family))
      .map(({ segment }) => ({ node, segment })),
  );
}

/** Default minimum time between updates of an LSA (RFC 2328, MinLSInterval). */
const DEFAULT_THROTTLE_MS = 5000;

/** Resolves one entry of the `ospf` section. */
function resolveOspf(scope: Resolver, name: string, raw: RawEntry<'ospf'>): OspfDomain {
  const earlier = listEarlierEntries(scope.raw.ospf, name);
  const domain = resolveDomain(scope, name, raw, earlier);
  const throttleMs = raw.throttle ?? DEFAULT_THROTTLE_MS;
  const [first, { throttle = DEFAULT_THROTTLE_MS } = {}] =
    earlier.find(([, o]) => getDomainFamily(scope, o) === domain.family) ?? [];
  if (first && throttle !== throttleMs)
    scope.reject(
      'throttle',
      `domain "${first}" uses ${formatLabDuration(throttle)}; a router must use the same throttle in all domains`,
    );
  const { hello: helloIntervalMs = 10_000, dead: deadIntervalMs = 40_000 } = raw;
  if (deadIntervalMs < 2 * helloIntervalMs)
    scope.reject('dead', `the dead interval must be at least two hello intervals (hello ${helloIntervalMs / 1000} s)`);
  const nodes = listDomainNodes(scope, domain);
  for (const { node, segment } of domain.family === 4 && isFabric(domain) ? listUnnumberedEnds(scope, domain) : [])
    scope.rejectKey(`"${node.name}" has no IPv4 address on "${segment}"; give it one, or its own frr.conf`);
  const multiAccessSegments = domain.segments.filter((s) => nodes.filter((n) => isOnSegments(n, [s])).length > 2);
  return { ...domain, multiAccessSegments, area: raw.area ?? '0.0.0.0', helloIntervalMs, deadIntervalMs, throttleMs };
}

/** Resolves the `ospf` and `bgp` sections. Other VIPs outside VRRP get their domain from routing files and static routes, and name it. */
export function resolveRouting(resolver: Resolver): void {
  const { raw, lab } = resolver;
  const allVips = listServices(lab).map(({ vip }) => vip);
  lab.nodes = lab.nodes.map((node) => withLoopbacks(node, allVips));
  const { nodes, vrrp } = lab;
  // A black-box service may be on an address that needs no route.
  const isRouted = ({ vip }: Service) => !findAddressOwners(lab, vip)[0];
  const services = [...lab.services, ...lab.blackBoxServices.filter(isRouted)];
  for (const speaker of listSpeakers(nodes)) validateRoutingFile(resolver, speaker);
  const declared = [...Object.values(raw.ospf ?? {}), ...Object.values(raw.bgp ?? {})];
  const taken = [...vrrp.flatMap((v) => v.services), ...declared.flatMap((d) => d.addresses)];
  const getVip = (name = '') => findByName(services, name)?.vip ?? '';
  const listRemaining = () => {
    const takenVips = new Set(taken.map((name) => getVip(name)));
    return services.filter(({ vip }) => !takenVips.has(vip));
  };
  const derive = (protocol: RoutingProtocol) =>
    deriveDomains(resolver, listRemaining(), protocol).map((entry) => {
      taken.push(...entry.addresses);
      return [getVip(entry.addresses[0]), entry] as const;
    });
  const as = listSpeakers(getDirectors({ nodes })).map(getLocalAs).find(Boolean) ?? UNUSED_PRIVATE_AS - 1;
  lab.bgp = [...Object.entries(raw.bgp ?? {}), ...derive('bgp')].map(([name, entry]) => {
    const [scope, stated] = [resolver.at('bgp', name), raw.bgp?.[name] ?? {}];
    const wired = withBackupUplinks(scope, resolveBgp(scope, name, { as, ...entry }), getVip(entry.addresses[0]));
    const domain = addBgpSettings(scope, stated, wired);
    return addStandbys(
      scope,
      stated,
      addAnnouncers(scope, withTransitTimers(nodes, domain)),
      getVip(entry.addresses[0]),
    );
  });
  lab.ospf = [...Object.entries(raw.ospf ?? {}), ...derive('ospf')].map(([name, entry]) => {
    const [scope, stated] = [resolver.at('ospf', name), raw.ospf?.[name] ?? {}];
    const domain = addOspfSettings(scope, stated, resolveOspf(scope, name, entry));
    return addStandbys(
      scope,
      stated,
      addAnnouncers(scope, withTransitTimers(nodes, domain)),
      getVip(entry.addresses[0]),
    );
  });
  // A fabric is made of cables, whose cut both ends notice.
  const cabled = [...lab.bgp, ...lab.ospf].filter(isFabric).flatMap(({ routers, members }) => [...routers, ...members]);
  lab.nodes = nodes.map((node) =>
    cabled.includes(node.name) && !node.ports ? { ...node, carrier: raw.nodes[node.name]?.carrier ?? true } : node,
  );
  const remaining = listRemaining();
  const vips = [...new Set(remaining.map(({ vip }) => vip))];
  lab.staticDomains = vips.flatMap((vip) => resolveStaticDomain(resolver, remaining, vip) ?? []);
  for (const node of nodes)
    for (const { to, bfd } of node.routes) {
      const vip = parseDestination(to, 4)?.address.text;
      const isInDomain = lab.staticDomains.some((d) => d.routers.includes(node.name) && d.name === vip);
      if (bfd && (node.routing || !isInDomain) && !resolver.isIncomplete('services'))
        resolver.reject(
          ['nodes', node.name, 'routes', to],
          'bfd needs a host route from a switch without its own routing file to a VIP, via directors',
        );
    }
}

/**
 * Returns the protocol by which a VIP must reach the routers: the one by which a file seems to announce it. If there is
 * no other way to the VIP, it is any in which the directors have a neighbour, and the test shows what that has learned.
 */
function chooseProtocol(resolver: Resolver, vip: string): RoutingProtocol | undefined {
  const { nodes } = resolver;
  const protocols = ['bgp', 'ospf'] as const;
  const connected = protocols.filter((protocol) => listPeeringSegments(nodes, protocol, getAddressFamily(vip))[0]);
  const listCosts = (protocol: RoutingProtocol) => Object.values(readCosts(nodes, protocol, vip));
  const announcing = protocols.filter((protocol) => listCosts(protocol).some((cost) => cost !== undefined));
  const routes = nodes.filter((n) => n.kind === 'switch').flatMap(listStaticRoutes);
  const hasRoute = routes.some(({ prefix }) => !prefix.endsWith('/0') && isInNetwork(vip, prefix));
  // An import adds such a route only in place of a protocol that its router cannot speak.
  const isUnmatched = (protocol: RoutingProtocol) =>
    listSpeakers(nodes).some(({ hints }) => listUnmatched(hints, protocol, getAddressFamily(vip)).length > 0);
  if (hasRoute && hasGuesses(resolver.errors.source) && connected.some(isUnmatched)) return undefined;
  const isOnLink = resolver.findSubnet(requireAddress(vip)) !== undefined && getDirectors({ nodes }).length === 1;
  const connectsAll = (protocol: RoutingProtocol) => {
    const segments = listPeeringSegments(nodes, protocol, getAddressFamily(vip));
    return getDirectors({ nodes }).every((director) => isOnSegments(director, segments));
  };
  if (hasRoute && !protocols.some(connectsAll)) return undefined;
  const announced = announcing.find((protocol) => connected.includes(protocol));
  return announced ?? (hasRoute || isOnLink ? undefined : connected[0]) ?? (hasRoute ? undefined : announcing[0]);
}

/** Lists the directors whose files give them other VIPs than this one. Any other director must announce it. */
function listOutsiders({ nodes, lab }: Resolver, protocol: RoutingProtocol, vip: string): readonly string[] {
  if (lab.services.some((service) => service.vip === vip)) return [];
  const vips = listServices(lab).map((service) => service.vip);
  const costs = readCosts(nodes, protocol, vip);
  const listOwnVips = (node: LabNode) =>
    [...listLoopbackVips(node), ...listFileLoopbacks(node)].filter((address) => vips.includes(address));
  const directors = getDirectors({ nodes });
  const owners = directors.filter((node) => listOwnVips(node).includes(vip));
  const seemsToAnnounce = (node: LabNode) => {
    const prefixes = listSpeakers([node]).flatMap(({ hints }) => hints.prefixes);
    const mayNameVip = prefixes.length === 0 || prefixes.some(({ network }) => isInNetwork(vip, network));
    return costs[node.name] !== undefined && mayNameVip;
  };
  // A director that only has fewer VIPs than an owner may have forgotten this one.
  const hasOtherVips = (node: LabNode) =>
    owners.length > 0 && owners.every((owner) => listOwnVips(node).some((own) => !listOwnVips(owner).includes(own)));
  const isOutsider = (node: LabNode) =>
    node.routing?.foreignVips?.includes(vip) ||
    (!owners.includes(node) && !seemsToAnnounce(node) && hasOtherVips(node));
  return directors.filter(isOutsider).map(({ name }) => name);
}

/** Returns lab-file entries for the services of a protocol. Services with different standbys get different entries. */
function deriveDomains(resolver: Resolver, services: Services, protocol: RoutingProtocol) {
  const { nodes } = resolver;
  const groups = new Map<string, { on: string[]; addresses: string[]; outsiders: readonly string[] }>();
  const servicesByVip = groupBy(nodes.some(({ routing }) => routing) ? services : [], ({ vip }) => vip);
  for (const [vip, own] of servicesByVip) {
    if (chooseProtocol(resolver, vip) !== protocol) continue;
    const family = getAddressFamily(vip);
    const on = listPeeringSegments(nodes, protocol, family);
    const outsider = getDirectors({ nodes }).find((director) => !isOnSegments(director, on));
    // An import leaves out a director for which it finds no router, and the review of the lab names it.
    if (outsider && (on.length === 0 || !hasGuesses(resolver.errors.source))) {
      const message = `the directors announce ${vip} by ${protocol.toUpperCase()}, but no routing file connects "${outsider.name}" to a switch on one of its segments`;
      atRoutingFile(resolver, outsider.name).reject(message);
      if (on.length === 0) continue;
    }
    const outsiders = listOutsiders(resolver, protocol, vip);
    const key = JSON.stringify([family, outsiders, rankByCost(readSelectionCosts(nodes, protocol, vip))]);
    const names = own.map(({ name }) => name);
    groups.set(key, { on, outsiders, addresses: [...(groups.get(key)?.addresses ?? []), ...names] });
  }
  return [...groups.values()];
}
