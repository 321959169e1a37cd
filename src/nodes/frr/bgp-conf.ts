import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getNode } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { BgpDomain, RoutingDomain, VipAnnouncement } from '../../core/model/routing-protocols.ts';
import { renderLines } from '../base/node-config.ts';
import { type AnnouncementSource, getDomainVips, getRouterId, getStandbyMetric } from './domain.ts';

/** The value of `timers connect`. FRR defaults to 10 s. */
export const BGP_CONNECT_RETRY_SECONDS = 1;
/** The maximum that Debian's FRR supports. */
const MAX_ECMP_PATHS = 64;

/** A session between a director and a router. */
interface Session<D> {
  readonly domain: D;
  /** The local interface. */
  readonly iface: string;
  readonly localAddress: string;
  /** The neighbour's address and its node. */
  readonly neighbour: string;
  readonly peer: LabNode;
}

/** Returns the sessions of a node in a domain: each director has one with each router on each of their links. */
function getSessions<D extends RoutingDomain>(lab: Lab, node: LabNode, domain: D): readonly Session<D>[] {
  const isMember = domain.members.includes(node.name);
  const peers = (isMember ? domain.routers : domain.members).map((name) => getNode(lab, name));
  const getEndpoints = (owner: LabNode, segment: string) =>
    owner.interfaces
      .filter((i) => i.segment === segment)
      .flatMap((i) =>
        i.addresses
          .filter((a) => getAddressFamily(a.address) === domain.family)
          .slice(0, 1)
          .map(({ address }) => ({ iface: i.name, address })),
      );
  return domain.segments.flatMap((segment) =>
    getEndpoints(node, segment).flatMap(({ iface, address: localAddress }) =>
      peers.flatMap((peer) =>
        getEndpoints(peer, segment).map(({ address: neighbour }) => ({ domain, iface, localAddress, neighbour, peer })),
      ),
    ),
  );
}

/**
 * Renders a director's BFD sessions as static bfdd peers. bgpd would recreate each session twice while it learns the
 * address and interface. A router that responded to the first one would then refuse connections until its detection
 * time expires, which takes several one-second intervals (RFC 5880 §6.8.3).
 */
export function renderBfdPeers(lab: Lab, node: LabNode, domain: RoutingDomain): readonly string[] {
  if (!domain.bfd || !domain.members.includes(node.name)) return [];
  return getSessions(lab, node, domain).flatMap(({ iface, localAddress, neighbour }) => [
    ` peer ${neighbour} local-address ${localAddress} interface ${iface}`,
    `  profile ${domain.name}`,
    ' exit',
  ]);
}

function getLocalAs(node: LabNode, domain: BgpDomain): number {
  return node.frr?.localAs ?? (domain.members.includes(node.name) ? domain.as : domain.peer);
}

function formatFamilyBlock(family: 4 | 6): string {
  return `address-family ipv${family} unicast`;
}

/** Renders bgpd.conf with a session per neighbour. Each VIP is announced only while it is assigned to an interface. */
export function renderBgpConf(
  lab: Lab,
  node: LabNode,
  domains: readonly BgpDomain[],
  announcements: readonly VipAnnouncement[],
): string {
  const [first] = domains;
  if (!first) return '';
  const sessions = domains.flatMap((domain) => getSessions(lab, node, domain));
  const router = formatRouterBlock(getLocalAs(node, first));
  const families = [...new Set(domains.map((o) => o.family))];
  const announced = domains.filter(({ members }) => members.includes(node.name));
  const restartTimeMs = announced.find((domain) => domain.restartTimeMs)?.restartTimeMs;
  const standby = announced.filter((domain) => getStandbyMetric(domain, node) > 0);
  return renderLines([
    // bgpd opens no session until this timer has expired, which takes 5 s by default.
    ...(standby[0] ? ['bgp route-map delay-timer 1'] : []),
    ...standby.flatMap((domain) => [
      `route-map ${domain.name} permit 10`,
      ` set metric ${getStandbyMetric(domain, node)}`,
      'exit',
    ]),
    router,
    ` bgp router-id ${getRouterId(lab, node)}`,
    ' bgp log-neighbor-changes',
    // Labs have no route policies, which RFC 8212 requires by default.
    ' no bgp ebgp-requires-policy',
    ' no bgp default ipv4-unicast',
    ' bgp network import-check',
    ...(new Set(sessions.map(({ peer, domain }) => getLocalAs(peer, domain))).size > 1
      ? [' bgp bestpath as-path multipath-relax']
      : []),
    // Routers are helpers by default. They keep stale routes only if the director says that it kept forwarding (RFC 4724 §4.2).
    ...(restartTimeMs
      ? ['', ` restart-time ${restartTimeMs / 1000}`, ' preserve-fw-state'].map(
          (option) => ` bgp graceful-restart${option}`,
        )
      : []),
    ...sessions.flatMap(({ domain, neighbour, peer }) => [
      ` neighbor ${neighbour} remote-as ${getLocalAs(peer, domain)}`,
      ` neighbor ${neighbour} timers ${domain.keepaliveMs / 1000} ${domain.holdTimeMs / 1000}`,
      ` neighbor ${neighbour} timers connect ${BGP_CONNECT_RETRY_SECONDS}`,
      ` neighbor ${neighbour} advertisement-interval 0`,
      ...(domain.bfd && domain.routers.includes(node.name)
        ? [` neighbor ${neighbour} bfd profile ${domain.name}`]
        : []),
    ]),
    ...families.flatMap((family) => [
      ` ${formatFamilyBlock(family)}`,
      ...announcements
        .filter(({ parentBlocks }) => parentBlocks[0] === router && parentBlocks[1] === formatFamilyBlock(family))
        .map((a) => `  ${a.line}`),
      ...sessions.filter((s) => s.domain.family === family).map((s) => `  neighbor ${s.neighbour} activate`),
      ...sessions
        .filter((s) => s.domain.family === family && standby.includes(s.domain))
        .map((s) => `  neighbor ${s.neighbour} route-map ${s.domain.name} out`),
      `  maximum-paths ${MAX_ECMP_PATHS}`,
      `  maximum-paths ibgp ${MAX_ECMP_PATHS}`,
      ' exit-address-family',
    ]),
  ]);
}

function formatRouterBlock(as: number): string {
  return `router bgp ${as}`;
}

/** Returns the announcements for a domain's VIPs. Draining uses graceful shutdown (RFC 8326). */
export function getBgpAnnouncements(
  lab: Lab,
  domain: BgpDomain,
  source: AnnouncementSource,
): readonly VipAnnouncement[] {
  const router = formatRouterBlock(domain.as);
  const common = {
    parentBlocks: [router, formatFamilyBlock(domain.family)],
    drainCommands: [router, 'bgp graceful-shutdown'],
    restoreCommands: [router, 'no bgp graceful-shutdown'],
  };
  if (source === 'routes') return [{ ...common, line: 'redistribute kernel' }];
  return getDomainVips(lab, domain).map((vip) => ({
    ...common,
    line: `network ${vip}/${domain.family === 6 ? 128 : 32}`,
  }));
}
