import { buildWalkthroughsByMode } from '../../../cluster/paths/packet-path.ts';
import { buildNodeConfig } from '../../../cluster/provision/build-node-config.ts';
import { mayEnableSloppyTcp } from '../../../cluster/provision/sloppy-tcp.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  findNodeByAddress,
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
  getServiceClients,
  getVrrpMemberNames,
  isIpvsSysctlEnabled,
  splitServiceByMode,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { findDirectorsOnPath, findReturnPathDirectors, findSourceAddress } from '../../../core/model/routing.ts';
import { listShortestHops } from '../../../core/model/routing-graph.ts';
import { listNextHops } from '../../../core/model/routing-protocols.ts';
import { DETERMINISTIC_SCHEDULERS } from '../../../core/model/scheduling.ts';
import { getForwardingPath, mayMasquerade, modes, requiresDirectorAsGateway } from '../../../core/modes/index.ts';
import { getHostPrefix } from '../../../core/net/cidr.ts';
import { formatList } from '../../../core/text/format.ts';
import { uniqueBy } from '../../../core/util/lists.ts';
import { readFileText } from '../../../nodes/base/node-config.ts';
import {
  flattenTree,
  formatStatement,
  listChildren,
  matchLast,
  matchNumber,
} from '../../../programs/common/statements.ts';
import { readOwnFrrConf } from '../../../programs/frr/domain.ts';
import { announcesVip } from '../../../programs/frr/read-frr-conf.ts';
import {
  findHiddenPathMtu,
  findSysctls,
  getPathMtu,
  type LintFinding,
  type LintRules,
  type LintSubject,
  locateValue,
} from '../rule.ts';

/** Sysctls that a director needs to forward a packet whose source is one of its own addresses (ip-sysctl). */
const FORWARDING_SYSCTLS = {
  4: [
    { name: 'net.ipv4.ip_forward', pattern: /^net\.ipv4\.(ip_forward|conf\..+\.forwarding)$/ },
    { name: 'accept_local', pattern: /^net\.ipv4\.conf\..+\.accept_local$/ },
  ],
  6: [{ name: 'net.ipv6.conf.all.forwarding', pattern: /^net\.ipv6\.conf\..+\.forwarding$/ }],
} as const;

/** The minimum overhead of a tunnel over IPv6. */
const IPV6_HEADER_BYTES = 40;

/** The largest bandwidth that fits into 32 bits as bytes per second. */
const MAX_LINK_BANDWIDTH_MBPS = Math.floor(2 ** 32 / 125_000);

export const routeRules = {
  'no-route': {
    title: 'a node without a route',
    reason:
      'A node drops packets whose destination matches neither a connected subnet nor a route. A /32 address does not create a connected subnet.',
    fix: "Use the segment's prefix length for the address, or add a route.",
    checkLab: oncePerNode(function* ({ lab }) {
      const paths = assumeMasquerading(lab).flatMap((service) => buildWalkthroughsByMode(lab, service, []).flat());
      // A client that reaches no VIP is on no path, so it is paired with a VIP of its address family.
      const unusedClients = findUnusedClients(lab).flatMap((client) => {
        const families = getNodeAddresses(client).map(getAddressFamily);
        const service = lab.services.find((s) => families.includes(getAddressFamily(s.vip)));
        return service ? { node: client.name, to: service.vip } : [];
      });
      const unrouted = paths.flatMap(({ legs }) => legs.flatMap((leg) => leg.unrouted ?? []));
      for (const { node, to } of [...unrouted, ...unusedClients])
        if (hasOnlyDeclaredRoutes(lab, node)) yield { node, message: `${node} has no route to ${to}` };
    }),
  },
  'nat-client-segment': {
    title: "NAT with real servers on the client's segment",
    reason:
      "A NAT director can translate only the replies that pass through it. A real server on the client's subnet replies directly, from an address that the client never contacted, so the connection is reset.",
    fix: 'Put the real servers on a separate subnet behind the director, or use Full-NAT or `masquerade`.',
    checkLab: oncePerNode(function* ({ lab }) {
      for (const { service, realServer, client, to } of getNatReturnPaths(lab)) {
        if (!findSubnetLink(realServer, to) || hasSpecificGatewayRoute(realServer, to)) continue;
        const message = `${realServer.name} is on the subnet of ${client} (${to}) and replies directly, bypassing the director that must translate replies for ${service.name} (NAT)`;
        yield { node: realServer.name, message };
      }
    }),
  },
  'asymmetric-route': {
    title: 'a default route that bypasses the director',
    reason:
      "A NAT director can translate only the replies that pass through it. If a real server has no route to the client through the director, its replies keep the real server's address and the client discards them. The same problem occurs when routers spread connections over several directors (`ospf`, `bgp`), or when VRRP moves the VIP but not the gateway address.",
    fix: "Use the director, or a VRRP address that fails over with it, as the real servers' gateway. Behind ECMP routers, use Full-NAT or `masquerade`.",
    checkLab: oncePerNode(function* ({ lab }) {
      const paths = getNatReturnPaths(lab).map((path) => ({
        ...path,
        onPath: findDirectorsOnPath(lab, path.realServer, path.to),
      }));
      for (const { service, realServer, client, to, onPath } of paths) {
        if (onPath[0] || findSubnetLink(realServer, to)) continue;
        const { name: node } = realServer;
        const route = findRoute(realServer, to);
        const key = route?.to === 'default' && getAddressFamily(to) === 6 ? '::/0' : route?.to;
        const message = `${node} ${route ? `routes traffic for ${client} (${to}) via ${route.via ?? route.dev ?? 'a blackhole'}` : `has no route to ${client} (${to})`}: replies for ${service.name} (NAT) do not pass through the director that must translate them`;
        yield { node, message, ...(key && { at: locateValue('nodes', node, 'routes', key) }) };
      }
      for (const { service, realServer, onPath } of paths.filter((path) => path.onPath[0])) {
        const { name: node } = realServer;
        const members = findRoutingDomain(lab, service.name)?.members ?? [];
        // Routers pick a director per connection, but all replies go through one director, even with a VRRP gateway.
        const usesEcmp = members.length > 1 || members.some((name) => !onPath.includes(name));
        // The VIP may fail over without the gateway.
        const vrrp = findVrrpInstanceByAddress(lab, service.vip);
        const bypassed = (vrrp ? getVrrpMemberNames(vrrp) : []).filter((name) => !onPath.includes(name));
        const consequence = usesEcmp
          ? `which has no entry for ${service.name} (NAT) connections that the routers send to another director: those get no response`
          : `even when ${bypassed.join(' or ')} has the VIP of ${service.name} (NAT): after a failover, clients get no response`;
        if (usesEcmp || (bypassed[0] && realServer.kind !== 'director'))
          yield { node, message: `${node} replies through one director (${onPath.join(' or ')}), ${consequence}` };
      }
    }),
  },
  'reply-dropped': {
    title: 'replies from the VIP routed through the director that has it',
    reason:
      'In DR and TUN modes, a real server replies from the VIP. If its gateway is the director, IP forwarding must be enabled there explicitly. Because the director also has the VIP, it drops such IPv4 packets as martians unless `accept_local` is set (ip-sysctl).',
    fix: "Use a router as the real servers' gateway. Alternatively, set `net.ipv4.ip_forward: 1`, `net.ipv4.conf.INTERFACE.accept_local: 1` and `net.ipv4.conf.all.rp_filter: 0` on the director, or `net.ipv6.conf.all.forwarding: 1` for IPv6.",
    isKernelOnly: true,
    checkLab: oncePerNode(function* ({ lab }) {
      for (const service of lab.services.flatMap(splitServiceByMode))
        for (const { node } of getForwardingPath(service).replySender === 'real-server' ? service.realServers : [])
          for (const director of findReturnPathDirectors(lab, service, node).filter((name) => name !== node)) {
            const missing = findMissingSysctls(lab, getNode(lab, director), getAddressFamily(service.vip));
            const message = `${node} replies from ${service.vip} (${service.name}, ${service.mode.toUpperCase()}) through ${director}, which also has that address and drops the packets without ${missing.join(' and ')}`;
            if (missing[0]) yield { node, message };
          }
    }),
  },
  'tunnel-mtu': {
    title: 'an IPv6 tunnel with a smaller MTU beyond the director',
    reason:
      'If a tunnel packet does not fit a later link, a router notifies the director, but over IPv6 the kernel does not relay that to the client (ip_vs_in_icmp_v6 in ip_vs_core.c does not handle tunnels). Small requests work and large ones hang.',
    fix: "Set the MTU of the director's segment to the smallest MTU on the path to its real servers.",
    isKernelOnly: true,
    *checkService(service, { lab }) {
      if (getAddressFamily(service.vip) !== 6) return;
      const isTunnelled = splitServiceByMode(service).map(({ mode }) => modes[mode].forwardingPath.outer !== 'none');
      const paths = buildWalkthroughsByMode(lab, service, []).filter((_, i) => isTunnelled[i]);
      const blocked = paths.flat().find(({ legs }) => {
        const [requestLeg, tunnelLeg] = legs.filter((leg) => leg.direction === 'request');
        const [firstHop, ...laterHops] = tunnelLeg?.hops ?? [];
        if (!requestLeg || !firstHop) return false;
        const requiredMtu = Math.min(getPathMtu(lab, [firstHop]), getPathMtu(lab, requestLeg.hops) + IPV6_HEADER_BYTES);
        return getPathMtu(lab, laterHops) < requiredMtu;
      });
      const message = `the path to ${blocked?.realServer.node} has a smaller MTU than the director's segment: large requests to ${service.name} will hang`;
      if (blocked) yield { message };
    },
  },
  'ecmp-socket-hash': {
    title: "an ECMP router that reuses the hash of the client's socket",
    reason:
      "With `fib_multipath_hash_policy` 1, Linux reuses the hash that a packet already has (fib_multipath_hash in route.c). If the router shares its kernel with the client, as containers do, that is the hash of the client's socket. It changes at every retransmission timeout, which can move the connection to another director.",
    fix: 'Remove the sysctl. Routers default to policy 3 with `fib_multipath_hash_fields` 55, which hashes the same fields.',
    *checkNode(node, { lab }) {
      const message = `with hash policy 1, ${node.name} can send a retransmission to another director`;
      for (const key of findSysctls(node, /^net\.ipv4\.fib_multipath_hash_policy$/, 1))
        if (['auto', 'host'].includes(node.kernel) && isRouter(lab, node.name)) yield { at: ['sysctls', key], message };
    },
  },
  'ecmp-icmp': {
    title: 'ICMP errors that ECMP sends to another director',
    reason:
      'If a response is too large for a link, the ICMP error goes to the VIP. A router that hashes ports can pick another director for it than for the connection. That director has no entry and drops it, so the real server keeps sending packets that do not fit (ipvs-sysctl.rst, schedule_icmp).',
    fix: 'Set `net.ipv4.vs.schedule_icmp: 1` on every director, and use scheduler mh so that all pick the same real server. Alternatively, set `fib_multipath_hash_policy` to 0 on the routers. Policy 3 does not help, even if it hashes only addresses.',
    isKernelOnly: true,
    *checkService(service, { lab }) {
      const domain = findRoutingDomain(lab, service.name);
      if (!domain || service.protocol !== 'tcp' || listNextHops(domain).length < 2) return;
      // With policy 0, Linux hashes an ICMP error by the addresses of the packet that it quotes (ip-sysctl).
      const policy = new RegExp(`^net\\.ipv${getAddressFamily(service.vip)}\\.fib_multipath_hash_policy$`);
      const balancing = domain.routers.filter(
        (name) => listShortestHops(domain, name, listNextHops(domain)).length > 1,
      );
      if (balancing.every((name) => findSysctls(getNode(lab, name), policy, 0).length > 0)) return;
      // A setup script may set the sysctl.
      const dropping = listNextHops(domain)
        .map((name) => getNode(lab, name))
        .filter((node) => !node.setup && !node.manual && !isIpvsSysctlEnabled(node, 'schedule_icmp'));
      const mtu = dropping[0] && findHiddenPathMtu(lab, service);
      const message = `the path to the clients of ${service.name} has an MTU of ${mtu}, and ECMP can send the ICMP error to a director that does not know the connection: without net.ipv4.vs.schedule_icmp on ${dropping.map((node) => node.name).join(' and ')}, large responses can hang`;
      if (mtu !== undefined) yield { message };
    },
  },
  'ecmp-sloppy-tcp': {
    title: 'a hashing scheduler behind ECMP without `sloppy_tcp`',
    reason:
      'With `mh` or `sh`, every director picks the same real server for a connection. But IPVS schedules only a SYN unless `sloppy_tcp` is set (ipvs-sysctl.rst), so a connection that the router moves to another director still breaks.',
    fix: 'Set `net.ipv4.vs.sloppy_tcp: 1` on every director.',
    isKernelOnly: true,
    *checkService(service, { lab }) {
      const domain = findRoutingDomain(lab, service.name);
      const isHashed = DETERMINISTIC_SCHEDULERS.includes(service.scheduler);
      if (!domain || domain.members.length < 2 || service.protocol !== 'tcp' || !isHashed) return;
      const files = getDirectors(lab).flatMap((node) => [node.setup, node.keepalived, ...Object.values(node.files)]);
      if (
        lab.syncSegment ||
        files.some((file) => /^[^#!\n]*(lvs_sync_daemon|--start-daemon)/m.test(readFileText(file)))
      )
        return;
      const strict = domain.members.filter((name) => !mayEnableSloppyTcp(getNode(lab, name)));
      const message = `${service.scheduler} keeps the open connections of ${service.name} only with net.ipv4.vs.sloppy_tcp, which is off on ${formatList(strict)}: those of a director that fails will break`;
      if (strict.length > 0) yield { message };
    },
  },
  'vip-not-redistributed': {
    title: 'a VIP that `redistribute connected` skips',
    reason:
      'FRR 10.3 and 10.7.1 have no connected route for a /32 or /128 address with `noprefixroute`, so `redistribute connected` does not announce it.',
    fix: 'Remove `noprefixroute`, or announce the VIP with a `network` statement.',
    *checkConfig({ node, tree }) {
      const keywords = ['virtual_ipaddress', 'virtual_ipaddress_excluded', 'static_ipaddress'];
      for (const { tokens, location: at } of listChildren(flattenTree(tree), ...keywords)) {
        const [vip = '', prefix] = tokens[0]?.split('/') ?? [];
        const isHostAddress = prefix === undefined || Number(prefix) === getHostPrefix(getAddressFamily(vip));
        if (!isHostAddress || !tokens.includes('noprefixroute')) continue;
        const announcements = readOwnFrrConf(node)?.announcements.filter((a) => announcesVip(a, vip)) ?? [];
        if (announcements[0] && announcements.every((a) => a.line.startsWith('redistribute connected')))
          yield { at, message: `FRR on ${node.name} does not redistribute ${vip}, because it has noprefixroute` };
      }
    },
  },
  'bgp-bandwidth': {
    title: 'a BGP link bandwidth that wraps',
    reason: `In FRR 10.3, a link bandwidth above ${MAX_LINK_BANDWIDTH_MBPS} Mbit/s wraps around, so a director with 40 Gbit/s gets fewer clients than one with 10 Gbit/s. FRR 10.7.1 is not affected.`,
    fix: 'Divide the bandwidths of all directors by the same number, since only their ratio matters.',
    *checkNode(node) {
      const message = 'this bandwidth wraps around in FRR 10.3, so the route gets too small a share of the clients';
      for (const statement of readOwnFrrConf(node)?.statements ?? [])
        if (matchNumber([statement], /^set extcommunity bandwidth (\d+)/, 0) > MAX_LINK_BANDWIDTH_MBPS)
          yield { at: statement.location, message };
    },
  },
  'bgp-bfd-idle': {
    title: 'BFD towards a router that accepts dynamic neighbours',
    reason:
      'FRR 10.3 keeps a neighbour with `bfd` in the Idle state while BFD is down, even if it has never been up. A router with `bgp listen range` starts BFD only for an established neighbour, so each waits for the other. FRR 8.4.4 and 10.7.1 are not affected.',
    fix: 'List the directors as neighbours on the router, or upgrade FRR.',
    *checkNode(node, { lab }) {
      for (const statement of readOwnFrrConf(node)?.statements ?? []) {
        const [address] = matchLast([statement], /^neighbor (\S+) bfd\b/);
        const router = address ? findNodeByAddress(lab, address) : undefined;
        const has = (start: string) =>
          router && readOwnFrrConf(router)?.statements.some((s) => formatStatement(s).startsWith(start));
        const isListed = getNodeAddresses(node).some((own) => has(`neighbor ${own} `) || has(`peer ${own}`));
        const message = `in FRR 10.3 this session stays Idle: it waits for BFD, which ${router?.name} starts only once it is established`;
        if (has('bgp listen range ') && !isListed) yield { at: statement.location, message };
      }
    },
  },
} satisfies LintRules;

/**
 * Returns whether the lab file is the only source of a node's routes. Routers learn VIP routes through OSPF or BGP;
 * directors learn none.
 */
function hasOnlyDeclaredRoutes(lab: Lab, name: string): boolean {
  const { manual, setup, keepalived, routing, container } = getNode(lab, name);
  return !manual && !setup && !keepalived && !routing && !container && !isRouter(lab, name);
}

function isRouter(lab: Lab, name: string): boolean {
  return getRoutingDomains(lab).some(({ routers }) => routers.includes(name));
}

/** Returns the services, as masquerading if a director may have such rules. Only the running lab can tell. */
function assumeMasquerading(lab: Lab): Lab['services'] {
  const mayHaveRules = getDirectors(lab).some((node) => node.setup ?? isIpvsSysctlEnabled(node, 'conntrack'));
  return lab.services.map((s) => (mayHaveRules && mayMasquerade(s) ? { ...s, masquerades: true } : s));
}

/**
 * Returns the paths from a real server to a client's source address (`to`) on which a director must translate replies.
 * Skips real servers with a setup script, which may add routes.
 */
function getNatReturnPaths(lab: Lab) {
  return assumeMasquerading(lab)
    .flatMap(splitServiceByMode)
    .flatMap((service) => {
      if (!requiresDirectorAsGateway(getForwardingPath(service))) return [];
      // A single director translates its own replies.
      const hasSingleDirector = getDirectors(lab).length === 1;
      const servers = service.realServers
        .map((r) => getNode(lab, r.node))
        .filter((n) => !(hasSingleDirector && n.kind === 'director') && !n.manual && n.setup === undefined);
      return getServiceClients(lab, service).flatMap((client) => {
        const to = findSourceAddress(client, service.vip);
        return to === undefined ? [] : servers.map((realServer) => ({ service, realServer, client: client.name, to }));
      });
    });
}

/** Creates a check that keeps the first finding about each node. Its default location is the node. */
function oncePerNode(find: (subject: LintSubject) => Iterable<LintFinding & { readonly node: string }>) {
  return (subject: LintSubject) =>
    uniqueBy([...find(subject)], ({ node }) => node).map((finding) => ({ at: ['nodes', finding.node], ...finding }));
}

/** Returns whether a non-default gateway route matches an address, and so may override the connected subnet. */
function hasSpecificGatewayRoute(node: LabNode, to: string): boolean {
  const route = findRoute(node, to);
  return route?.via !== undefined && route.to !== 'default' && !route.to.endsWith('/0');
}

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
