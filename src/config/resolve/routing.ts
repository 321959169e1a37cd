import type { StaticDomain } from '../../core/model/bgp.ts';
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
import type { VirtualService } from '../../core/model/service.ts';
import { parseDestination } from '../../core/net/cidr.ts';
import { readBfd } from '../frr/read-frr-conf.ts';
import { resolveBgp } from './bgp.ts';
import {
  completeBgpDomain,
  completeOspfDomain,
  deriveDomains,
  listSpeakers,
  negotiateBfd,
  rankByCost,
} from './frr-domains.ts';
import { resolveOspf } from './ospf.ts';
import type { Resolver } from './resolver.ts';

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
