import type { BgpDomain } from '../../core/model/bgp.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getNode } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { type AnnouncementSource, getDomainVips, type VipAnnouncement } from './domain.ts';
import { getRouterId } from './router-id.ts';

/** The value of `timers connect`. FRR defaults to 10 s. */
export const BGP_CONNECT_RETRY_SECONDS = 1;
/** The maximum that Debian's FRR supports. */
const MAX_ECMP_PATHS = 64;

/** A session between a director and a router. */
interface Session {
  readonly domain: BgpDomain;
  /** The local interface. */
  readonly iface: string;
  readonly localAddress: string;
  /** The neighbour's address and its autonomous system. */
  readonly neighbour: string;
  readonly remoteAs: number;
}

/** Returns the sessions of a node in a domain: each director has one with each router on each of their links. */
function getSessions(lab: Lab, node: LabNode, domain: BgpDomain): readonly Session[] {
  const isMember = domain.members.includes(node.name);
  const peers = (isMember ? domain.routers : domain.members).map((name) => getNode(lab, name));
  const links = domain.segments.filter((s) => node.interfaces.some((i) => i.segment === s));
  const getEndpoints = (owner: LabNode, segment: string) =>
    owner.interfaces
      .filter((i) => i.segment === segment)
      .flatMap((i) =>
        i.addresses
          .filter((a) => getAddressFamily(a.address) === domain.family)
          .slice(0, 1)
          .map(({ address }) => ({ iface: i.name, address })),
      );
  return links.flatMap((segment) =>
    getEndpoints(node, segment).flatMap(({ iface, address: localAddress }) =>
      peers.flatMap((other) =>
        getEndpoints(other, segment).map((end) => ({
          domain,
          iface,
          localAddress,
          neighbour: end.address,
          remoteAs: isMember ? domain.peer : domain.as,
        })),
      ),
    ),
  );
}

/**
 * Renders a director's BFD sessions as static bfdd peers. bgpd would recreate each session twice while it learns the
 * address and interface. A router that responded to the first one would then refuse connections until its detection
 * time expires, which takes several one-second intervals (RFC 5880 §6.8.3).
 */
export function renderBfdPeers(lab: Lab, node: LabNode, domain: BgpDomain): readonly string[] {
  if (!domain.bfd || !domain.members.includes(node.name)) return [];
  return getSessions(lab, node, domain).flatMap(({ iface, localAddress, neighbour }) => [
    ` peer ${neighbour} local-address ${localAddress} interface ${iface}`,
    `  profile ${domain.name}`,
    ' exit',
  ]);
}

function getLocalAs(node: LabNode, domain: BgpDomain): number {
  return domain.members.includes(node.name) ? domain.as : domain.peer;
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
  return `${[
    router,
    ` bgp router-id ${getRouterId(lab, node)}`,
    ' bgp log-neighbor-changes',
    // Labs have no route policies, which RFC 8212 requires by default.
    ' no bgp ebgp-requires-policy',
    ' no bgp default ipv4-unicast',
    ' bgp network import-check',
    ...sessions.flatMap(({ domain, neighbour, remoteAs }) => [
      ` neighbor ${neighbour} remote-as ${remoteAs}`,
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
      `  maximum-paths ${MAX_ECMP_PATHS}`,
      `  maximum-paths ibgp ${MAX_ECMP_PATHS}`,
      ' exit-address-family',
    ]),
  ].join('\n')}\n`;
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
