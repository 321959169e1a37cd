// The routing domains of the lab file, completed from the users' frr.conf files. A value that both state must be the same.

import { isDeepStrictEqual } from 'node:util';
import {
  findSubnetLink,
  getAddressFamily,
  getDirectors,
  getLinkSegment,
  getLinks,
  getNodeAddresses,
  hasAddress,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import {
  announcesVip,
  type Bfd,
  type BgpDomain,
  type DomainBase,
  type OspfDomain,
  type RoutingDaemon,
  type RoutingDomain,
  type StaticDomain,
} from '../../core/model/routing-protocols.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { getHostPrefix, isInNetwork, parseAddress, parseDestination, parseSubnet } from '../../core/net/cidr.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import { FRR_CONF, getRoutingDaemon } from '../../programs/frr/domain.ts';
import {
  type BfdTimers,
  type FrrConfig,
  getRouteCost,
  readBfd,
  readBgpStartDelayMs,
  readFrrConf,
  readOspfInterface,
  readOspfThrottleMs,
} from '../../programs/frr/read-frr-conf.ts';
import type { RawEntry, RawNode } from '../schema/lab.ts';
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
function resolveDomain(scope: Resolver, name: string, raw: RawDomain, earlier: [string, RawDomain][]) {
  const { on, addresses, standby = [] } = raw;
  const { services } = scope.lab;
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
      const vip = item.resolveServiceName(service, services)?.vip;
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
function resolveBgp(scope: Resolver, name: string, raw: RawEntry<'bgp'>): BgpDomain {
  const earlier = listEarlierEntries(scope.raw.bgp, name);
  const domain = resolveDomain(scope, name, raw, earlier);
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
function resolveOspf(scope: Resolver, name: string, raw: RawEntry<'ospf'>): OspfDomain {
  const earlier = listEarlierEntries(scope.raw.ospf, name);
  const domain = resolveDomain(scope, name, raw, earlier);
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
export function resolveRouting(resolver: Resolver): void {
  const { raw, lab } = resolver;
  const { nodes, services, vrrp } = lab;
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
  lab.bgp = [...Object.entries(raw.bgp ?? {}), ...derive({ 4: 'bgpd', 6: 'bgpd' })].map(([name, entry]) => {
    const [scope, stated] = [resolver.at('bgp', name), raw.bgp?.[name] ?? {}];
    const domain = addBgpSettings(scope, stated, resolveBgp(scope, name, { as, ...entry }));
    return addStandbys(scope, stated, domain, getVip(entry.addresses[0]));
  });
  lab.ospf = [...Object.entries(raw.ospf ?? {}), ...derive({ 4: 'ospfd', 6: 'ospf6d' })].map(([name, entry]) => {
    const [scope, stated] = [resolver.at('ospf', name), raw.ospf?.[name] ?? {}];
    const domain = addOspfSettings(scope, stated, resolveOspf(scope, name, entry));
    return addStandbys(scope, stated, domain, getVip(entry.addresses[0]));
  });
  const remaining = listRemaining();
  const vips = [...new Set(remaining.map(({ vip }) => vip))];
  lab.staticDomains = vips.flatMap((vip) => resolveStaticDomain(nodes, remaining, vip) ?? []);
  for (const node of nodes)
    for (const { to, bfd } of node.routes) {
      const isInDomain = lab.staticDomains.some(
        (d) => d.routers.includes(node.name) && d.name === parseDestination(to, 4)?.address.text,
      );
      if (bfd && (node.frr || !isInDomain) && !resolver.isIncomplete('services'))
        resolver.reject(
          ['nodes', node.name, 'routes', to],
          'bfd needs a host route from a switch without its own frr.conf to a VIP, via directors',
        );
    }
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

/** vtysh silently skips the statements of a daemon that is not running, and the node image lacks these. */
const MISSING_DAEMON =
  /^(router (?!bgp|ospf)|router ospf \d|(ip|ipv6) (router|rip|ripng|pim|igmp|mld|nhrp) |(vrrp|isis|babel|pbr-map|mpls ldp|segment-routing)\b)/;

/** Returns the view of the value that names a node's frr.conf. */
function atFrrFile({ raw, root }: Resolver, node: string): Resolver {
  return root.at('nodes', node, ...(raw.nodes[node]?.frr === undefined ? ['files', FRR_CONF] : ['frr']));
}

/** Reads a node's frr.conf, and reports what FRR would accept without any effect in this lab. */
export function resolveFrrFile(resolver: Resolver, node: LabNode, raw: RawNode): Pick<LabNode, 'frr'> {
  const name = raw.frr ?? raw.files?.[FRR_CONF];
  const scope = atFrrFile(resolver, node.name);
  const file = scope.readUserFile(name);
  if (!file) return {};
  if (raw.frr !== undefined && raw.files?.[FRR_CONF] !== undefined)
    scope.reject(`files has ${FRR_CONF} too; remove one of the two`);
  if (!['director', 'switch'].includes(node.kind))
    scope.reject(`FRR runs on directors and switches; "${node.name}" is a ${node.kind}`);
  const { statements, neighbours, interfaces, ospfInterfaces, daemons, localAs, announcements } = readFrrConf(
    readFileText(file),
  );
  for (const { lineNumber, text } of statements.filter((s) => MISSING_DAEMON.test(s.text)))
    scope.reject(
      `${name}:${lineNumber}: "${text}" needs a daemon that nodes do not have; they run BGP, OSPF, BFD and static routes`,
    );
  for (const { address } of neighbours.filter((n) => !parseAddress(n.address) && !parseSubnet(n.address)))
    scope.reject(`${name} has the neighbour "${address}", which is not an address; unnumbered BGP is not supported`);
  // A setup script may create interfaces.
  const links = ['lo', ...getLinks(node).map((link) => link.name)];
  const used = node.setup ? [] : [...interfaces.filter((i) => i.addresses[0]), ...ospfInterfaces];
  for (const missing of new Set(used.map((i) => i.name).filter((i) => !links.includes(i))))
    scope.reject(
      `${name} configures ${missing}, but "${node.name}" has only ${links.join(', ')}; rename one with interface_names`,
    );
  return { frr: { file, daemons, announcements, ...(localAs && { localAs }) } };
}

/** A node that has its own frr.conf. */
interface Speaker {
  readonly node: LabNode;
  readonly config: FrrConfig;
}

function listSpeakers(nodes: readonly LabNode[]): readonly Speaker[] {
  return nodes.flatMap((node) => (node.frr ? { node, config: readFrrConf(readFileText(node.frr.file)) } : []));
}

/** Returns the directors and routers of a domain. */
function listDomainNodes({ nodes }: Resolver, { members, routers }: Pick<DomainBase, 'members' | 'routers'>) {
  return nodes.filter(({ name }) => members.includes(name) || routers.includes(name));
}

/** Returns a speaker's BGP neighbours among these nodes. */
function findNeighbours({ config }: Speaker, peers: readonly LabNode[], family: 4 | 6) {
  const addresses = peers.flatMap(getNodeAddresses).filter((a) => getAddressFamily(a) === family);
  return config.neighbours.filter(({ address }) => addresses.some((a) => a === address || isInNetwork(a, address)));
}

/** Returns the OSPF settings of each link on which a speaker looks for neighbours. */
function listOspfLinks({ node, config }: Speaker, family: 4 | 6) {
  return getLinks(node).flatMap((link) => {
    const settings = readOspfInterface(config.statements, link.name, family);
    const networks = family === 4 ? config.ospfNetworks : [];
    const area =
      settings.area ?? networks.find((n) => link.addresses.some((a) => isInNetwork(a.address, n.prefix)))?.area;
    return area === undefined || settings.isPassive
      ? []
      : { ...settings, node, area, segment: getLinkSegment(node, link) };
  });
}

/** Returns the costs of the routes to a VIP that the directors' files announce. */
function readCosts(nodes: readonly LabNode[], daemon: RoutingDaemon, vip: string): Record<string, number | undefined> {
  const family = getAddressFamily(vip);
  const switches = nodes.filter((n) => n.kind === 'switch');
  const costs = listSpeakers(getDirectors({ nodes })).map((speaker) => {
    const [neighbour] = daemon === 'bgpd' ? findNeighbours(speaker, switches, family) : [];
    return [speaker.node.name, getRouteCost(speaker.config, daemon, vip, neighbour?.routeMapOut[family])];
  });
  return Object.fromEntries(costs);
}

/** Ranks directors by cost. One without a cost is no standby, so that it must be a next hop. */
function rankByCost(costs: Readonly<Record<string, number | undefined>>): Pick<RoutingDomain, 'standbyRanks'> {
  const levels = [...new Set(Object.values(costs))].filter((cost) => cost !== undefined).sort((a, b) => a - b);
  const ranks = Object.entries(costs).map(([name, cost]) => [name, levels.indexOf(cost ?? NaN)] as const);
  return levels.length > 1 ? { standbyRanks: Object.fromEntries(ranks.filter(([, rank]) => rank > 0)) } : {};
}

/**
 * Returns lab-file entries for the services that the directors' files announce by one of these daemons. Services with
 * different standbys get different entries.
 */
function deriveDomains(resolver: Resolver, services: Services, daemons: Readonly<Record<4 | 6, RoutingDaemon>>) {
  const { nodes } = resolver;
  const speakers = listSpeakers(getDirectors({ nodes }));
  const switches = nodes.filter((n) => n.kind === 'switch');
  const groups = new Map<string, { on: string[]; addresses: string[] }>();
  for (const { name, vip } of services) {
    const family = getAddressFamily(vip);
    const daemon = daemons[family];
    if (!speakers.some(({ config }) => config.announcements.some((a) => a.daemon === daemon && announcesVip(a, vip))))
      continue;
    const listSegments = (speaker: Speaker) =>
      daemon === 'bgpd'
        ? findNeighbours(speaker, switches, family).flatMap(({ address }) => {
            const link = findSubnetLink(speaker.node, address);
            return link ? getLinkSegment(speaker.node, link) : [];
          })
        : listOspfLinks(speaker, family).map(({ segment }) => segment);
    const on = [...new Set(speakers.flatMap(listSegments))].filter((segment) =>
      switches.some((n) => isOnSegments(n, [segment])),
    );
    const outsider = getDirectors({ nodes }).find((director) => !isOnSegments(director, on));
    if (outsider) {
      const message = `the directors announce ${vip} with ${daemon}, but no frr.conf connects "${outsider.name}" to a switch on one of its segments`;
      atFrrFile(resolver, outsider.name).reject(message);
      if (on.length === 0) continue;
    }
    const key = JSON.stringify([family, rankByCost(readCosts(nodes, daemon, vip))]);
    groups.set(key, { on, addresses: [...(groups.get(key)?.addresses ?? []), name] });
  }
  return [...groups.values()];
}

export function isOnSegments(node: LabNode, segments: readonly string[]): boolean {
  return node.interfaces.some(({ segment }) => segments.includes(segment));
}

/** Returns the timers with which a router monitors a director (RFC 5880 §6.8.4). A generated end follows the other. */
function negotiateBfd(director: BfdTimers | undefined, router: BfdTimers | undefined): Bfd | undefined {
  const intervalMs = Math.max(director?.transmitMs ?? 0, router?.receiveMs ?? 0);
  const multiplier = (director ?? router)?.multiplier;
  return multiplier === undefined ? undefined : { intervalMs, multiplier };
}

/** What a domain's entry in the lab file states. A derived entry states nothing. */
type Stated = Readonly<Record<string, unknown>>;

/** Returns a function that takes a setting from the files, and reports those that differ from the lab file or each other. */
function createSettingReader<S extends { readonly node: LabNode }>(
  scope: Resolver,
  stated: Stated,
  sources: readonly S[],
) {
  const format = (value: unknown) => {
    if (typeof value !== 'object') return value === undefined ? 'none' : `${value}`;
    return `${(value as Bfd).multiplier} × ${(value as Bfd).intervalMs} ms`;
  };
  return <T>(key: string, declared: T, read: (source: S) => T, unit = ''): T => {
    const [first] = sources;
    const isStated = stated[key] !== undefined;
    const value = isStated || !first ? declared : read(first);
    const other = sources.find((source) => !isDeepStrictEqual(read(source), value));
    const describe = (v: T) => `${format(v)}${v === undefined ? '' : unit}`;
    if (other)
      (isStated ? scope.at(key) : atFrrFile(scope, other.node.name)).reject(
        `${key} is ${describe(read(other))} for ${other.node.name} according to frr.conf, but ${describe(value)} ${isStated ? 'here' : `for ${first?.node.name}; a domain must have one value`}`,
      );
    return value;
  };
}

/** Statements that work only if the neighbour has a counterpart, which generated configurations lack. */
const NEEDS_COUNTERPART = {
  bgpd: /^neighbor \S+ (password|ttl-security|local-as|update-source lo)\b/,
  ospfd: /^(?:ip ospf|area \S+) (authentication|stub|nssa|dead-interval minimal|network point-to-multipoint)\b/,
  ospf6d: /^(?:ipv6 ospf6|area \S+) (authentication|stub|nssa|instance-id)\b/,
};

/** Adds the standbys of the files. Those that the lab file states stay, and the test shows whether they are right. */
function addStandbys<D extends BgpDomain | OspfDomain>(scope: Resolver, stated: Stated, domain: D, vip: string): D {
  const daemon = getRoutingDaemon(domain);
  const nodes = listDomainNodes(scope, domain);
  for (const { node, config } of listSpeakers(nodes)) {
    const peer = nodes.find(({ frr, kind }) => !frr && kind !== node.kind);
    for (const { text, lineNumber } of peer ? config.statements : []) {
      const keyword = NEEDS_COUNTERPART[daemon].exec(text)?.[1];
      const message = `${node.frr?.file.path}:${lineNumber}: the generated configuration of "${peer?.name}" cannot match ${keyword}; give that node a frr.conf too`;
      if (keyword) atFrrFile(scope, node.name).reject(message);
    }
  }
  const costs = readCosts(scope.nodes, daemon, vip);
  const derived = rankByCost(Object.fromEntries(domain.members.map((name) => [name, name in costs ? costs[name] : 0])));
  const listStandbys = ({ standbyRanks = {} }: typeof derived) => Object.keys(standbyRanks).sort().join();
  const isAllGenerated = domain.members.every((name) => !(name in costs));
  const keepsStated = stated['standby'] !== undefined && listStandbys(domain) !== listStandbys(derived);
  return isAllGenerated || keepsStated ? domain : { ...domain, ...derived };
}

/** Takes the AS numbers and the timers from the files. */
function addBgpSettings(scope: Resolver, stated: Stated, domain: BgpDomain): BgpDomain {
  const nodes = listDomainNodes(scope, domain);
  const routers = nodes.filter(({ name }) => domain.routers.includes(name));
  const ownRouters = listSpeakers(routers);
  const sessions = nodes
    .filter(({ name }) => domain.members.includes(name))
    .flatMap((node) => {
      const [near] = listSpeakers([node]).flatMap((speaker) => findNeighbours(speaker, routers, domain.family));
      const [far] = ownRouters.flatMap((speaker) => findNeighbours(speaker, [node], domain.family));
      const ends = [near, far].filter((end) => end !== undefined);
      return ends[0] ? { node, near, far, ends } : [];
    });
  if (!sessions[0]) return domain;
  const read = createSettingReader(scope, stated, sessions);
  const minOf = (ends: (typeof sessions)[number]['ends'], key: 'holdTimeMs' | 'keepaliveMs') =>
    Math.min(...ends.map((end) => end[key]));
  // Directors may each have their own AS.
  const as = read('as', domain.as, ({ node, far }) =>
    stated['as'] === undefined ? domain.as : (node.frr?.localAs ?? far?.as ?? domain.as),
  );
  const routerAs = ownRouters[0]?.config.localAs;
  const externalAs = stated['peer'] === undefined ? UNUSED_PRIVATE_AS : domain.peer;
  const ends = sessions.flatMap((session) => session.ends);
  const { bfd: _, restartTimeMs: __, ...rest } = domain;
  const bfd = read('bfd', domain.bfd, ({ near, far }) => negotiateBfd(near?.bfd, far?.bfd));
  const readRestartTimeMs = ({ near, far }: (typeof sessions)[number]) =>
    far?.isRestartHelper === false ? undefined : (near ?? domain).restartTimeMs;
  const restartTimeMs = read('graceful_restart', domain.restartTimeMs, readRestartTimeMs, ' ms');
  // The ends agree on the shorter hold time, and send at least three keepalives in it (RFC 4271 §4.2, §4.4).
  const readKeepaliveMs = ({ near, ends }: (typeof sessions)[number]) =>
    Math.min(near?.keepaliveMs ?? minOf(ends, 'keepaliveMs'), 1000 * Math.floor(minOf(ends, 'holdTimeMs') / 3000));
  return {
    ...rest,
    as,
    peer: read('peer', domain.peer, ({ near }) => routerAs ?? near?.as ?? externalAs),
    holdTimeMs: read('hold', domain.holdTimeMs, (s) => minOf(s.ends, 'holdTimeMs'), ' ms'),
    keepaliveMs: read('keepalive', domain.keepaliveMs, readKeepaliveMs, ' ms'),
    advertisementIntervalMs: Math.max(...ends.map((end) => end.advertisementIntervalMs)),
    startDelayMs: Math.max(...listSpeakers(nodes).map(({ config }) => readBgpStartDelayMs(config.statements))),
    // A generated end connects sooner.
    ...(sessions.some(({ near, far }) => near && far) && {
      connectRetryMs: Math.max(...ends.map((end) => end.connectRetryMs)),
    }),
    ...(bfd && { bfd }),
    ...(restartTimeMs && { restartTimeMs }),
  };
}

/** The AS of generated routers if the directors only say `remote-as external`: the last private one (RFC 6996). */
const UNUSED_PRIVATE_AS = 4_294_967_294;

/** Takes the area and the timers from the files. */
function addOspfSettings(scope: Resolver, stated: Stated, domain: OspfDomain): OspfDomain {
  const speakers = listSpeakers(listDomainNodes(scope, domain));
  const links = speakers
    .flatMap((s) => listOspfLinks(s, domain.family))
    .filter((l) => domain.segments.includes(l.segment));
  if (!links[0]) return domain;
  const read = createSettingReader(scope, stated, links);
  const findBfd = (segment: string, kind: LabNode['kind']) =>
    links.find((l) => l.segment === segment && l.node.kind === kind)?.bfd;
  const toNumber = (area: string) => Number(parseAddress(area)?.value ?? area);
  const bfd = read('bfd', domain.bfd, ({ segment }) =>
    negotiateBfd(findBfd(segment, 'director'), findBfd(segment, 'switch')),
  );
  const throttleMs = Math.max(...speakers.map(({ config }) => readOspfThrottleMs(config.statements, domain.family)));
  return {
    ...domain,
    area: String(read('area', toNumber(domain.area), ({ area }) => toNumber(area))),
    helloIntervalMs: read('hello', domain.helloIntervalMs, (link) => link.helloIntervalMs, ' ms'),
    deadIntervalMs: read('dead', domain.deadIntervalMs, (link) => link.deadIntervalMs, ' ms'),
    throttleMs: read('throttle', domain.throttleMs, () => throttleMs, ' ms'),
    retransmitIntervalMs: Math.max(...links.map((link) => link.retransmitIntervalMs)),
    multiAccessSegments: domain.segments.filter((segment) => {
      const link = links.find((l) => l.segment === segment);
      return link ? !link.isPointToPoint : domain.multiAccessSegments.includes(segment);
    }),
    ...(bfd && { bfd }),
  };
}
