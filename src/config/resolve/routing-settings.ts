// Completes a routing domain from the users' routing files. A value that the lab file states too must be the same.

import { isDeepStrictEqual } from 'node:util';
import {
  findEgressLink,
  findSubnetLink,
  getAddressFamily,
  getDirectors,
  listServices,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import {
  type Bfd,
  type BgpDomain,
  type BgpSession,
  type DomainBase,
  isBabel,
  isBgp,
  type MemberTimers,
  type OspfDomain,
} from '../../core/model/routing-protocols.ts';
import { getHostPrefix, isInNetwork, macToLinkLocal } from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { type BfdTimers, listUnmatched, type OspfSettings } from '../../programs/common/routing-hints.ts';
import { getRoutingProgram } from '../../programs/index.ts';
import { findNeighbours, listOspfLinks, listSpeakers } from './fabric.ts';
import type { Resolver } from './resolver.ts';
import { rankByCost, readSelectionCosts } from './route-costs.ts';
import { atRoutingFile, getLocalAs } from './routing-files.ts';

/** Returns the directors and routers of a domain. */
export function listDomainNodes({ nodes }: Resolver, { members, routers }: Pick<DomainBase, 'members' | 'routers'>) {
  return nodes.filter(({ name }) => members.includes(name) || routers.includes(name));
}

/** Adds the program with which the directors announce a domain's VIPs, and the larger networks in which they may. */
export function addAnnouncers<D extends BgpDomain | OspfDomain>(scope: Resolver, domain: D): D {
  const directors = getDirectors({ nodes: listDomainNodes(scope, domain) });
  const [program] = directors.flatMap(({ routing }) => (routing && getRoutingProgram(routing.program).process) ?? []);
  const vips = listServices(scope.lab).flatMap(({ name, vip }) => (domain.services.includes(name) ? vip : []));
  const prefixes = listSpeakers(directors).flatMap(({ hints }) => hints.prefixes);
  const networks = prefixes.filter(({ isRange }) => !isRange).map(({ network }) => network);
  const aggregates = vips
    .filter((vip) => !networks.includes(`${vip}/${getHostPrefix(domain.family)}`))
    .flatMap((vip) => networks.find((network) => isInNetwork(vip, network)) ?? []);
  return { ...domain, ...(program && { program }), ...(aggregates[0] && { aggregates: [...new Set(aggregates)] }) };
}

/** Returns the timers with which a router monitors a director (RFC 5880 §6.8.4). A generated end follows the other. */
export function negotiateBfd(director: BfdTimers | undefined, router: BfdTimers | undefined): Bfd | undefined {
  const intervalMs = Math.max(director?.transmitMs ?? 0, router?.receiveMs ?? 0);
  const multiplier = (director ?? router)?.multiplier;
  return multiplier === undefined ? undefined : { intervalMs, multiplier };
}

/** What a domain's entry in the lab file states. A derived entry states nothing. */
type Stated = Readonly<Record<string, unknown>>;

/** Returns a function that takes the largest value of a setting from the files, and reports one that differs from the lab file. */
function createSettingReader<S extends { readonly node: LabNode }>(
  scope: Resolver,
  stated: Stated,
  sources: readonly S[],
) {
  const format = (value: unknown) => {
    if (typeof value !== 'object') return value === undefined ? 'none' : `${value}`;
    return `${(value as Bfd).multiplier} × ${(value as Bfd).intervalMs} ms`;
  };
  const getSize = (value: number | Bfd = 0) =>
    typeof value === 'object' ? value.multiplier * value.intervalMs : value;
  return <T extends number | Bfd | undefined>(key: string, declared: T, read: (source: S) => T, unit = ''): T => {
    if (stated[key] === undefined) return sources.map(read).reduce((a, b) => (getSize(b) > getSize(a) ? b : a));
    const other = sources.find((source) => !isDeepStrictEqual(read(source), declared));
    const describe = (v: T) => `${format(v)}${v === undefined ? '' : unit}`;
    if (other)
      scope.reject(
        key,
        `${key} is ${describe(read(other))} for ${other.node.name} according to the routing files, but ${describe(declared)} here`,
      );
    return declared;
  };
}

function areAlike(values: readonly unknown[]): boolean {
  return values.every((value) => isDeepStrictEqual(value, values[0]));
}

/** FRR's hold time if a file sets none. That of BIRD is longer. */
export const DEFAULT_HOLD_TIME_MS = 180_000;

/** Keeps the directors' timers if they differ, and marks those that leave out what a peer has. */
function compareTimers(byDirector: ReadonlyMap<string, MemberTimers>): Pick<DomainBase, 'memberTimers'> {
  const all = [...byDirector.values()];
  if (areAlike(all)) return {};
  const [slowestTuned] = all
    .flatMap(({ holdTimeMs, keepaliveMs = 0 }) => (holdTimeMs ? { holdTimeMs, keepaliveMs } : []))
    .filter(({ holdTimeMs }) => holdTimeMs < DEFAULT_HOLD_TIME_MS)
    .sort((a, b) => b.holdTimeMs - a.holdTimeMs);
  const entries = [...byDirector].map(([director, own]) => {
    const lacksBfd = !own.bfd && all.some(({ bfd }) => bfd);
    const lacksTimers = slowestTuned && (own.holdTimeMs ?? 0) >= DEFAULT_HOLD_TIME_MS;
    const lacks = [...(lacksBfd ? ['BFD' as const] : []), ...(lacksTimers ? ['BGP timers' as const] : [])];
    return [director, { ...own, ...(lacksTimers && slowestTuned), lacks }] as const;
  });
  return { memberTimers: Object.fromEntries(entries) };
}

/** Adds the standbys of the files. Those that the lab file states stay, and the test shows whether they are right. */
export function addStandbys<D extends BgpDomain | OspfDomain>(
  scope: Resolver,
  stated: Stated,
  domain: D,
  vip: string,
): D {
  const protocol = isBgp(domain) ? 'bgp' : 'ospf';
  const nodes = listDomainNodes(scope, domain);
  for (const { node, hints, path } of listSpeakers(nodes)) {
    const peer = nodes.find(({ routing, kind }) => !routing && kind !== node.kind);
    for (const { text, location } of peer ? listUnmatched(hints, protocol, domain.family) : []) {
      const message = `${path}:${location.line}: the generated configuration of "${peer?.name}" cannot match ${text}; give that node a routing file too`;
      atRoutingFile(scope, node.name).reject(message);
    }
  }
  const costs = readSelectionCosts(scope.nodes, protocol, vip);
  const derived = rankByCost(Object.fromEntries(domain.members.map((name) => [name, name in costs ? costs[name] : 0])));
  if (isBabel(domain))
    return { ...domain, ...rankByCost(Object.fromEntries(domain.members.map((name, i) => [name, i]))) };
  const listStandbys = ({ standbyRanks = {} }: typeof derived) => Object.keys(standbyRanks).sort().join();
  const isAllGenerated = domain.members.every((name) => !(name in costs));
  const keepsStated = stated['standby'] !== undefined && listStandbys(domain) !== listStandbys(derived);
  return isAllGenerated || keepsStated ? domain : { ...domain, ...derived };
}

function minOf<Key extends string>(ends: readonly Record<Key, number>[], key: Key): number {
  return Math.min(...ends.map((end) => end[key]));
}

/** Returns the address from which a director reaches a router's address: on a common link, or on `lo` of a generated router. */
function findLinkAddress(director: LabNode, router: LabNode, peerAddress: string): string | undefined {
  const link = findSubnetLink(director, peerAddress);
  if (link) return link.addresses.find((own) => isInNetwork(peerAddress, `${own.address}/${own.prefix}`))?.address;
  const egress = router.routing ? undefined : findEgressLink(director, peerAddress);
  const isShared = (address: string) =>
    getAddressFamily(address) === getAddressFamily(peerAddress) && findSubnetLink(router, address) !== undefined;
  return egress?.addresses.map(({ address }) => address).find(isShared);
}

/** Takes the AS numbers and the timers from the files. */
export function addBgpSettings(scope: Resolver, stated: Stated, domain: BgpDomain): BgpDomain {
  const nodes = listDomainNodes(scope, domain);
  const routers = nodes.filter(({ name }) => domain.routers.includes(name));
  const ownRouters = listSpeakers(routers);
  const sessions = nodes
    .filter(({ name }) => domain.members.includes(name))
    .flatMap((node) => {
      const pairs = routers.flatMap((router) => {
        const [near] = listSpeakers([node]).flatMap((speaker) => findNeighbours(speaker, [router], domain.family));
        const [far] = listSpeakers([router]).flatMap((speaker) => findNeighbours(speaker, [node], domain.family));
        const ends = [near, far].filter((end) => end !== undefined);
        return ends.length > 0 ? { node, near, far, ends } : [];
      });
      // The slowest uplink comes last, and gives the director its timers.
      return pairs.sort((a, b) => minOf(a.ends, 'holdTimeMs') - minOf(b.ends, 'holdTimeMs'));
    });
  if (!sessions[0]) return domain;
  const read = createSettingReader(scope, stated, sessions);
  // Directors may each have their own AS.
  const as = read('as', domain.as, ({ node, far }) =>
    stated['as'] === undefined ? domain.as : (listSpeakers([node]).map(getLocalAs)[0] ?? far?.as ?? domain.as),
  );
  const expectedAs = sessions.flatMap(({ node, far }) =>
    !node.routing && far?.as ? [[node.name, far.as] as const] : [],
  );
  const routerAs = ownRouters.map(getLocalAs)[0];
  const externalAs = stated['peer'] === undefined ? UNUSED_PRIVATE_AS : domain.peer;
  const ends = sessions.flatMap((session) => session.ends);
  const ownSessions = listSpeakers(getDirectors({ nodes })).flatMap((speaker) =>
    findNeighbours(speaker, routers, domain.family).flatMap((neighbour): BgpSession | [] => {
      const { peer, peerAddress, peerDevice, link, localAddress, isMultihop, password, ttlSecurityHops } = neighbour;
      const linkAddress =
        link && peerDevice ? macToLinkLocal(link.mac) : findLinkAddress(speaker.node, peer, peerAddress);
      if (linkAddress === undefined) return [];
      const isLoopback = !peerDevice && localAddress !== undefined && !findSubnetLink(peer, localAddress);
      return {
        director: speaker.node.name,
        router: peer.name,
        directorAddress: localAddress ?? linkAddress,
        routerAddress: peerAddress,
        directorAs: neighbour.localAs ?? as,
        routerAs: neighbour.as ?? externalAs,
        ...(peerDevice && { routerDevice: peerDevice }),
        ...(neighbour.isLinkLocal && link && { directorDevice: link.name }),
        ...(isLoopback && { via: linkAddress }),
        ...(neighbour.localPort && { directorPort: neighbour.localPort }),
        ...(neighbour.address.includes('/') && { isDynamic: true }),
        ...(isMultihop && { isMultihop }),
        ...(neighbour.confederation && { confederation: neighbour.confederation }),
        ...(password && { password }),
        ...(ttlSecurityHops && { ttlSecurityHops }),
      };
    }),
  );
  const { bfd: _, restartTimeMs: __, ...rest } = domain;
  const bfd = read('bfd', domain.bfd, ({ near, far }) => negotiateBfd(near?.bfd, far?.bfd));
  const readRestartTimeMs = ({ near, far }: (typeof sessions)[number]) =>
    far?.isRestartHelper === false ? undefined : (near ?? domain).restartTimeMs;
  const restartTimeMs = read('graceful_restart', domain.restartTimeMs, readRestartTimeMs, ' ms');
  // The ends agree on the shorter hold time, and send at least three keepalives in it (RFC 4271 §4.2, §4.4).
  const readKeepaliveMs = ({ near, ends }: (typeof sessions)[number]) =>
    Math.min(near?.keepaliveMs ?? minOf(ends, 'keepaliveMs'), 1000 * Math.floor(minOf(ends, 'holdTimeMs') / 3000));
  const errorWaitMs = Math.max(...ends.map((end) => end.errorWaitMs ?? 0));
  const firstErrorWaitMs = Math.max(...ends.map((end) => end.firstErrorWaitMs ?? 0));
  const timers = sessions.map((session): [string, MemberTimers] => {
    const ownBfd = negotiateBfd(session.near?.bfd, session.far?.bfd);
    const own = {
      holdTimeMs: minOf(session.ends, 'holdTimeMs'),
      keepaliveMs: readKeepaliveMs(session),
      restartTimeMs: readRestartTimeMs(session) ?? 0,
      ...(ownBfd && { bfd: ownBfd }),
    };
    return [session.node.name, own];
  });
  return {
    ...rest,
    ...compareTimers(new Map(timers)),
    as,
    ...(expectedAs.length > 0 && { memberAs: Object.fromEntries(expectedAs) }),
    // So may their routers.
    peer: read('peer', domain.peer, (s) => routerAs ?? (stated['peer'] ? s : sessions[0])?.near?.as ?? externalAs),
    ...(ownSessions[0] && { sessions: ownSessions }),
    holdTimeMs: read('hold', domain.holdTimeMs, (s) => minOf(s.ends, 'holdTimeMs'), ' ms'),
    keepaliveMs: read('keepalive', domain.keepaliveMs, readKeepaliveMs, ' ms'),
    advertisementIntervalMs: Math.max(...ends.map((end) => end.advertisementIntervalMs)),
    startDelayMs: Math.max(...listSpeakers(nodes).map(({ hints }) => hints.startDelayMs)),
    ...(ends.some(({ peerDevice }) => peerDevice) && { isUnnumbered: true }),
    ...(errorWaitMs > 0 && { errorWaitMs, firstErrorWaitMs }),
    // A generated end connects sooner.
    ...(sessions.some(({ near, far }) => near && far) && {
      connectRetryMs: Math.max(...ends.map((end) => end.connectRetryMs)),
    }),
    ...(bfd && { bfd }),
    ...(restartTimeMs && { restartTimeMs }),
  };
}

/** The AS of generated routers if the directors only say `remote-as external`: one of the last private ones (RFC 6996). */
export const UNUSED_PRIVATE_AS = 4_294_967_000;

function pickLinkSettings(settings: OspfSettings) {
  const { area, areaType, authentication, isMultipoint, isNonBroadcast, helloIntervalMs, deadIntervalMs } = settings;
  return { area, areaType, authentication, isMultipoint, isNonBroadcast, helloIntervalMs, deadIntervalMs };
}

/** Takes the area and the timers from the files. */
export function addOspfSettings(scope: Resolver, stated: Stated, domain: OspfDomain): OspfDomain {
  const speakers = listSpeakers(listDomainNodes(scope, domain));
  const links = speakers
    .flatMap((s) => listOspfLinks(s, domain.family))
    .filter((l) => domain.segments.includes(l.segment));
  if (!links[0]) return domain;
  const read = createSettingReader(scope, stated, links);
  const readBfd = (link: (typeof links)[number]) => {
    const findEnd = (kind: LabNode['kind']) =>
      [link, ...links].find(({ segment, node }) => segment === link.segment && node.kind === kind);
    return negotiateBfd(findEnd('director')?.bfd, findEnd('switch')?.bfd);
  };
  const bfd = read('bfd', domain.bfd, readBfd);
  const throttleMs = Math.max(...links.map((link) => link.throttleMs));
  const { dialect, areaType, authentication, isMultipoint, isNonBroadcast } = links[0];
  // Of a director's links, the map keeps the last, which is the slowest.
  const timers = links
    .filter(({ node }) => node.kind === 'director')
    .sort((a, b) => a.deadIntervalMs - b.deadIntervalMs)
    .map((link): [string, MemberTimers] => {
      const { node, helloIntervalMs, deadIntervalMs } = link;
      const ownBfd = readBfd(link);
      return [node.name, { helloIntervalMs, deadIntervalMs, ...(ownBfd && { bfd: ownBfd }) }];
    });
  // No router can suit two directors that disagree on one segment, and the test shows that.
  const linkSettings = uniqueBy(links, ({ segment }) => segment).map((link) => [link.segment, pickLinkSettings(link)]);
  return {
    ...domain,
    ...compareTimers(new Map(timers)),
    ...(!areAlike(links.map(pickLinkSettings)) && { linkSettings: Object.fromEntries(linkSettings) }),
    ...(dialect && { dialect }),
    ...(areaType && { areaType }),
    ...(authentication && { authentication }),
    ...(isMultipoint && { isMultipoint }),
    ...(isNonBroadcast && { isNonBroadcast }),
    area: String(read('area', parseArea(domain.area), ({ area }) => parseArea(area))),
    helloIntervalMs: read('hello', domain.helloIntervalMs, (link) => link.helloIntervalMs, ' ms'),
    deadIntervalMs: read('dead', domain.deadIntervalMs, (link) => link.deadIntervalMs, ' ms'),
    throttleMs: read('throttle', domain.throttleMs, () => throttleMs, ' ms'),
    retransmitIntervalMs: Math.max(...links.map((link) => link.retransmitIntervalMs)),
    multiAccessSegments: domain.segments.filter((segment) => {
      const link = links.find((l) => l.segment === segment);
      return link ? !link.isPointToPoint && !link.isMultipoint : domain.multiAccessSegments.includes(segment);
    }),
    ...(bfd && { bfd }),
  };
}

/** Reads an OSPF area as inet_aton(3) does: of up to four numbers, the last fills the remaining bytes. */
function parseArea(area: string): number {
  const numbers = area.split('.').map(Number);
  const leading = numbers.slice(0, -1).reduce((total, byte, i) => total + byte * 256 ** (3 - i), 0);
  return leading + (numbers.at(-1) ?? 0);
}
