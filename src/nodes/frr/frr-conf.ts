import { basename } from 'node:path/posix';
import type { Lab } from '../../core/model/lab.ts';
import { getRoutingDomains } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import {
  announcesVip,
  type Bfd,
  isBgp,
  isOspf,
  isStatic,
  type RoutingDomain,
  type VipAnnouncement,
} from '../../core/model/routing-protocols.ts';
import { parseDestination } from '../../core/net/cidr.ts';
import { mergeNodeConfigs, type NodeConfig, type NodeProgram, renderLines } from '../base/node-config.ts';
import { getBgpAnnouncements, renderBfdPeers, renderBgpConf } from './bgp-conf.ts';
import { getCustomFrrChecks, hasMgmtd } from './custom-frr.ts';
import { type AnnouncementSource, getDomainVips, getNodeDomains, getRoutingDaemon, runsFrr } from './domain.ts';
import { getOspfAnnouncements, renderOspfConf } from './ospf-conf.ts';
import { FRR_CONF, getLoadedMarker, START_SCRIPT, START_SCRIPT_PATH } from './user-conf.ts';

function renderBfdProfile(name: string, { multiplier, intervalMs }: Bfd): readonly string[] {
  return [
    ` profile ${name}`,
    `  detect-multiplier ${multiplier}`,
    `  receive-interval ${intervalMs}`,
    `  transmit-interval ${intervalMs}`,
    ' exit',
  ];
}

/** Renders the lab file's routes that BFD monitors. staticd installs each gateway while its session is up. */
function renderMonitoredRoutes({ routes }: LabNode): readonly string[] {
  return routes.flatMap(({ to, gateways = [], bfd }, i) => {
    const target = parseDestination(to, 4);
    if (!bfd || !target) return [];
    const route = `${target.address.family === 4 ? 'ip' : 'ipv6'} route ${target.address.text}/${target.prefix}`;
    return [
      'bfd',
      ...renderBfdProfile(`route${i}`, bfd),
      'exit',
      ...gateways.map((gateway) => `${route} ${gateway} bfd profile route${i}`),
    ];
  });
}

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
  if (isStatic(domain)) return [];
  if (node.frr)
    return node.frr.announcements.filter(
      (a) => a.daemon === getRoutingDaemon(domain) && getDomainVips(lab, domain).some((vip) => announcesVip(a, vip)),
    );
  return isBgp(domain) ? getBgpAnnouncements(lab, domain, source) : getOspfAnnouncements(lab, domain, node, source);
}

/** Renders the configuration of each FRR daemon on a node, keyed by daemon name. */
function renderDaemonConfs(lab: Lab, node: LabNode, source: AnnouncementSource): Readonly<Record<string, string>> {
  const domains = getNodeDomains(lab, node);
  const lines = getVipAnnouncements(lab, node, source);
  const renderOspf = (family: 4 | 6) => {
    const own = domains.filter(isOspf).filter((domain) => domain.family === family);
    return own[0] && renderOspfConf(lab, node, family, own, lines);
  };
  const confs = Object.entries({
    zebra: `hostname ${node.name}\n`,
    bfdd: domains.some((domain) => domain.bfd) && renderBfdConf(lab, node),
    ospfd: renderOspf(4),
    ospf6d: renderOspf(6),
    bgpd: renderBgpConf(lab, node, domains.filter(isBgp), lines),
  });
  return Object.fromEntries(confs.flatMap(([daemon, conf]) => (conf ? [[daemon, conf]] : [])));
}

/** Configures a node's routing: FRR if it runs there, and the ECMP hash of a router. */
export function buildRoutingConfig(lab: Lab, node: LabNode, source: AnnouncementSource): NodeConfig {
  const isRouter = getRoutingDomains(lab).some(({ routers }) => routers.includes(node.name));
  const files = isRouter ? { '/etc/sysctl-optional.conf': [4, 6].map(renderEcmpSysctls).join('') } : {};
  return mergeNodeConfigs([runsFrr(lab, node) ? buildFrrConfig(lab, node, source) : {}, { files }]);
}

/**
 * Configures zebra, the routing daemons, bfdd if needed, and mgmtd, without which zebra constantly logs errors. Each
 * reads its own generated file. A user's file, and static routes, which only mgmtd accepts, are loaded from frr.conf.
 */
function buildFrrConfig(lab: Lab, node: LabNode, source: AnnouncementSource): Partial<NodeConfig> {
  const confs = node.frr ? {} : renderDaemonConfs(lab, node, source);
  const routes = renderMonitoredRoutes(node);
  const integrated = node.frr?.file ?? (routes[0] && [...routes, ...Object.values(confs)].join('\n'));
  const others = node.frr?.daemons ?? Object.keys(confs).filter((name) => name !== 'zebra');
  const mgmtd = hasMgmtd(lab.builds) ? ['mgmtd'] : [];
  const daemons = ['zebra', ...(integrated ? ['staticd'] : []), ...others];
  const files = integrated
    ? { [FRR_CONF]: integrated }
    : Object.fromEntries(Object.entries(confs).map(([name, conf]) => [`/etc/frr/${name}.conf`, conf]));
  const buildProgram = (name: string): NodeProgram => {
    const command = `env LD_PRELOAD=/usr/local/lib/frrcaps.so /usr/lib/frr/${name} -u root -g frr --log stdout`.split(
      ' ',
    );
    // The vtysh socket.
    const ready = [`/run/frr/${name}.vty`];
    if (name === 'mgmtd') return { command, ready, after: [] };
    // zebra gets its configuration from mgmtd, the others get their interfaces and routes from zebra.
    if (!integrated)
      return {
        command: [...command, '-f', `/etc/frr/${name}.conf`],
        ready,
        after: name === 'zebra' ? mgmtd : ['zebra'],
      };
    // mgmtd has zebra and staticd validate their statements, so it is configured once both are running.
    const targets = name === 'staticd' ? [name, ...mgmtd] : [name];
    return {
      command: ['sh', START_SCRIPT_PATH, name, targets.join(' '), ...command],
      ready: [getLoadedMarker(name)],
      after: [...mgmtd, ...daemons.slice(0, daemons.indexOf(name))],
    };
  };
  return {
    checks: [
      ...getCustomFrrChecks(['mgmtd', ...daemons], lab.builds),
      ...Object.keys(files).map((file) => ({
        program: integrated ? 'FRR' : basename(file, '.conf'),
        file,
        command: ['vtysh', '-C', '-f', file],
      })),
    ],
    // bgpd listens on port 179.
    capabilities: daemons.includes('bgpd') ? ['NET_BIND_SERVICE'] : [],
    files: { ...files, ...(integrated && { [START_SCRIPT_PATH]: START_SCRIPT }) },
    programs: Object.fromEntries([...mgmtd, ...daemons].map((name) => [name, buildProgram(name)])),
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
  const profiles = domains.flatMap(({ name, bfd }) => (bfd ? renderBfdProfile(name, bfd) : []));
  const peers = domains.flatMap((domain) => (isOspf(domain) ? [] : renderBfdPeers(lab, node, domain)));
  return renderLines(['bfd', ...profiles, ...peers]);
}
