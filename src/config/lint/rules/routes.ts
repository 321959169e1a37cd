// Rules about the paths of requests, replies and ICMP errors.

import type { Lab } from '../../../core/model/lab.ts';
import {
  findRoute,
  findRoutingDomain,
  findSubnetLink,
  findUnusedClients,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getDirectors,
  getNode,
  getNodeAddresses,
  getRoutingDomains,
  getSegmentMtu,
  getServiceClients,
  isIpvsSysctlEnabled,
  splitServiceByMode,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { findDirectorsOnPath, findReturnPathDirectors, getClientSourceAddress } from '../../../core/model/routing.ts';
import { announcesVip, listNextHops } from '../../../core/model/routing-protocols.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getForwardingPath, modes, requiresDirectorAsGateway } from '../../../core/modes/index.ts';
import { readFileText } from '../../../nodes/base/node-config.ts';
import { buildWalkthroughsByMode } from '../../../nodes/paths/packet-path.ts';
import { buildNodeConfig } from '../../../nodes/provision/build-node-config.ts';
import { parseStatements } from '../../frr/read-frr-conf.ts';
import { findStatements, flattenTree } from '../../keepalived/statements.ts';
import {
  findHiddenPathMtu,
  findSysctls,
  getPathMtu,
  type LintFinding,
  type LintRule,
  locateKey,
  locateValue,
  reportAt,
} from '../rule.ts';

/**
 * Returns whether the lab file is the only source of a node's routes. Routers learn VIP routes through OSPF or BGP;
 * directors learn none.
 */
function hasOnlyDeclaredRoutes(lab: Lab, name: string): boolean {
  const node = getNode(lab, name);
  return (
    !node.manual &&
    node.setup === undefined &&
    node.keepalived === undefined &&
    node.frr === undefined &&
    node.container === undefined &&
    !getRoutingDomains(lab).some((d) => d.routers.includes(name))
  );
}

/** Finds the clients that cannot reach any VIP, each paired with a VIP of its address family. */
function findUnroutedClients(lab: Lab): readonly { readonly node: string; readonly to: string }[] {
  return findUnusedClients(lab).flatMap((n) => {
    const families = getNodeAddresses(n).map(getAddressFamily);
    const service = lab.services.find((s) => families.includes(getAddressFamily(s.vip)));
    return service ? [{ node: n.name, to: service.vip }] : [];
  });
}

const noRouteRule: LintRule = {
  title: 'a node without a route',
  reason:
    'A node drops packets whose destination matches neither a connected subnet nor a route. A /32 address does not create a connected subnet.',
  fix: "Use the segment's prefix length for the address, or add a route.",
  find: ({ lab }) => {
    const unrouted = lab.services
      .flatMap((service) => buildWalkthroughsByMode(lab, service, []).flat())
      .flatMap(({ legs }) => legs.flatMap((leg) => leg.unrouted ?? []));
    const missingRoutes = [...unrouted, ...findUnroutedClients(lab)].filter(({ node }) =>
      hasOnlyDeclaredRoutes(lab, node),
    );
    return missingRoutes
      .filter(({ node }, i) => missingRoutes.findIndex((other) => other.node === node) === i)
      .map(({ node, to }) => ({ location: locateKey('nodes', node), message: `${node} has no route to ${to}` }));
  },
};

/** The path from a real server to a client's source address, on which a director must translate replies. */
interface ReturnPath {
  readonly service: VirtualService;
  readonly realServer: LabNode;
  readonly client: string;
  readonly to: string;
}

/** Returns the return paths that need translation. Skips real servers with a setup script, which may add routes. */
function getNatReturnPaths(lab: Lab): readonly ReturnPath[] {
  return lab.services.flatMap(splitServiceByMode).flatMap((service) => {
    const forwardingPath = getForwardingPath(service);
    if (!requiresDirectorAsGateway(forwardingPath)) return [];
    // A single director translates its own replies.
    const hasSingleDirector = getDirectors(lab).length === 1;
    const servers = service.realServers
      .map((r) => getNode(lab, r.node))
      .filter((n) => !(hasSingleDirector && n.kind === 'director') && !n.manual && n.setup === undefined);
    return getServiceClients(lab, service).flatMap((client) => {
      const to = getClientSourceAddress(client, service);
      return to === undefined ? [] : servers.map((realServer) => ({ service, realServer, client: client.name, to }));
    });
  });
}

/** Keeps the first finding for each real server. */
function dedupeByNode(findings: readonly (LintFinding & { readonly node: string })[]): readonly LintFinding[] {
  return findings.filter((f, i) => findings.findIndex((other) => other.node === f.node) === i);
}

/** Returns whether a non-default gateway route matches an address, and so may override the connected subnet. */
function hasSpecificGatewayRoute(node: LabNode, to: string): boolean {
  const route = findRoute(node, to);
  return route?.via !== undefined && route.to !== 'default' && !route.to.endsWith('/0');
}

const natClientSegmentRule: LintRule = {
  title: "NAT with real servers on the client's segment",
  reason:
    "A NAT director can translate only the replies that pass through it. A real server on the client's subnet replies directly, from an address that the client never contacted, so the connection is reset.",
  fix: 'Put the real servers on a separate subnet behind the director, or use Full-NAT or `masquerade`.',
  find: ({ lab }) =>
    dedupeByNode(
      getNatReturnPaths(lab)
        .filter(
          ({ realServer, to }) =>
            findSubnetLink(realServer, to) !== undefined && !hasSpecificGatewayRoute(realServer, to),
        )
        .map(({ service, realServer, client, to }) => ({
          node: realServer.name,
          location: locateKey('nodes', realServer.name),
          message: `${realServer.name} is on the subnet of ${client} (${to}) and replies directly, bypassing the director that must translate replies for ${service.name} (NAT)`,
        })),
    ),
};

const asymmetricRouteRule: LintRule = {
  title: 'a default route that bypasses the director',
  reason:
    "A NAT director can translate only the replies that pass through it. If a real server has no route to the client through the director, its replies keep the real server's address and the client discards them. The same problem occurs when routers spread connections over several directors (`ospf`, `bgp`), or when VRRP moves the VIP but not the gateway address.",
  fix: "Use the director, or a VRRP address that fails over with it, as the real servers' gateway. Behind ECMP routers, use Full-NAT or `masquerade`.",
  find: ({ lab }) =>
    dedupeByNode([
      ...getNatReturnPaths(lab)
        .filter(
          ({ realServer, to }) =>
            findSubnetLink(realServer, to) === undefined && findDirectorsOnPath(lab, realServer, to).length === 0,
        )
        .map(({ service, realServer, client, to }) => {
          const route = findRoute(realServer, to);
          const key = route?.to === 'default' || route === undefined ? getDefaultRouteKey(to) : route.to;
          return {
            node: realServer.name,
            location: route
              ? locateValue('nodes', realServer.name, 'routes', key)
              : locateKey('nodes', realServer.name),
            message: `${realServer.name} ${route ? `routes traffic for ${client} (${to}) via ${route.via ?? route.dev ?? 'a blackhole'}` : `has no route to ${client} (${to})`}: replies for ${service.name} (NAT) do not pass through the director that must translate them`,
          };
        }),
      ...getNatReturnPaths(lab).flatMap(({ service, realServer, to }) => {
        const onPath = findDirectorsOnPath(lab, realServer, to);
        const members = findRoutingDomain(lab, service.name)?.members ?? [];
        // Routers pick a director per connection, but all replies go through one director, even with a VRRP gateway.
        const usesEcmp = members.length > 1 || members.some((name) => !onPath.includes(name));
        // The VIP may fail over without the gateway.
        const bypassed = (findVrrpInstanceByAddress(lab, service.vip)?.members ?? [])
          .map((m) => m.node)
          .filter((n) => !onPath.includes(n));
        if (onPath.length === 0 || !(usesEcmp || (bypassed.length > 0 && realServer.kind !== 'director'))) return [];
        const consequence = usesEcmp
          ? `which has no entry for ${service.name} (NAT) connections that the routers send to another director: those get no response`
          : `even when ${bypassed.join(' or ')} has the VIP of ${service.name} (NAT): after a failover, clients get no response`;
        return {
          node: realServer.name,
          location: locateKey('nodes', realServer.name),
          message: `${realServer.name} replies through one director (${onPath.join(' or ')}), ${consequence}`,
        };
      }),
    ]),
};

/** Sysctls that a director needs to forward a packet whose source is one of its own addresses (ip-sysctl). */
const FORWARDING_SYSCTLS = {
  4: [
    { name: 'net.ipv4.ip_forward', pattern: /^net\.ipv4\.(ip_forward|conf\..+\.forwarding)$/ },
    { name: 'accept_local', pattern: /^net\.ipv4\.conf\..+\.accept_local$/ },
  ],
  6: [{ name: 'net.ipv6.conf.all.forwarding', pattern: /^net\.ipv6\.conf\..+\.forwarding$/ }],
} as const;

/** Returns the forwarding sysctls that a director is missing. Assumes that a setup script sets them. */
function findMissingSysctls(lab: Lab, director: LabNode, family: 4 | 6): readonly string[] {
  if (director.setup !== undefined || director.manual) return [];
  const sysctls = Object.entries({ ...buildNodeConfig(lab, director).sysctls, ...director.sysctls })
    .filter(([, value]) => value !== '0')
    .map(([key]) => key.replaceAll('/', '.'));
  return FORWARDING_SYSCTLS[family]
    .filter(({ pattern }) => !sysctls.some((key) => pattern.test(key)))
    .map(({ name }) => name);
}

const replyDroppedRule: LintRule = {
  title: 'replies from the VIP routed through the director that has it',
  reason:
    'In DR and TUN modes, a real server replies from the VIP. If its gateway is the director, IP forwarding must be enabled there explicitly. Because the director also has the VIP, it drops such IPv4 packets as martians unless `accept_local` is set (ip-sysctl).',
  fix: "Use a router as the real servers' gateway. Alternatively, set `net.ipv4.ip_forward: 1`, `net.ipv4.conf.INTERFACE.accept_local: 1` and `net.ipv4.conf.all.rp_filter: 0` on the director, or `net.ipv6.conf.all.forwarding: 1` for IPv6.",
  isKernelOnly: true,
  find: ({ lab }) =>
    dedupeByNode(
      lab.services
        .flatMap(splitServiceByMode)
        .filter((s) => getForwardingPath(s).replySender === 'real-server')
        .flatMap((service) =>
          service.realServers.flatMap(({ node }) =>
            findReturnPathDirectors(lab, service, node)
              .filter((name) => name !== node)
              .flatMap((name) => {
                const missing = findMissingSysctls(lab, getNode(lab, name), getAddressFamily(service.vip));
                const description = `${node} replies from ${service.vip} (${service.name}, ${service.mode.toUpperCase()}) through ${name}`;
                return missing.length === 0
                  ? []
                  : {
                      node,
                      location: locateKey('nodes', node),
                      message: `${description}, which also has that address and drops the packets without ${missing.join(' and ')}`,
                    };
              }),
          ),
        ),
    ),
};

function getDefaultRouteKey(to: string): string {
  return getAddressFamily(to) === 4 ? 'default' : '::/0';
}

/** The minimum overhead of a tunnel over IPv6. */
const IPV6_HEADER_BYTES = 40;

const tunnelMtuRule: LintRule = {
  title: 'an IPv6 tunnel with a smaller MTU beyond the director',
  reason:
    'A director tells clients the packet size that fits its own link after encapsulation. If a later link has a smaller MTU, a router notifies the director, but over IPv6 the kernel does not relay that to the client (ip_vs_in_icmp_v6 in ip_vs_core.c does not handle tunnels). Small requests work and large ones hang.',
  fix: "Set the MTU of the director's segment to the smallest MTU on the path to its real servers.",
  isKernelOnly: true,
  find: ({ lab }) =>
    lab.services
      .filter((s) => getAddressFamily(s.vip) === 6 && splitServiceByMode(s).some(isTunnelled))
      .flatMap((service) => {
        const parts = splitServiceByMode(service);
        const paths = buildWalkthroughsByMode(lab, service, []).flatMap((modePaths, i) =>
          isTunnelled(parts[i] ?? service) ? modePaths : [],
        );
        const blocked = paths.find(({ legs }) => {
          const [requestLeg, tunnelLeg] = legs.filter((leg) => leg.direction === 'request');
          const [firstHop, ...laterHops] = tunnelLeg?.hops ?? [];
          if (!requestLeg || !firstHop || laterHops.length === 0) return false;
          const pathMtu = getPathMtu(lab, laterHops);
          return (
            pathMtu < getSegmentMtu(lab, firstHop.segment) &&
            getPathMtu(lab, requestLeg.hops) + IPV6_HEADER_BYTES > pathMtu
          );
        });
        if (!blocked) return [];
        return {
          location: locateKey('services', service.name),
          message: `the path to ${blocked.realServer.node} has a smaller MTU than the director's segment: large requests to ${service.name} will hang`,
        };
      }),
};

function isTunnelled({ mode }: Pick<VirtualService, 'mode'>): boolean {
  return modes[mode].forwardingPath.outer !== 'none';
}

const ecmpSocketHashRule: LintRule = {
  title: "an ECMP router that reuses the hash of the client's socket",
  reason:
    "With `fib_multipath_hash_policy` 1, Linux reuses the hash that a packet already has (fib_multipath_hash in route.c). If the router shares its kernel with the client, as containers do, that is the hash of the client's socket. It changes at every retransmission timeout, which can move the connection to another director.",
  fix: 'Remove the sysctl. Routers default to policy 3 with `fib_multipath_hash_fields` 55, which hashes the same fields.',
  find: ({ lab }) =>
    findSysctls(lab, /^net\.ipv4\.fib_multipath_hash_policy$/, 1)
      .filter(({ node }) => ['auto', 'host'].includes(node.kernel))
      .filter(({ node }) => getRoutingDomains(lab).some(({ routers }) => routers.includes(node.name)))
      .map(({ node, location }) => ({
        location,
        message: `with hash policy 1, ${node.name} can send a retransmission to another director`,
      })),
};

const ecmpIcmpRule: LintRule = {
  title: 'ICMP errors that ECMP sends to another director',
  reason:
    'If a response is too large for a link, the ICMP error goes to the VIP. A router that hashes ports can pick another director for it than for the connection. That director has no entry and drops it, so the real server keeps sending packets that do not fit (ipvs-sysctl.rst, schedule_icmp). *Evidence:* with two directors and a link of 1400 bytes, 9 of 16 downloads time out.',
  fix: 'Set `net.ipv4.vs.schedule_icmp: 1` and `net.ipv4.vs.sloppy_tcp: 1` on every director, and use scheduler mh so that all pick the same real server.',
  isKernelOnly: true,
  find: ({ lab }) =>
    lab.services.flatMap((service) => {
      const domain = findRoutingDomain(lab, service.name);
      if (!domain || service.protocol !== 'tcp' || listNextHops(domain).length < 2) return [];
      // With policy 0, Linux hashes an ICMP error by the addresses of the packet that it quotes (ip-sysctl).
      const policy = new RegExp(`^net\\.ipv${getAddressFamily(service.vip)}\\.fib_multipath_hash_policy$`);
      if (findSysctls(lab, policy, 0).some(({ node }) => domain.routers.includes(node.name))) return [];
      // A setup script may set the sysctl.
      const dropping = listNextHops(domain)
        .map((name) => getNode(lab, name))
        .filter((node) => !node.setup && !node.manual && !isIpvsSysctlEnabled(node, 'schedule_icmp'));
      const mtu = dropping[0] && findHiddenPathMtu(lab, service);
      if (mtu === undefined) return [];
      return {
        location: locateKey('services', service.name),
        message: `the path to the clients of ${service.name} has an MTU of ${mtu}, and ECMP can send the ICMP error to a director that does not know the connection: without net.ipv4.vs.schedule_icmp on ${dropping.map((node) => node.name).join(' and ')}, large responses can hang`,
      };
    }),
};

const vipNotRedistributedRule: LintRule = {
  title: 'a VIP that `redistribute connected` skips',
  reason:
    'FRR 10.3 and 10.7.1 have no connected route for a /32 or /128 address with `noprefixroute`, so `redistribute connected` does not announce it.',
  fix: 'Remove `noprefixroute`, or announce the VIP with a `network` statement.',
  find: ({ lab, configs }) =>
    [...configs].flatMap(([name, { tree }]) =>
      findStatements(flattenTree(tree), 'virtual_ipaddress', 'virtual_ipaddress_excluded', 'static_ipaddress')
        .flatMap(({ block = [] }) => block.filter(({ tokens }) => tokens.includes('noprefixroute')))
        .flatMap(({ tokens: [text = ''], location }) => {
          const [vip = '', prefix] = text.split('/');
          const isHostAddress = prefix === undefined || prefix === (getAddressFamily(vip) === 4 ? '32' : '128');
          const announcements = getNode(lab, name).frr?.announcements.filter((a) => announcesVip(a, vip)) ?? [];
          const isSkipped = announcements[0] && announcements.every((a) => a.line.startsWith('redistribute connected'));
          return isHostAddress && isSkipped
            ? reportAt(location, `FRR on ${name} does not redistribute ${vip}, because it has noprefixroute`)
            : [];
        }),
    ),
};

/** The largest bandwidth that fits into 32 bits as bytes per second. */
const MAX_LINK_BANDWIDTH_MBPS = Math.floor(2 ** 32 / 125_000);

const bgpBandwidthRule: LintRule = {
  title: 'a BGP link bandwidth that wraps',
  reason: `In FRR 10.3, a link bandwidth above ${MAX_LINK_BANDWIDTH_MBPS} Mbit/s wraps around, so a director with 40 Gbit/s gets fewer clients than one with 10 Gbit/s. FRR 10.7.1 is not affected.`,
  fix: 'Divide the bandwidths of all directors by the same number, since only their ratio matters.',
  find: ({ lab }) =>
    lab.nodes
      .flatMap(({ frr }) => frr?.file ?? [])
      .flatMap((file) =>
        parseStatements(readFileText(file))
          .filter(({ text }) => Number(/^set extcommunity bandwidth (\d+)/.exec(text)?.[1]) > MAX_LINK_BANDWIDTH_MBPS)
          .map(({ lineNumber }) =>
            reportAt(
              { file: file.path, line: lineNumber },
              'this bandwidth wraps around in FRR 10.3, so the route gets too small a share of the clients',
            ),
          ),
      ),
};

export const routeRules = {
  'no-route': noRouteRule,
  'nat-client-segment': natClientSegmentRule,
  'asymmetric-route': asymmetricRouteRule,
  'reply-dropped': replyDroppedRule,
  'tunnel-mtu': tunnelMtuRule,
  'ecmp-socket-hash': ecmpSocketHashRule,
  'ecmp-icmp': ecmpIcmpRule,
  'vip-not-redistributed': vipNotRedistributedRule,
  'bgp-bandwidth': bgpBandwidthRule,
};
