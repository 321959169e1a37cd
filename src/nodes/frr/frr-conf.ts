import { isBgp, type RoutingDomain } from '../../core/model/bgp.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { LabNode } from '../../core/model/node.ts';
import { EMPTY_NODE_CONFIG, type NodeConfig, type NodeProgram } from '../base/node-config.ts';
import { getBgpAnnouncements, renderBfdPeers, renderBgpConf } from './bgp-conf.ts';
import { getCustomFrrChecks, hasMgmtd } from './custom-frr.ts';
import {
  type AnnouncementSource,
  getNodeDomains,
  getRoutingDaemon,
  ROUTING_DAEMONS,
  type RoutingDaemon,
  type VipAnnouncement,
} from './domain.ts';
import { getOspfAnnouncements, renderOspfConf } from './ospf-conf.ts';
import { getOspf6Announcements, renderOspf6Conf } from './ospf6-conf.ts';

/** Returns a director's VIP announcements across all its domains, without duplicates. */
export function getVipAnnouncements(lab: Lab, node: LabNode, source: AnnouncementSource): readonly VipAnnouncement[] {
  const domains = getNodeDomains(lab, node).filter((domain) => domain.members.includes(node.name));
  const all = domains.flatMap((domain) => getDomainAnnouncements(lab, domain, node, source));
  const key = (a: VipAnnouncement) => [...a.parentBlocks, a.line].join('\n');
  return all.filter((a, i) => all.findIndex((b) => key(a) === key(b)) === i);
}

function getDomainAnnouncements(
  lab: Lab,
  domain: RoutingDomain,
  node: LabNode,
  source: AnnouncementSource,
): readonly VipAnnouncement[] {
  if (isBgp(domain)) return getBgpAnnouncements(lab, domain, source);
  return domain.family === 6
    ? getOspf6Announcements(lab, domain, node, source)
    : getOspfAnnouncements(lab, domain, source);
}

/** Renders a routing daemon's configuration, or returns undefined if the node does not use the daemon. */
function renderDaemonConf(
  lab: Lab,
  node: LabNode,
  daemon: RoutingDaemon,
  lines: readonly VipAnnouncement[],
): string | undefined {
  const domains = getNodeDomains(lab, node).filter((domain) => getRoutingDaemon(domain) === daemon);
  const bgp = domains.filter(isBgp);
  const ospf = domains.flatMap((domain) => (isBgp(domain) ? [] : [domain]));
  if (bgp.length > 0) return renderBgpConf(lab, node, bgp, lines);
  if (ospf.length === 0) return undefined;
  return daemon === 'ospf6d' ? renderOspf6Conf(lab, node, ospf, lines) : renderOspfConf(lab, node, ospf, lines);
}

/** Renders the configuration of each FRR daemon on a node, keyed by daemon name. */
function renderDaemonConfs(lab: Lab, node: LabNode, source: AnnouncementSource): Readonly<Record<string, string>> {
  const domains = getNodeDomains(lab, node);
  const lines = getVipAnnouncements(lab, node, source);
  return {
    zebra: `hostname ${node.name}\n`,
    ...(domains.some((domain) => domain.bfd) ? { bfdd: renderBfdConf(lab, node) } : {}),
    ...Object.fromEntries(
      ROUTING_DAEMONS.flatMap((daemon) => {
        const conf = renderDaemonConf(lab, node, daemon, lines);
        return conf === undefined ? [] : [[daemon, conf]];
      }),
    ),
  };
}

/**
 * Configures FRR on a director or router: zebra, the routing daemons, bfdd if needed, and mgmtd, without which zebra
 * constantly logs errors.
 */
export function buildRoutingConfig(lab: Lab, node: LabNode, source: AnnouncementSource): NodeConfig {
  const domains = getNodeDomains(lab, node);
  if (domains.length === 0) return EMPTY_NODE_CONFIG;
  const program = (name: string, after: readonly string[], ...extraArgs: readonly string[]): NodeProgram => ({
    command: [
      'env',
      'LD_PRELOAD=/usr/local/lib/frrcaps.so',
      `/usr/lib/frr/${name}`,
      '-u',
      'root',
      '-g',
      'frr',
      '--log',
      'stdout',
      ...extraArgs,
    ],
    // The vtysh socket.
    ready: [`/run/frr/${name}.vty`],
    after,
  });
  const usesMgmtd = hasMgmtd(lab.builds);
  const daemon = (name: string, after: readonly string[]) => program(name, after, '-f', `/etc/frr/${name}.conf`);
  const confs = renderDaemonConfs(lab, node, source);
  const daemons = Object.keys(confs);
  const zebraDependencies = usesMgmtd ? ['mgmtd'] : [];
  const routerDomains = domains.filter((domain) => domain.routers.includes(node.name));
  return {
    ...EMPTY_NODE_CONFIG,
    checks: [
      ...getCustomFrrChecks(['mgmtd', ...daemons], lab.builds),
      ...daemons.map((name) => {
        const file = `/etc/frr/${name}.conf`;
        return { program: name, file, command: ['vtysh', '-C', '-f', file] };
      }),
    ],
    // bgpd listens on port 179.
    capabilities: domains.some(isBgp) ? ['NET_BIND_SERVICE'] : [],
    files: {
      ...Object.fromEntries(Object.entries(confs).map(([name, conf]) => [`/etc/frr/${name}.conf`, conf])),
      ...(routerDomains.length > 0 ? { '/etc/sysctl-optional.conf': [4, 6].map(renderEcmpSysctls).join('') } : {}),
    },
    // zebra gets its configuration from mgmtd, the others get their interfaces and routes from zebra.
    programs: {
      ...(usesMgmtd ? { mgmtd: program('mgmtd', []) } : {}),
      ...Object.fromEntries(
        daemons.map((name) => [name, daemon(name, name === 'zebra' ? zebraDependencies : ['zebra'])]),
      ),
    },
  };
}

/**
 * Makes a router hash addresses, protocol and ports (fields 0x37). Policy 1 is only the fallback for kernels before
 * 5.14: it reuses the hash of the client's socket, which crosses a veth and changes at every retransmission timeout
 * (fib_multipath_hash in net/ipv4/route.c).
 */
function renderEcmpSysctls(family: number): string {
  return ['policy = 1', 'fields = 55', 'policy = 3']
    .map((line) => `net.ipv${family}.fib_multipath_hash_${line}\n`)
    .join('');
}

/** Renders bfdd.conf: one profile per domain that uses BFD, followed by the static peers. */
function renderBfdConf(lab: Lab, node: LabNode): string {
  const domains = getNodeDomains(lab, node);
  const profiles = domains.flatMap(({ name, bfd }) =>
    bfd
      ? [
          ` profile ${name}`,
          `  detect-multiplier ${bfd.multiplier}`,
          `  receive-interval ${bfd.intervalMs}`,
          `  transmit-interval ${bfd.intervalMs}`,
          ' exit',
        ]
      : [],
  );
  const peers = domains.filter(isBgp).flatMap((domain) => renderBfdPeers(lab, node, domain));
  return `${['bfd', ...profiles, ...peers].join('\n')}\n`;
}
