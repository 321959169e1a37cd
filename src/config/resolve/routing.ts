import type { Lab } from '../../core/model/lab.ts';
import {
  findSubnetLink,
  getAddressFamily,
  getDirectors,
  getLinkSegment,
  getNodeAddresses,
  hasAddress,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Bfd, BgpDomain, OspfDomain, StaticDomain } from '../../core/model/routing-protocols.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { getHostPrefix, parseDestination } from '../../core/net/cidr.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { readBfd } from '../frr/read-frr-conf.ts';
import type { RawEntry } from '../schema/lab.ts';
import {
  completeBgpDomain,
  completeOspfDomain,
  deriveDomains,
  isOnSegments,
  listDomainNodes,
  listSpeakers,
  negotiateBfd,
  rankByCost,
} from './frr-domains.ts';
import { listEarlierEntries, type Resolver } from './resolver.ts';

/** An OSPF or BGP domain as written in the lab file. */
type RawDomain = RawEntry<'ospf' | 'bgp'>;
type Services = readonly VirtualService[];

/** Resolves the BFD settings of a domain or a route, if any. */
export function resolveBfd(bfd: RawDomain['bfd']): { readonly bfd?: Bfd } {
  return bfd ? { bfd: { intervalMs: durationToMs(bfd.interval ?? '300ms'), multiplier: bfd.multiplier ?? 3 } } : {};
}

/** Returns the address family of a domain's first VIP. Defaults to IPv4. */
function getDomainFamily({ raw }: Resolver, { addresses: [first = ''] }: RawDomain): 4 | 6 {
  return getAddressFamily(raw.services?.[first]?.vip ?? '');
}

/** Resolves what OSPF and BGP domains have in common. `earlier` has the domains above it in its section. */
function resolveDomain(
  scope: Resolver,
  name: string,
  raw: RawDomain,
  services: Services,
  earlier: [string, RawDomain][],
) {
  const { on, addresses, standby = [] } = raw;
  const family = getDomainFamily(scope, raw);
  for (const [i, segment] of on.entries()) {
    scope.at('on', i).validateSegmentName(segment);
    if (on.indexOf(segment) !== i) scope.reject(['on', i], `segment "${segment}" is listed twice`);
    const other = earlier.find(([, o]) => o.on.includes(segment) && getDomainFamily(scope, o) === family);
    if (other) scope.reject(['on', i], `segment "${segment}" already belongs to domain "${other[0]}"`);
  }
  const vips = scope
    .at('addresses')
    .listItems(addresses)
    .map(([service, item]) => {
      const vip = item.resolveServiceName(services, service)?.vip;
      if (vip && getAddressFamily(vip) !== family)
        item.reject(
          `VIP ${vip} is IPv${getAddressFamily(vip)}, but the preceding VIPs are IPv${family}; use one domain per address family`,
        );
      return vip;
    });
  const findAttached = (kind: LabNode['kind']) =>
    scope.nodes.filter((n) => n.kind === kind && isOnSegments(n, on)).map((n) => n.name);
  const [members, routers] = [findAttached('director'), findAttached('switch')];
  if (!scope.isIncomplete('nodes')) {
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
    routers,
    ...(standby[0] && { standbyRanks: Object.fromEntries(standby.map((node, i) => [node, i + 1])) }),
    services: [...addresses, ...others.map((s) => s.name)],
    ...resolveBfd(raw.bfd),
  };
}

/** Resolves one entry of the `bgp` section. */
function resolveBgp(scope: Resolver, name: string, raw: RawEntry<'bgp'>, services: Services): BgpDomain {
  const earlier = listEarlierEntries(scope.raw.bgp, name);
  const domain = resolveDomain(scope, name, raw, services, earlier);
  const { family } = domain;
  const { as, peer = as, program } = raw;
  for (const [other, o] of earlier)
    if (o.as !== as || (o.peer ?? o.as) !== peer)
      scope.reject('as', `domain "${other}" uses different AS numbers; a node must use the same AS in all domains`);
  const holdTimeMs = durationToMs(raw.hold ?? '180s');
  const keepaliveMs = raw.keepalive
    ? durationToMs(raw.keepalive)
    : Math.max(1000, 1000 * Math.floor(holdTimeMs / 3000));
  if (keepaliveMs * 3 > holdTimeMs)
    scope.reject(
      raw.keepalive ? 'keepalive' : 'hold',
      `the hold time must be at least three keepalive intervals (RFC 4271 §4.4); it is ${holdTimeMs / 1000} s`,
    );
  const nodes = listDomainNodes(scope, domain);
  for (const node of nodes)
    for (const { segment, addresses } of node.interfaces)
      if (raw.on.includes(segment) && !addresses.some((a) => getAddressFamily(a.address) === family))
        scope.reject(
          ['on', raw.on.indexOf(segment)],
          `"${node.name}" has no IPv${family} address on "${segment}"; the BGP session needs one because the VIPs are IPv${family}`,
        );
  for (const director of getDirectors({ nodes }))
    if (program && (director.frr || !director.programs?.some((p) => p.name === program)))
      scope.reject('program', `"${director.name}" must have "${program}" in its programs, and no frr.conf`);
  const restart = raw.graceful_restart && { restartTimeMs: durationToMs(raw.graceful_restart) };
  return { ...domain, as, peer, keepaliveMs, holdTimeMs, ...restart, ...(program && { program }) };
}

/** Default minimum time between updates of an LSA (RFC 2328, MinLSInterval). */
const DEFAULT_THROTTLE = '5s';

/** Resolves one entry of the `ospf` section. */
function resolveOspf(scope: Resolver, name: string, raw: RawEntry<'ospf'>, services: Services): OspfDomain {
  const earlier = listEarlierEntries(scope.raw.ospf, name);
  const domain = resolveDomain(scope, name, raw, services, earlier);
  const throttleMs = durationToMs(raw.throttle ?? DEFAULT_THROTTLE);
  const [first, { throttle = DEFAULT_THROTTLE } = {}] =
    earlier.find(([, o]) => getDomainFamily(scope, o) === domain.family) ?? [];
  if (first && durationToMs(throttle) !== throttleMs)
    scope.reject('throttle', `domain "${first}" uses ${throttle}; a router must use the same throttle in all domains`);
  const helloIntervalMs = durationToMs(raw.hello ?? '10s');
  const deadIntervalMs = durationToMs(raw.dead ?? '40s');
  if (deadIntervalMs < 2 * helloIntervalMs)
    scope.reject('dead', `the dead interval must be at least two hello intervals (hello ${helloIntervalMs / 1000} s)`);
  const nodes = listDomainNodes(scope, domain);
  const multiAccessSegments = raw.on.filter((s) => nodes.filter((n) => isOnSegments(n, [s])).length > 2);
  return { ...domain, multiAccessSegments, area: raw.area ?? '0.0.0.0', helloIntervalMs, deadIntervalMs, throttleMs };
}

/** Resolves the `ospf` and `bgp` sections. Other VIPs outside VRRP get their domain from frr.conf files and static routes, and name it. */
export function resolveRouting(
  resolver: Resolver,
  { services, vrrp }: Pick<Lab, 'services' | 'vrrp'>,
): Required<Pick<Lab, 'ospf' | 'bgp' | 'staticDomains'>> {
  const { raw, nodes } = resolver;
  const declared = [...Object.values(raw.ospf ?? {}), ...Object.values(raw.bgp ?? {})];
  const taken = [...vrrp.flatMap((v) => v.services), ...declared.flatMap((d) => d.addresses)];
  const getVip = (name = '') => services.find((s) => s.name === name)?.vip ?? '';
  const listRemaining = () => services.filter(({ vip }) => !taken.some((name) => getVip(name) === vip));
  const derive = (daemons: Parameters<typeof deriveDomains>[2]) =>
    deriveDomains(resolver, listRemaining(), daemons).map((entry) => {
      taken.push(...entry.addresses);
      return [getVip(entry.addresses[0]), entry] as const;
    });
  const as = getDirectors({ nodes }).find(({ frr }) => frr?.localAs)?.frr?.localAs ?? 0;
  const bgp = [...Object.entries(raw.bgp ?? {}), ...derive({ 4: 'bgpd', 6: 'bgpd' })].map(([name, entry]) => {
    const scope = resolver.at('bgp', name);
    const domain = resolveBgp(scope, name, { as, ...entry }, services);
    return completeBgpDomain(scope, raw.bgp?.[name] ?? {}, domain, getVip(entry.addresses[0]));
  });
  const ospf = [...Object.entries(raw.ospf ?? {}), ...derive({ 4: 'ospfd', 6: 'ospf6d' })].map(([name, entry]) => {
    const scope = resolver.at('ospf', name);
    const domain = resolveOspf(scope, name, entry, services);
    return completeOspfDomain(scope, raw.ospf?.[name] ?? {}, domain, getVip(entry.addresses[0]));
  });
  const remaining = listRemaining();
  const vips = [...new Set(remaining.map(({ vip }) => vip))];
  const staticDomains = vips.flatMap((vip) => resolveStaticDomain(nodes, remaining, vip) ?? []);
  for (const node of nodes)
    for (const { to, bfd } of node.routes) {
      const isInDomain = staticDomains.some(
        (d) => d.routers.includes(node.name) && d.name === parseDestination(to, 4)?.address.text,
      );
      if (bfd && (node.frr || !isInDomain) && !resolver.isIncomplete('services'))
        resolver.reject(
          ['nodes', node.name, 'routes', to],
          'bfd needs a host route from a switch without its own frr.conf to a VIP, via directors',
        );
    }
  return { ospf, bgp, staticDomains };
}

/** Returns the domain of a VIP whose host route on a switch leads to several directors, or is monitored by BFD. */
function resolveStaticDomain(nodes: readonly LabNode[], services: Services, vip: string): StaticDomain | undefined {
  const family = getAddressFamily(vip);
  const directors = getDirectors({ nodes });
  const hops = nodes
    .filter(({ kind }) => kind === 'switch')
    .flatMap((router) => listStaticRoutes(router).map((route) => ({ ...route, router })))
    .flatMap((route) => {
      const to = parseDestination(route.prefix, family);
      const director = directors.find((d) => hasAddress(d, route.gateway));
      const link = findSubnetLink(route.router, route.gateway);
      const isHostRoute = to?.address.text === vip && to.prefix === getHostPrefix(family);
      return isHostRoute && director && link ? { ...route, director, segment: getLinkSegment(route.router, link) } : [];
    });
  const monitored = hops.find((hop) => hop.bfd);
  if (!monitored && new Set(hops.map((hop) => hop.director)).size < 2) return undefined;
  const [far] = listSpeakers(monitored ? [monitored.director] : []).flatMap(({ config }) =>
    getNodeAddresses(monitored?.router as LabNode).flatMap((address) => readBfd(config.statements, [], address) ?? []),
  );
  const bfd = negotiateBfd(far, monitored?.bfd);
  return {
    name: vip,
    isStatic: true,
    family,
    segments: [...new Set(hops.map((hop) => hop.segment))],
    members: directors.map(({ name }) => name),
    routers: [...new Set(hops.map((hop) => hop.router.name))],
    services: services.filter((s) => s.vip === vip).map(({ name }) => name),
    ...rankByCost(Object.fromEntries(hops.map((hop) => [hop.director.name, hop.distance]))),
    ...(bfd && { bfd }),
  };
}

/** Lists each gateway of a node's routes in the lab file and in its frr.conf. */
function listStaticRoutes(node: LabNode) {
  const declared = node.routes.flatMap(({ to, gateways = [], bfd }) => {
    const timers = bfd && { transmitMs: bfd.intervalMs, receiveMs: bfd.intervalMs, multiplier: bfd.multiplier };
    return gateways.map((gateway) => ({ prefix: to, gateway, distance: 1, bfd: timers }));
  });
  return [...declared, ...listSpeakers([node]).flatMap(({ config }) => config.staticRoutes)];
}
