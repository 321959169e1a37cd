import { isBgp, type RoutingDomain } from '../model/bgp.ts';
import type { Lab } from '../model/lab.ts';
import type { LabNode } from '../model/node.ts';
import { bfdPeers, bgpConf, bgpVips } from './bgp-conf.ts';
import {
  type AnnouncementSource,
  DAEMONS,
  daemonOf,
  domainsOf,
  type RoutingDaemon,
  type VipAnnouncement,
} from './domain.ts';
import { ospfConf, ospfVips } from './ospf-conf.ts';
import { ospf6Conf, ospf6Vips } from './ospf6-conf.ts';
import { hasMgmtd, ownFrrChecks } from './own-frr.ts';
import { type NodeConfig, type NodeProgram, nothing } from './part.ts';

/** Returns a director's VIP announcements across all its domains, without duplicates. */
export function announcements(lab: Lab, node: LabNode, announced: AnnouncementSource): readonly VipAnnouncement[] {
  const own = domainsOf(lab, node).filter((o) => o.members.includes(node.name));
  const all = own.flatMap((o) => announcing(lab, o, node, announced));
  const key = (a: VipAnnouncement) => [...a.within, a.line].join('\n');
  return all.filter((a, i) => all.findIndex((b) => key(a) === key(b)) === i);
}

function announcing(
  lab: Lab,
  domain: RoutingDomain,
  node: LabNode,
  announced: AnnouncementSource,
): readonly VipAnnouncement[] {
  if (isBgp(domain)) return bgpVips(lab, domain, announced);
  return domain.family === 6 ? ospf6Vips(lab, domain, node, announced) : ospfVips(lab, domain, announced);
}

/** Renders a routing daemon's configuration, or returns undefined if the node does not use the daemon. */
function configuration(
  lab: Lab,
  node: LabNode,
  daemon: RoutingDaemon,
  lines: readonly VipAnnouncement[],
): string | undefined {
  const own = domainsOf(lab, node).filter((o) => daemonOf(o) === daemon);
  const [bgp, ospf] = [own.filter(isBgp), own.flatMap((o) => (isBgp(o) ? [] : [o]))];
  if (bgp.length > 0) return bgpConf(lab, node, bgp, lines);
  if (ospf.length === 0) return undefined;
  return daemon === 'ospf6d' ? ospf6Conf(lab, node, ospf, lines) : ospfConf(lab, node, ospf, lines);
}

/** Renders the configuration of each FRR daemon on a node, keyed by daemon name. */
function configurations(lab: Lab, node: LabNode, announced: AnnouncementSource): Readonly<Record<string, string>> {
  const domains = domainsOf(lab, node);
  const lines = announcements(lab, node, announced);
  return {
    zebra: `hostname ${node.name}\n`,
    ...(domains.some((o) => o.bfd) ? { bfdd: bfdConf(lab, node) } : {}),
    ...Object.fromEntries(
      DAEMONS.flatMap((daemon) => {
        const conf = configuration(lab, node, daemon, lines);
        return conf === undefined ? [] : [[daemon, conf]];
      }),
    ),
  };
}

/**
 * Configures FRR on a director or router: zebra, the routing daemons, bfdd if needed, and mgmtd, without which zebra
 * constantly logs errors.
 */
export function routing(lab: Lab, node: LabNode, announced: AnnouncementSource): NodeConfig {
  const domains = domainsOf(lab, node);
  if (domains.length === 0) return nothing;
  const program = (name: string, after: readonly string[], ...more: readonly string[]): NodeProgram => ({
    command: [
      ...['env', 'LD_PRELOAD=/usr/local/lib/frrcaps.so', `/usr/lib/frr/${name}`],
      ...['-u', 'root', '-g', 'frr', '--log', 'stdout', ...more],
    ],
    // The vtysh socket.
    ready: [`/run/frr/${name}.vty`],
    after,
  });
  const managed = hasMgmtd(lab.builds);
  const daemon = (name: string, after: readonly string[]) => program(name, after, '-f', `/etc/frr/${name}.conf`);
  const confs = configurations(lab, node, announced);
  const daemons = Object.keys(confs);
  const zebraDependencies = managed ? ['mgmtd'] : [];
  const routes = domains.filter((o) => o.routers.includes(node.name));
  return {
    ...nothing,
    checks: [
      ...ownFrrChecks(['mgmtd', ...daemons], lab.builds),
      ...daemons.map((name) => {
        const file = `/etc/frr/${name}.conf`;
        return { program: name, file, command: ['vtysh', '-C', '-f', file] };
      }),
    ],
    // bgpd listens on port 179.
    capabilities: domains.some(isBgp) ? ['NET_BIND_SERVICE'] : [],
    // Hash ports too, not only addresses, to distribute connections.
    sysctls: {
      ...(routes.length > 0 ? { 'net.ipv4.fib_multipath_hash_policy': '1' } : {}),
      ...(routes.some((o) => o.family === 6) ? { 'net.ipv6.fib_multipath_hash_policy': '1' } : {}),
    },
    files: Object.fromEntries(Object.entries(confs).map(([name, conf]) => [`/etc/frr/${name}.conf`, conf])),
    // zebra gets its configuration from mgmtd, the others get their interfaces and routes from zebra.
    programs: {
      ...(managed ? { mgmtd: program('mgmtd', []) } : {}),
      ...Object.fromEntries(
        daemons.map((name) => [name, daemon(name, name === 'zebra' ? zebraDependencies : ['zebra'])]),
      ),
    },
  };
}

/** Renders bfdd.conf: one profile per domain that uses BFD, followed by the static peers. */
function bfdConf(lab: Lab, node: LabNode): string {
  const domains = domainsOf(lab, node);
  const profiles = domains.flatMap(({ name, bfd }) =>
    bfd
      ? [
          ` profile ${name}`,
          `  detect-multiplier ${bfd.misses}`,
          `  receive-interval ${bfd.every}`,
          `  transmit-interval ${bfd.every}`,
          ' exit',
        ]
      : [],
  );
  const peers = domains.filter(isBgp).flatMap((domain) => bfdPeers(lab, node, domain));
  return `${['bfd', ...profiles, ...peers].join('\n')}\n`;
}
