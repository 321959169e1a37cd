// A node's part in routing: its daemon, the addresses that it announces, and the ECMP hash of a router.

import { createHash } from 'node:crypto';
import type { Lab } from '../../core/model/lab.ts';
import {
  findSubnetLink,
  getAddressFamily,
  getAnyService,
  getDomainVips,
  getLinks,
  getNode,
  getRoutingDomains,
  listLoopbackVips,
  listNodesOfKind,
  listServices,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import {
  hasDialect,
  isStatic,
  LINK_LOCAL_NEXT_HOP,
  listDialectDomains,
  type VipAnnouncement,
} from '../../core/model/routing-protocols.ts';
import { isVirtualService } from '../../core/model/service.ts';
import { getHostPrefix, parseSubnet } from '../../core/net/cidr.ts';
import {
  buildAddressCommand,
  buildHostAddressCommand,
  KERNEL_MODULES,
  mergeNodeConfigs,
  type NodeConfig,
} from '../../nodes/base/node-config.ts';
import { type Image, insertBelowCustomFiles } from '../../nodes/images/images.ts';
import { type RoutingHints, withLearnedPrefixes, withSourceDevice } from '../../programs/common/routing-hints.ts';
import { parseNodeFiles } from '../../programs/common/syntax.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { runsFrr } from '../../programs/frr/domain.ts';
import { buildFrrConfig, getVipAnnouncements } from '../../programs/frr/frr-conf.ts';
import { getRoutingProgram } from '../../programs/index.ts';

const hintsByNode = new WeakMap<LabNode, RoutingHints>();

/** Reads a node's own routing file, with those of its `files` that this includes. */
export function readRoutingHints(node: LabNode): RoutingHints | undefined {
  if (!node.routing) return undefined;
  const cached = hintsByNode.get(node);
  if (cached) return cached;
  const program = getRoutingProgram(node.routing.program);
  const { learnedNetworks, vipDevice } = node.routing;
  const fileHints = program.read(parseNodeFiles(program, node));
  const hints = withSourceDevice(withLearnedPrefixes(fileHints, learnedNetworks), vipDevice);
  hintsByNode.set(node, hints);
  return hints;
}

/** Adds a node's routing daemon to its image, unless every image has it. */
export function withRoutingDaemon(image: Image, lab: Lab, node: LabNode): Image {
  const hints = readRoutingHints(node) ?? {};
  const { addToImage } = (node.routing ? getRoutingProgram(node.routing.program) : findPeerProgram(lab, node)) ?? {};
  return addToImage ? insertBelowCustomFiles(image, (parent) => addToImage(parent, hints)) : image;
}

/** Returns the program that a generated router runs for a protocol that FRR lacks. */
function findPeerProgram(lab: Lab, node: LabNode) {
  const [domain] = node.routing ? [] : listDialectDomains(lab.ospf, node.name);
  return domain?.program === undefined ? undefined : getRoutingProgram(domain.program);
}

/** Turns on IPv6 for the links on which a protocol needs link-local addresses, whatever it announces. */
function buildDialectLinkConfig(lab: Lab, { interfaces }: LabNode): Partial<NodeConfig> {
  const segments = lab.ospf.filter(hasDialect).flatMap((domain) => domain.segments);
  const keys = interfaces
    .filter(({ segment }) => segments.includes(segment))
    .flatMap(({ name }) => ['disable_ipv6', 'accept_dad'].map((key) => `net/ipv6/conf/${name}/${key}`));
  return { sysctls: Object.fromEntries(keys.map((key) => [key, '0'])) };
}

function getAnnouncementSource(node: LabNode) {
  return node.driver ? getDriver(node).announces : 'addresses';
}

/** Lists the statements with which a director announces its VIPs. They depend on where its driver puts those. */
export function listAnnouncements(lab: Lab, node: LabNode): readonly VipAnnouncement[] {
  return getVipAnnouncements(lab, node, getAnnouncementSource(node));
}

/**
 * zebra reads this as the distance 1 and the metric 0. IPv6 turns 0 into 1024, and bgpd would then prefer a director whose
 * address is on its link.
 */
const NO_COST_METRIC = 2 ** 24;

export function buildRoutingConfig(lab: Lab, node: LabNode): NodeConfig {
  const { routing, name } = node;
  const hints = readRoutingHints(node);
  const isRouter = getRoutingDomains(lab).some(({ routers }) => routers.includes(name));
  const source = getAnnouncementSource(node);
  const generated = !routing && runsFrr(lab, node) ? buildFrrConfig(lab, node, source) : {};
  const own = routing && hints && getRoutingProgram(routing.program).configure(lab, node, routing.file, hints);
  const sessions = (lab.bgp ?? []).flatMap((domain) => domain.sessions ?? []);
  // Whatever carries the directors' loopback addresses in a real network is not part of a lab.
  const loopbacks = sessions.flatMap(({ director, router, directorAddress, via }) => {
    if (via && director === name) return buildHostAddressCommand(directorAddress, 'lo');
    const metric = getAddressFamily(directorAddress) === 6 ? ` metric ${NO_COST_METRIC}` : '';
    return via && router === name && !routing ? `route replace ${directorAddress} via ${via}${metric}` : [];
  });
  const linkLocal = sessions.flatMap(
    ({ director, router, directorDevice, routerDevice, directorAddress, routerAddress }) => {
      if (!directorDevice || !routerDevice) return [];
      if (director === name) return { device: directorDevice, address: directorAddress };
      const peerMac = getLinks(getNode(lab, director)).find((link) => link.name === directorDevice)?.mac;
      return router === name ? { device: routerDevice, address: routerAddress, peerMac } : [];
    },
  );
  const anycast = source === 'addresses' ? listAnycastCommands(lab, node) : [];
  const ip = [...loopbacks, ...listBlackholeCommands(lab, node), ...anycast];
  // The routing domain of blank directors is not known yet when their router starts.
  const mayHaveEcmp = routing !== undefined || node.routes.some(({ gateways }) => gateways);
  const balances = isRouter || (node.kind === 'switch' && mayHaveEcmp);
  const sysctls = [...[4, 6].map(renderEcmpSysctls), renderHashSeed(lab, node)];
  const files = balances ? { '/etc/sysctl-optional.conf': sysctls.join('') } : {};
  const dialects = [findPeerProgram(lab, node)?.configurePeer?.(lab, node) ?? {}, buildDialectLinkConfig(lab, node)];
  return mergeNodeConfigs([
    own ?? generated,
    buildVrfConfig(node),
    ...dialects,
    ...linkLocal.map(buildLinkLocalConfig),
    { ip, files },
  ]);
}

function buildVrfConfig({ routing }: LabNode): Partial<NodeConfig> {
  if (!routing?.vrf) return {};
  const { name, table } = routing.vrf;
  return { modules: [KERNEL_MODULES.vrf], ip: [`link add ${name} up type vrf table ${table}`] };
}

/** Gives an interface the link-local address that a routing file names. On a router, `peerMac` is the director's address. */
function buildLinkLocalConfig(end: {
  device: string;
  address: string;
  peerMac?: string | undefined;
}): Partial<NodeConfig> {
  const { device, address, peerMac } = end;
  // If the director had this address, BIRD would open its session from there, even from a deprecated one.
  const nextHop = `neigh replace ${LINK_LOCAL_NEXT_HOP} lladdr ${peerMac} dev ${device} nud permanent`;
  const settings = Object.entries({ disable_ipv6: '0', accept_dad: '0' });
  return {
    sysctls: Object.fromEntries(settings.map(([key, value]) => [`net/ipv6/conf/${device}/${key}`, value])),
    ip: [buildAddressCommand(address, 64, device), ...(peerMac ? [nextHop] : [])],
  };
}

/** zebra reads the first byte of a kernel route's metric as its distance, so it prefers any other route to this one. */
const LAST_RESORT_METRIC = 255 * 2 ** 24;

/** Keeps a router from reaching a VIP on one of its own subnets by ARP, if the directors' own files do not announce it. */
function listBlackholeCommands(lab: Lab, node: LabNode): readonly string[] {
  return getRoutingDomains(lab)
    .filter((domain) => !isStatic(domain) && domain.routers.includes(node.name) && !node.routing)
    .filter(({ members }) => members.some((name) => getNode(lab, name).routing))
    .flatMap((domain) => getDomainVips(lab, domain).filter((vip) => findSubnetLink(node, vip)))
    .map((vip) => `route replace blackhole ${vip} metric ${LAST_RESORT_METRIC}`);
}

/** Puts a director's routed VIPs where its daemon looks for them, unless that is left to the user's files. */
function listAnycastCommands(lab: Lab, node: LabNode): readonly string[] {
  const domains = getRoutingDomains(lab).filter(({ members }) => members.includes(node.name));
  if (node.manual || node.setup || !domains[0]) return [];
  const device = readRoutingHints(node)?.source.device ?? 'lo';
  const isMissing =
    !['lo', node.routing?.vrf?.name].includes(device) && !getLinks(node).some(({ name }) => name === device);
  // Not every kernel has dummy devices.
  const links = [`link add ${device} up type veth peer name anycast-peer`, 'link set anycast-peer up'];
  const commands = domains
    .flatMap(({ services }) => services.map((name) => getAnyService(lab, name)))
    // A driver assigns the VIP of a virtual service to `lo`.
    .filter((service) => !isVirtualService(service) || device !== 'lo')
    .filter(({ vip }) => !node.claimedVips?.includes(vip) && !listLoopbackVips(node).includes(vip))
    .map(({ vip }) => buildHostAddressCommand(vip, device));
  return [...(isMissing ? links : []), ...commands];
}

/**
 * Makes a router hash addresses, protocol and ports (fields 0x37). Policy 1 is only the fallback for kernels before
 * 5.14: it reuses the hash of the client's socket, which crosses a veth and changes at every retransmission timeout
 * (fib_multipath_hash in net/ipv4/route.c).
 */
function renderEcmpSysctls(family: number): string {
  const settings = ['policy = 1', 'fields = 55', 'policy = 3'];
  return settings.map((line) => `net.ipv${family}.fib_multipath_hash_${line}\n`).join('');
}

/** Applies to both address families. Linux has it since 6.11. */
export const HASH_SEED_SYSCTL = 'net.ipv4.fib_multipath_hash_seed';

/** The namespaces of one kernel share its seed, so every tier would make the same choice and leave paths unused. */
function renderHashSeed(lab: Lab, { name }: LabNode): string {
  if (listNodesOfKind(lab, 'switch').length < 2) return '';
  const seed = createHash('sha256').update(name).digest().readUInt32BE();
  return `${HASH_SEED_SYSCTL} = ${seed}\n`;
}

/**
 * Assigns a node's loopback addresses. They must precede the VIPs that the lab adds, because Linux sends from the first one on
 * an unnumbered link. A routing file that has a VIP too decides that order itself.
 */
export function listLoopbackCommands(lab: Lab, node: LabNode): readonly string[] {
  const { loopbacks = [], declaredLoopbacks = [] } = node;
  const hasVip = ({ address }: { address: string }) =>
    listServices(lab).some(({ vip }) => vip === parseSubnet(address)?.address.text);
  const precedeVips = node.kind === 'director' && !readRoutingHints(node)?.addresses.some(hasVip);
  const fromFile = (precedeVips ? loopbacks : [])
    .filter((address) => !declaredLoopbacks.some((declared) => declared.address === address))
    .map((address) => ({ address, prefix: getHostPrefix(getAddressFamily(address)) }));
  return [...declaredLoopbacks, ...fromFile].map(({ address, prefix }) => buildAddressCommand(address, prefix, 'lo'));
}
