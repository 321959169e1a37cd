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
import type { Bfd, BgpDomain, DomainBase, OspfDomain, StaticDomain } from '../../core/model/routing-protocols.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { parseDestination } from '../../core/net/cidr.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { readBfd } from '../frr/read-frr-conf.ts';
import type { RawLab } from '../schema/lab.ts';
import type { YamlPath } from '../source.ts';
import {
  completeBgpDomain,
  completeOspfDomain,
  deriveDomains,
  listSpeakers,
  negotiateBfd,
  rankByCost,
} from './frr-domains.ts';
import type { Resolver } from './resolver.ts';

/** An OSPF or BGP domain as written in the lab file. */
type RawDomain = NonNullable<RawLab['ospf']>[string] | NonNullable<RawLab['bgp']>[string];

/** Returns the address family of a domain's first VIP. Defaults to IPv4. */
function getDomainFamily(raw: RawDomain, services: readonly VirtualService[]): 4 | 6 {
  const first = services.find((s) => s.name === raw.addresses[0]);
  return first ? getAddressFamily(first.vip) : 4;
}

/** Reports unknown segments and services, and VIPs of mixed address families. */
function validateDomainReferences(
  resolver: Resolver,
  raw: RawDomain,
  services: readonly VirtualService[],
  path: YamlPath,
): void {
  for (const [i, segment] of raw.on.entries()) {
    if (!resolver.segments.has(segment) && !resolver.isInvalidEntry(`segments.${segment}`))
      resolver.reportError(
        [...path, 'on', i],
        `there is no segment "${segment}"${didYouMean(segment, resolver.segments.keys())}`,
      );
    if (raw.on.indexOf(segment) !== i) resolver.reportError([...path, 'on', i], `segment "${segment}" is listed twice`);
  }
  const names = services.map((s) => s.name);
  const family = getDomainFamily(raw, services);
  for (const [i, name] of raw.addresses.entries()) {
    const service = services.find((s) => s.name === name);
    if (!service && !resolver.isInvalidEntry(`services.${name}`))
      resolver.reportError([...path, 'addresses', i], `there is no service "${name}"${didYouMean(name, names)}`);
    if (service && getAddressFamily(service.vip) !== family)
      resolver.reportError(
        [...path, 'addresses', i],
        `VIP ${service.vip} is IPv${getAddressFamily(service.vip)}, but the preceding VIPs are IPv${family}; use one domain per address family`,
      );
  }
}

/** Returns the services that a domain lists, plus all others that share their VIPs. */
function resolveAnnouncedServices({ addresses }: RawDomain, services: readonly VirtualService[]): readonly string[] {
  const vips = services.filter((s) => addresses.includes(s.name)).map((s) => s.vip);
  const others = services.filter((s) => vips.includes(s.vip) && !addresses.includes(s.name));
  return [...addresses, ...others.map((s) => s.name)];
}

/** Resolves a domain's BFD settings, if any. */
export function resolveBfd({ bfd }: Pick<RawDomain, 'bfd'>): { readonly bfd?: Bfd } {
  return bfd ? { bfd: { intervalMs: durationToMs(bfd.interval ?? '300ms'), multiplier: bfd.multiplier ?? 3 } } : {};
}

/** Returns the domains declared before `name` in a section. */
function getEarlierDomains<T>(section: Readonly<Record<string, T>> | undefined, name: string): readonly [string, T][] {
  const entries = Object.entries(section ?? {});
  return entries.slice(
    0,
    Math.max(
      0,
      entries.findIndex(([other]) => other === name),
    ),
  );
}

/** Returns whether a domain's VIPs are IPv6, based on the unresolved lab file. */
function isIpv6Domain(resolver: Resolver, { addresses: [first = ''] }: RawDomain): boolean {
  return resolver.raw.services?.[first]?.vip.includes(':') === true;
}

/** Reports segments that already belong to an earlier domain of the same address family. */
function reportSharedSegments(
  resolver: Resolver,
  raw: RawDomain,
  others: readonly [string, RawDomain][],
  path: YamlPath,
): void {
  for (const [i, segment] of raw.on.entries()) {
    const other = others.find(
      ([, o]) => o.on.includes(segment) && isIpv6Domain(resolver, o) === isIpv6Domain(resolver, raw),
    );
    if (other) resolver.reportError([...path, 'on', i], `segment "${segment}" already belongs to domain "${other[0]}"`);
  }
}

/** Returns the directors and routers on a domain's segments. Reports an error if either is missing. */
function resolveDomainPeers(
  resolver: Resolver,
  raw: RawDomain,
  nodes: readonly LabNode[],
  path: YamlPath,
): Pick<DomainBase, 'members' | 'routers' | 'standbyRanks'> {
  const findAttached = (kind: LabNode['kind']) =>
    nodes.filter((n) => n.kind === kind && n.interfaces.some((i) => raw.on.includes(i.segment))).map((n) => n.name);
  const members = findAttached('director');
  const routers = findAttached('switch');
  if (!resolver.isIncomplete('nodes') && members.length === 0)
    resolver.reportError([...path, 'on'], 'no director is on these segments');
  if (!resolver.isIncomplete('nodes') && routers.length === 0)
    resolver.reportError([...path, 'on'], 'no router is on these segments; add a node of kind switch to them');
  const { standby = [] } = raw;
  for (const [i, name] of standby.entries())
    if (!members.includes(name) && !resolver.isIncomplete('nodes'))
      resolver.reportError(
        [...path, 'standby', i],
        `"${name}" is not a director on these segments${didYouMean(name, members)}`,
      );
  if (standby[0] && members.every((name) => standby.includes(name)))
    resolver.reportError([...path, 'standby'], 'every director is a standby; leave out the primary one');
  return {
    members,
    routers,
    ...(standby[0] && { standbyRanks: Object.fromEntries(standby.map((name, i) => [name, i + 1])) }),
  };
}

type RawBgp = NonNullable<RawLab['bgp']>[string];

/** Resolves one entry of the `bgp` section. */
function resolveBgp(
  resolver: Resolver,
  name: string,
  raw: RawBgp,
  nodes: readonly LabNode[],
  services: readonly VirtualService[],
): BgpDomain {
  const path = ['bgp', name];
  validateDomainReferences(resolver, raw, services, path);
  reportBgpConflicts(resolver, name, raw, path);
  const holdTimeMs = durationToMs(raw.hold ?? '180s');
  const keepaliveMs =
    raw.keepalive === undefined ? Math.max(1000, 1000 * Math.floor(holdTimeMs / 3000)) : durationToMs(raw.keepalive);
  if (keepaliveMs * 3 > holdTimeMs)
    resolver.reportError(
      [...path, raw.keepalive === undefined ? 'hold' : 'keepalive'],
      `the hold time must be at least three keepalive intervals (RFC 4271 §4.4); it is ${holdTimeMs / 1000} s`,
    );
  const family = getDomainFamily(raw, services);
  const peers = resolveDomainPeers(resolver, raw, nodes, path);
  for (const node of nodes.filter((n) => [...peers.members, ...peers.routers].includes(n.name)))
    for (const iface of node.interfaces.filter((i) => raw.on.includes(i.segment)))
      if (!iface.addresses.some((a) => getAddressFamily(a.address) === family))
        resolver.reportError(
          [...path, 'on', raw.on.indexOf(iface.segment)],
          `"${node.name}" has no IPv${family} address on "${iface.segment}"; the BGP session needs one because the VIPs are IPv${family}`,
        );
  for (const { name: director, programs, frr } of nodes.filter((n) => raw.program && peers.members.includes(n.name)))
    if (frr || !programs?.some((program) => program.name === raw.program))
      resolver.reportError(
        [...path, 'program'],
        `"${director}" must have "${raw.program}" in its programs, and no frr.conf`,
      );
  return {
    name,
    family,
    segments: raw.on,
    as: raw.as,
    peer: raw.peer ?? raw.as,
    keepaliveMs,
    holdTimeMs,
    ...peers,
    services: resolveAnnouncedServices(raw, services),
    ...resolveBfd(raw),
    ...(raw.graceful_restart && { restartTimeMs: durationToMs(raw.graceful_restart) }),
    ...(raw.program && { program: raw.program }),
  };
}

/** Reports conflicts with earlier domains: a shared segment in the same address family, or different AS numbers. */
function reportBgpConflicts(resolver: Resolver, name: string, raw: RawBgp, path: YamlPath): void {
  const others = getEarlierDomains(resolver.raw.bgp, name);
  reportSharedSegments(resolver, raw, others, path);
  for (const [other, { as, peer }] of others)
    if (as !== raw.as || (peer ?? as) !== (raw.peer ?? raw.as))
      resolver.reportError(
        [...path, 'as'],
        `domain "${other}" uses different AS numbers; a node must use the same AS in all domains`,
      );
}

type RawOspf = NonNullable<RawLab['ospf']>[string];

/** Default minimum time between updates of an LSA (RFC 2328, MinLSInterval). */
const DEFAULT_THROTTLE = '5s';

/** Resolves one entry of the `ospf` section. */
function resolveOspf(
  resolver: Resolver,
  name: string,
  raw: RawOspf,
  nodes: readonly LabNode[],
  services: readonly VirtualService[],
): OspfDomain {
  const path = ['ospf', name];
  validateDomainReferences(resolver, raw, services, path);
  reportOspfConflicts(resolver, name, raw, path);
  const helloIntervalMs = durationToMs(raw.hello ?? '10s');
  const deadIntervalMs = durationToMs(raw.dead ?? '40s');
  if (deadIntervalMs < 2 * helloIntervalMs)
    resolver.reportError(
      [...path, 'dead'],
      `the dead interval must be at least two hello intervals (hello ${helloIntervalMs / 1000} s)`,
    );
  const peers = resolveDomainPeers(resolver, raw, nodes, path);
  const speakers = nodes.filter((n) => [...peers.members, ...peers.routers].includes(n.name));
  return {
    name,
    family: getDomainFamily(raw, services),
    segments: raw.on,
    multiAccessSegments: raw.on.filter(
      (s) => speakers.filter((n) => n.interfaces.some((i) => i.segment === s)).length > 2,
    ),
    area: raw.area ?? '0.0.0.0',
    helloIntervalMs,
    deadIntervalMs,
    throttleMs: durationToMs(raw.throttle ?? DEFAULT_THROTTLE),
    ...peers,
    services: resolveAnnouncedServices(raw, services),
    ...resolveBfd(raw),
  };
}

/** Reports conflicts with earlier domains: a shared segment or a different throttle. */
function reportOspfConflicts(resolver: Resolver, name: string, raw: RawOspf, path: YamlPath): void {
  const others = getEarlierDomains(resolver.raw.ospf, name);
  reportSharedSegments(resolver, raw, others, path);
  const first = others.find(([, o]) => isIpv6Domain(resolver, o) === isIpv6Domain(resolver, raw));
  if (first && durationToMs(first[1].throttle ?? DEFAULT_THROTTLE) !== durationToMs(raw.throttle ?? DEFAULT_THROTTLE))
    resolver.reportError(
      [...path, 'throttle'],
      `domain "${first[0]}" uses ${first[1].throttle ?? DEFAULT_THROTTLE}; a router must use the same throttle in all domains`,
      raw.throttle === undefined ? 'key' : 'value',
    );
}

/** Resolves the `ospf` and `bgp` sections. Other VIPs outside VRRP get their domain from frr.conf files and static routes, and name it. */
export function resolveRouting(
  resolver: Resolver,
  { nodes, services, vrrp }: Pick<Lab, 'nodes' | 'services' | 'vrrp'>,
): Required<Pick<Lab, 'ospf' | 'bgp' | 'staticDomains'>> {
  const { raw } = resolver;
  const taken = [
    ...vrrp.flatMap((v) => v.services),
    ...Object.values({ ...raw.ospf })
      .concat(Object.values({ ...raw.bgp }))
      .flatMap((d) => d.addresses),
  ];
  const getVip = (name = '') => services.find((s) => s.name === name)?.vip ?? '';
  const listRemaining = () => services.filter(({ vip }) => !taken.some((name) => getVip(name) === vip));
  const derive = (daemons: Parameters<typeof deriveDomains>[3]) =>
    deriveDomains(resolver, nodes, listRemaining(), daemons).map((entry) => {
      taken.push(...entry.addresses);
      return [getVip(entry.addresses[0]), entry] as const;
    });
  const as = getDirectors({ nodes }).find(({ frr }) => frr?.localAs)?.frr?.localAs ?? 0;
  const bgp = [...Object.entries(raw.bgp ?? {}), ...derive({ 4: 'bgpd', 6: 'bgpd' })].map(([name, entry]) => {
    const declaration = { resolver, path: ['bgp', name], stated: raw.bgp?.[name] ?? {} };
    const domain = resolveBgp(resolver, name, { as, ...entry }, nodes, services);
    return completeBgpDomain(declaration, domain, nodes, getVip(entry.addresses[0]));
  });
  const ospf = [...Object.entries(raw.ospf ?? {}), ...derive({ 4: 'ospfd', 6: 'ospf6d' })].map(([name, entry]) => {
    const declaration = { resolver, path: ['ospf', name], stated: raw.ospf?.[name] ?? {} };
    const domain = resolveOspf(resolver, name, entry, nodes, services);
    return completeOspfDomain(declaration, domain, nodes, getVip(entry.addresses[0]));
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
        resolver.reportError(
          ['nodes', node.name, 'routes', to],
          'bfd needs a host route from a switch without its own frr.conf to a VIP, via directors',
        );
    }
  return { ospf, bgp, staticDomains };
}

/** Returns the domain of a VIP whose host route on a switch leads to several directors, or is monitored by BFD. */
function resolveStaticDomain(
  nodes: readonly LabNode[],
  services: readonly VirtualService[],
  vip: string,
): StaticDomain | undefined {
  const family = getAddressFamily(vip);
  const directors = getDirectors({ nodes });
  const hops = nodes
    .filter(({ kind }) => kind === 'switch')
    .flatMap((router) => listStaticRoutes(router).map((route) => ({ ...route, router })))
    .flatMap((route) => {
      const to = parseDestination(route.prefix, family);
      const director = directors.find((d) => hasAddress(d, route.gateway));
      const link = findSubnetLink(route.router, route.gateway);
      const isHostRoute = to?.address.text === vip && to.prefix === (family === 4 ? 32 : 128);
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
