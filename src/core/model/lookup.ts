// Lookups in the model. Many keep an index for each list of nodes, services or instances, so replace such a list
// instead of changing it.

import { type Failure, usageError } from '../errors/failure.ts';
import {
  getHostPrefix,
  isInNetwork,
  macToLinkLocal,
  parseAddress,
  parseDestination,
  subnetContains,
} from '../net/cidr.ts';
import { didYouMean } from '../text/suggest.ts';
import { groupByEach, indexBy } from '../util/lists.ts';
import { memoize } from '../util/memoize.ts';
import type { Mode } from './keywords.ts';
import type { Lab } from './lab.ts';
import type { Device, HostAddress, Interface, LabNode, Lip, Route } from './node.ts';
import type { RoutingDomain } from './routing-protocols.ts';
import { listNextHops } from './routing-protocols.ts';
import { type HealthCheck, isVirtualService, type RealServer, type Service, type VirtualService } from './service.ts';
import { getSyncGroup, type VrrpInstance, type VrrpMember } from './vrrp.ts';

/** A network interface or virtual device of a node. */
export type Link = Interface | Device;

/** Returns all links of a node, its interfaces first. */
export function getLinks(node: Pick<LabNode, 'interfaces' | 'devices'>): readonly Link[] {
  return [...node.interfaces, ...node.devices];
}

/**
 * Returns the segment that a link is attached to, following its lower devices. Returns an empty string for a tunnel.
 */
export function getLinkSegment(node: LabNode, link: Link): string {
  if ('segment' in link) return link.segment;
  const lowerLink = 'over' in link ? getLinks(node).find((l) => l.name === link.over[0]) : undefined;
  return lowerLink ? getLinkSegment(node, lowerLink) : '';
}

/** Returns the addresses assigned to a node, excluding VIPs and LIPs. */
export function getNodeAddresses(node: LabNode): readonly string[] {
  return [...getLinks(node).flatMap((l) => l.addresses.map((a) => a.address)), ...(node.loopbacks ?? [])];
}

/** Lists the VIPs that the lab file puts on a node's `lo`. */
export function listLoopbackVips({ declaredLoopbacks = [], loopbacks = [] }: LabNode): readonly string[] {
  return declaredLoopbacks.map(({ address }) => address).filter((address) => !loopbacks.includes(address));
}

/** Returns whether an address is assigned to one of the node's links. */
export function hasAddress(node: Pick<LabNode, 'interfaces' | 'devices' | 'loopbacks'>, address: string): boolean {
  const linkHasAddress = (link: Link) => link.addresses.some((assigned) => assigned.address === address);
  return (
    node.interfaces.some(linkHasAddress) ||
    node.devices.some(linkHasAddress) ||
    node.loopbacks?.includes(address) === true
  );
}

/**
 * Returns the MAC addresses of a node's links. If `lab` is given, includes the virtual MACs of the node's VRRP
 * instances.
 */
export function getNodeMacs(node: LabNode, lab?: Pick<Lab, 'vrrp'>): readonly string[] {
  return [...getLinks(node).map((l) => l.mac), ...(lab ? getNodeVrrpInstances(lab, node).flatMap(getVirtualMacs) : [])];
}

/** Returns the address that the fault `change-mac` gives to an interface. Those of the lab begin with 02. */
export function toChangedMac(mac: string): string {
  return mac.replace(/^02/, '06');
}

/**
 * Returns the MAC address to create an interface with. A DPDK bond inherits the address of its first slave, so that
 * slave is given the bond's address.
 */
export function getInitialMac({ devices }: Pick<LabNode, 'devices'>, iface: Interface): string {
  return (devices.find((d) => d.kind === 'bond' && d.over[0] === iface.name) ?? iface).mac;
}

/**
 * Returns the virtual MACs of a VRRP instance (keepalived's use_vmac): 00:00:5e:00:01:VRID for IPv4 and
 * 00:00:5e:00:02:VRID for IPv6 (RFC 5798 §7.3), unless the instance has one of its own for both.
 */
export function getVirtualMacs({ id, customMac }: Pick<VrrpInstance, 'id' | 'customMac'>): readonly string[] {
  if (customMac !== undefined) return [customMac, customMac];
  const lastByte = id.toString(16).padStart(2, '0');
  return [`00:00:5e:00:01:${lastByte}`, `00:00:5e:00:02:${lastByte}`];
}

/** Describes the node or VRRP master that owns a MAC address. Falls back to the address itself. */
export function describeMacOwner(lab: Pick<Lab, 'nodes' | 'vrrp'>, mac: string): string {
  const node = lab.nodes.find((n) => getNodeMacs(n).includes(mac));
  if (node) return node.name;
  const masters = lab.vrrp.filter((v) => getVirtualMacs(v).includes(mac)).map((v) => v.name);
  return masters.length > 0 ? `the master of ${masters.join(' or ')} (${mac})` : mac;
}

const indexNodesByAddress = memoize((nodes: readonly LabNode[]) => indexBy(nodes, getNodeAddresses));

const indexNodesByLinkLocal = memoize((nodes: readonly LabNode[]) =>
  indexBy(nodes, (node) => {
    const macs = getNodeMacs(node).filter((mac) => mac !== '');
    return [...getNodeAddresses(node), ...macs.map(macToLinkLocal)];
  }),
);

/** Finds the node that has an address. Also matches MAC-derived link-local addresses, which IPv6 uses as next hops. */
export function findNodeByAddress(lab: Pick<Lab, 'nodes'>, address: string): LabNode | undefined {
  const indexNodes = address.startsWith('fe80:') ? indexNodesByLinkLocal : indexNodesByAddress;
  return indexNodes(listUnpooledNodes(lab)).get(address);
}

/** Returns the link of a node whose subnet contains an address, if any. */
export function findSubnetLink(node: LabNode, address: string): Link | undefined {
  return getLinks(node).find((link) => isOnSubnet(link, address));
}

function isOnSubnet({ addresses }: Link, address: string): boolean {
  return addresses.some((assigned) => isInNetwork(address, `${assigned.address}/${assigned.prefix}`));
}

/** Finds a node's route to an address by longest prefix match. */
export function findRoute(node: LabNode, address: string): Route | undefined {
  const target = parseAddress(address);
  if (!target) return undefined;
  const matches = node.routes.flatMap((route) => {
    const subnet = parseDestination(route.to, 4);
    return subnet && subnetContains(subnet, target) ? [{ route, prefix: subnet.prefix }] : [];
  });
  return matches.sort((a, b) => b.prefix - a.prefix)[0]?.route;
}

/** Finds the link that reaches an address without a gateway, through a connected subnet or a device route. */
export function findDirectLink(node: LabNode, address: string): Link | undefined {
  return findRoute(node, address)?.via === undefined ? findEgressLink(node, address) : findSubnetLink(node, address);
}

/** Finds the outgoing link for an address: the link on its subnet, or else the link of the most specific route. */
export function findEgressLink(node: LabNode, address: string): Link | undefined {
  const subnetLink = findSubnetLink(node, address);
  const route = subnetLink ? undefined : findRoute(node, address);
  if (!route) return subnetLink;
  const { via, dev } = route;
  if (dev !== undefined) return getLinks(node).find((l) => l.name === dev);
  return via === undefined ? undefined : findSubnetLink(node, via);
}

/** Returns the outgoing link for an address, or the node's first interface if the lab file has no route to it. */
export function getEgressLinkOrFirst(node: LabNode, address: string): Link {
  return findEgressLink(node, address) ?? requireDefined(node.interfaces[0], `interface of ${node.name}`);
}

export function getAddressFamily(address: string): 4 | 6 {
  return address.includes(':') ? 6 : 4;
}

/** Returns the address family of an instance's adverts and of the addresses they list. IPv4 if it has none. */
export function getAdvertFamily({ addresses }: VrrpInstance): 4 | 6 {
  return getAddressFamily(addresses[0]?.address ?? '');
}

/** Returns the family of a service's real servers, which is the VIP's unless the director translates (NAT64). */
export function getRealServerFamily({ vip, realServers }: VirtualService): 4 | 6 {
  return getAddressFamily(realServers[0]?.address ?? vip);
}

/** Returns whether a service or its real servers are on the port of FTP's control connections. */
export function isFtp({ port, protocol, realServers = [] }: ServicePorts): boolean {
  return protocol === 'tcp' && [port, ...realServers.map((server) => server.port)].includes(21);
}

/** Returns the app that the ports of a service imply: FTP on TCP port 21, and HTTP/3 on UDP port 443. */
export function findWellKnownApp(service: ServicePorts): 'ftp' | 'http3' | undefined {
  if (isFtp(service)) return 'ftp';
  return service.protocol === 'udp' && service.port === 443 ? 'http3' : undefined;
}

type ServicePorts = Pick<VirtualService, 'port' | 'protocol'> & {
  readonly realServers?: readonly { readonly port: number }[];
};

/** Returns whether an IPVS sysctl (ipvs-sysctl.rst) is enabled in the kernel of a blank node, or else by the lab file. */
export function isIpvsSysctlEnabled(node: Pick<LabNode, 'sysctls' | 'ipvsSysctls'>, name: string): boolean {
  return Object.entries(node.ipvsSysctls ?? node.sysctls).some(
    ([key, value]) => key.replaceAll('/', '.') === `net.ipv4.vs.${name}` && Number(value) !== 0,
  );
}

/** Returns the service ports that clients send requests to. */
export function getRequestPorts(service: Service): readonly number[] {
  return isVirtualService(service) && service.entry?.kind === 'ports' ? service.entry.requestPorts : [service.port];
}

/**
 * Returns the name of a real server: its node name, or a name like `rs1:8002` if the node appears in the service more
 * than once.
 */
export function getRealServerName({ node, name }: RealServer): string {
  return name ?? node;
}

/** Returns the ports that a real server listens on for a service. */
export function getRealServerPorts({ entry }: VirtualService, { port }: RealServer): readonly number[] {
  return entry?.kind === 'ports' ? entry.requestPorts : [port];
}

/** Returns the mode in which a director forwards to a real server. */
export function getForwardingMode(service: Pick<VirtualService, 'mode'>, realServer: RealServer): Mode {
  return realServer.mode ?? service.mode;
}

/** Splits a service into one copy per forwarding mode, each with only the real servers that use that mode. */
export function splitServiceByMode(service: VirtualService): readonly VirtualService[] {
  const usedModes = [...new Set(service.realServers.map((r) => getForwardingMode(service, r)))];
  if (usedModes.length === 0) return [service];
  return usedModes.map((mode) => ({
    ...service,
    mode,
    realServers: service.realServers.filter((r) => getForwardingMode(service, r) === mode),
  }));
}

/** Returns all services that share this service's firewall mark, including itself. Empty if it has no mark. */
export function getServicesWithSameMark(
  services: readonly VirtualService[],
  { vip, entry }: VirtualService,
): readonly VirtualService[] {
  if (entry?.kind !== 'mark') return [];
  return services.filter(
    (s) => s.entry?.kind === 'mark' && s.entry.mark === entry.mark && getAddressFamily(s.vip) === getAddressFamily(vip),
  );
}

/**
 * Returns the LIPs that a director uses for a Full-NAT service. Prefers those listed for the service, then those on
 * links that face its real servers (any other LIP needs an extra return route), then all LIPs of the real servers'
 * address family.
 */
export function getServiceLips(node: LabNode, service: VirtualService): readonly Lip[] {
  const { lips: configuredLips, realServers } = service;
  const sameFamily = node.lips.filter((lip) => getAddressFamily(lip.address) === getRealServerFamily(service));
  if (configuredLips !== undefined) return sameFamily.filter((lip) => configuredLips.includes(lip.address));
  const egressLips = sameFamily.filter((lip) =>
    realServers.some((r) => findEgressLink(node, r.address)?.name === lip.interface),
  );
  return egressLips.length > 0 ? egressLips : sameFamily;
}

/** Returns the item with a name that must exist. `kind` describes it in the error. */
export function getByName<T extends { readonly name: string }>(items: readonly T[], kind: string, name: string): T {
  const item = items.find((other) => other.name === name);
  return requireDefined(item, `${kind} ${name}`);
}

const indexByName = memoize((items: readonly { readonly name: string }[]) => indexBy(items, ({ name }) => [name]));

/** Finds the first item with a name. The list is indexed, so it must not change afterwards. */
export function findByName<T extends { readonly name: string }>(items: readonly T[], name: string): T | undefined {
  return indexByName(items).get(name) as T | undefined;
}

/** Returns a node or a pooled server by name. The resolver has already verified that it exists. */
export function getNode(lab: Pick<Lab, 'nodes'>, name: string): LabNode {
  return requireDefined(findByName(lab.nodes, name) ?? findByName(listUnpooledNodes(lab), name), `node ${name}`);
}

const indexPoolsByServer = memoize((nodes: readonly LabNode[]) =>
  indexBy(nodes, ({ pooledServers = [] }) => pooledServers.map(({ name }) => name)),
);

const groupNodesByKind = memoize((nodes: readonly LabNode[]) => Map.groupBy(nodes, ({ kind }) => kind));

/** Returns the nodes of one kind in lab file order. */
export function listNodesOfKind({ nodes }: Pick<Lab, 'nodes'>, kind: LabNode['kind']): readonly LabNode[] {
  return groupNodesByKind(nodes).get(kind) ?? [];
}

/** Returns the name of the node on which a node's programs run: its pool, or else itself. */
export function getHostName({ nodes }: Pick<Lab, 'nodes'>, name: string): string {
  return indexPoolsByServer(nodes).get(name)?.name ?? name;
}

/**
 * Returns the clients that can reach a service: they have an address in the VIP's family and either a path to the VIP
 * or routing that the lab file does not show (setup script, manual setup, custom container). If none qualifies, falls
 * back to the other clients, so that checks can report what is missing.
 */
export function getServiceClients(lab: Pick<Lab, 'nodes'>, { vip }: Pick<Service, 'vip'>): readonly LabNode[] {
  const all = listNodesOfKind(lab, 'client').filter((n) => !n.blockedVips?.includes(vip));
  const sameFamily = all.filter(
    (n) => n.container !== undefined || getNodeAddresses(n).some((a) => getAddressFamily(a) === getAddressFamily(vip)),
  );
  const routable = sameFamily.filter(
    (n) =>
      findSubnetLink(n, vip) || findRoute(n, vip) || n.setup !== undefined || n.manual || n.container !== undefined,
  );
  return [routable, sameFamily, all].find((clients) => clients.length > 0) ?? [];
}

/** Returns the clients that cannot reach any VIP, which indicates a configuration error. */
export function findUnusedClients(
  lab: Pick<Lab, 'nodes' | 'services' | 'blackBoxServices' | 'vrrp'>,
): readonly LabNode[] {
  // A proxy can listen on a VIP that has no service in the lab, because it admits none of the clients there.
  const proxyVips = lab.blackBoxServices?.length ? lab.vrrp.flatMap(({ addresses }) => addresses) : [];
  const isUsed = (client: LabNode) =>
    client.blockedVips !== undefined ||
    listServices(lab).some((service) => getServiceClients(lab, service).includes(client)) ||
    proxyVips.some(({ address }) => findSubnetLink(client, address));
  return lab.nodes.filter((n) => n.kind === 'client' && !isUsed(n));
}

/** Returns the first client of a service, which sends the test requests. */
export function getPrimaryClient(lab: Pick<Lab, 'nodes'>, service: Pick<Service, 'vip'>): LabNode {
  return requireDefined(getServiceClients(lab, service)[0], 'client');
}

/** Returns all services of a lab, the virtual ones first. */
export function listServices(lab: Pick<Lab, 'services' | 'blackBoxServices'>): readonly Service[] {
  return lab.blackBoxServices?.length ? [...lab.services, ...lab.blackBoxServices] : lab.services;
}

/** Returns a service of any kind by name. The resolver has already verified that it exists. */
export function getAnyService(lab: Lab, name: string): Service {
  return findByName(lab.services, name) ?? getByName(lab.blackBoxServices ?? [], 'service', name);
}

/** Returns a virtual service by name. The resolver has already verified that it exists. */
export function getService(lab: Lab, name: string): VirtualService {
  return requireDefined(findByName(lab.services, name), `service ${name}`);
}

export function listVrrpAddresses({ vrrp }: Pick<Lab, 'vrrp'>): readonly string[] {
  return vrrp.flatMap(({ addresses }) => addresses.map(({ address }) => address));
}

/** Returns whether another director can take over a VRRP instance from a node. */
export function hasVrrpPeer({ vrrp }: Pick<Lab, 'vrrp'>, name: string): boolean {
  return vrrp.some(({ members }) => members.length > 1 && members.some(({ node }) => node === name));
}

/** Returns the VRRP instances of which a director is a member. */
export function getNodeVrrpInstances(lab: Pick<Lab, 'vrrp'>, node: LabNode): readonly VrrpInstance[] {
  return lab.vrrp.filter((v) => v.members.some((m) => m.node === node.name));
}

export type RoutingSections = Pick<Lab, 'ospf' | 'bgp' | 'staticDomains'>;

export function listRouters(lab: RoutingSections): readonly string[] {
  return getRoutingDomains(lab).flatMap(({ routers }) => routers);
}

/** Returns all OSPF, BGP and static domains. */
export function getRoutingDomains({ ospf, bgp = [], staticDomains = [] }: RoutingSections): readonly RoutingDomain[] {
  return [...ospf, ...bgp, ...staticDomains];
}

/** Returns the unique VIPs that a domain announces. */
export function getDomainVips(lab: Lab, domain: RoutingDomain): readonly string[] {
  return [...new Set(domain.services.map((s) => getAnyService(lab, s).vip))];
}

/** Returns the domain whose routes lead to a service's VIP, if any. */
export function findRoutingDomain(lab: RoutingSections, service: string): RoutingDomain | undefined {
  return getRoutingDomains(lab).find((o) => o.services.includes(service));
}

/** Returns the directors over which routers spread a service. Empty if it is not routed. */
export function listRoutedDirectors(lab: RoutingSections, service: string): readonly string[] {
  const domain = findRoutingDomain(lab, service);
  return domain ? listNextHops(domain) : [];
}

/**
 * Returns the VRRP instances that a service depends on: the one that manages its VIP, the rest of that sync group, and
 * those that manage only a gateway address.
 */
export function getServiceVrrpInstances(lab: Lab, { vip }: Pick<Service, 'vip'>): readonly VrrpInstance[] {
  const vipInstance = findVrrpInstanceByAddress(lab, vip);
  if (!vipInstance) return [];
  const group = getSyncGroup(lab.vrrp, vipInstance);
  const isGateway = (v: VrrpInstance) =>
    v.services.length === 0 && !lab.blackBoxServices?.some((s) => v.addresses.some((a) => a.address === s.vip));
  return lab.vrrp.filter((v) => group.includes(v) || isGateway(v));
}

const groupInterfacesBySegment = memoize((nodes: readonly LabNode[]) =>
  Map.groupBy(
    nodes.flatMap(({ name, interfaces }) => interfaces.map(({ segment }) => ({ node: name, segment }))),
    ({ segment }) => segment,
  ),
);

/**
 * Returns whether a segment directly connects exactly two of the given nodes, so that both ends lose carrier together.
 */
export function isPointToPoint({ nodes }: Pick<Lab, 'nodes'>, segment: string, names: readonly string[]): boolean {
  const ends = groupInterfacesBySegment(nodes).get(segment) ?? [];
  return ends.length === 2 && ends[0]?.node !== ends[1]?.node && ends.every(({ node }) => names.includes(node));
}

/** Returns whether a network has room for exactly two hosts, as a /30 and a /31 have (RFC 3021 §1). */
function hasTwoHosts({ address, prefix }: HostAddress): boolean {
  return [1, 2].includes(getHostPrefix(getAddressFamily(address)) - prefix);
}

/** Matches the name of a device that is no port of its own, so that a switch may be at its other end. */
const STACKED_DEVICE = /\.|^(vlan|bond|team|br|tun|wg)/;

/** Lists the segments that are taken to be a cable from a director straight to another. Any larger network may have a switch. */
export function listDirectCables(lab: Pick<Lab, 'nodes'>, node: string): readonly string[] {
  const directors = getDirectors(lab).map(({ name }) => name);
  const ports = getNode(lab, node).interfaces.filter(({ name }) => !STACKED_DEVICE.test(name));
  return ports
    .filter(({ addresses }) => addresses.length > 0 && addresses.every(hasTwoHosts))
    .flatMap(({ segment }) => (isPointToPoint(lab, segment, directors) ? segment : []));
}

const indexInstancesByAddress = memoize((instances: readonly VrrpInstance[]) =>
  indexBy(instances, ({ addresses, routedAddresses = [] }) => [
    ...addresses.map(({ address }) => address),
    ...routedAddresses,
  ]),
);

/** Finds the VRRP instance that manages an address. */
export function findVrrpInstanceByAddress({ vrrp }: Pick<Lab, 'vrrp'>, address: string): VrrpInstance | undefined {
  return indexInstancesByAddress(vrrp).get(address);
}

/** Returns a member by node name. The resolver has already verified that it exists. */
export function getVrrpMember(vrrp: VrrpInstance, node: string): VrrpMember {
  const member = vrrp.members.find((m) => m.node === node);
  return requireDefined(member, `member ${node} of ${vrrp.name}`);
}

/**
 * Returns the device on which a director configures a VRRP address. This is the instance's device, unless only another
 * device is on the address's subnet.
 */
export function getVrrpAddressDevice(node: LabNode, { device }: VrrpMember, address: string): string {
  const vrrpLink = getLinks(node).find((l) => l.name === device);
  return vrrpLink && isOnSubnet(vrrpLink, address) ? device : (findSubnetLink(node, address)?.name ?? device);
}

/**
 * Returns the members that no other member can preempt: normally those with the highest priority. In a tie, the first
 * to become master stays master. In a sync group, a director takes over only if it wins every instance
 * (vrrp_sync_can_goto_master in keepalived's vrrp_sync.c).
 */
export function getPreferredMasters({ members, contenders = [] }: VrrpInstance): readonly VrrpMember[] {
  return members.filter((m) => m.priority === members[0]?.priority || contenders.includes(m.node));
}

/** Explains why more than one member of an instance can remain master. */
export function describeElectionTie({ preempt, contenders }: VrrpInstance): string {
  if (!preempt) return 'preemption is disabled';
  return contenders
    ? 'no director has the highest priority in every instance of the sync group'
    : 'their priorities are equal';
}

const groupServicesByServer = memoize((services: readonly VirtualService[]) =>
  groupByEach(services, ({ realServers, sorry }) =>
    [...realServers, ...(sorry ? [sorry] : [])].map(({ node }) => node),
  ),
);

/** Returns the virtual services that have a real server or their sorry server on a node. */
export function listServedServices({ services }: Pick<Lab, 'services'>, node: string): readonly VirtualService[] {
  return groupServicesByServer(services).get(node) ?? [];
}

/** Selects the services that have a real server on a node. */
export function selectServicesOfServer(
  services: readonly VirtualService[],
  { name }: LabNode,
): readonly VirtualService[] {
  const users = groupServicesByServer(services).get(name) ?? [];
  return users.filter(({ realServers }) => realServers.some(({ node }) => node === name));
}

/** Returns the services for which a director is also a real server. */
export function getLocalServices(lab: Pick<Lab, 'services'>, node: LabNode): readonly VirtualService[] {
  return node.kind === 'director' ? selectServicesOfServer(lab.services, node) : [];
}

/** Returns the directors in lab file order. */
export function getDirectors(lab: Pick<Lab, 'nodes'>): readonly LabNode[] {
  return listNodesOfKind(lab, 'director');
}

/** Returns whether two directors are in separate VRRP clusters, such as a pair of balancers and a database pair behind them. */
export function areInSeparateClusters({ vrrp }: Pick<Lab, 'vrrp'>, first: string, second: string): boolean {
  const listMembers = (name: string) =>
    vrrp
      .map(({ members }) => members.map(({ node }) => node))
      .filter((members) => members.includes(name))
      .flat();
  const [ours, theirs] = [listMembers(first), listMembers(second)];
  // A director without a peer may belong to either, and have an error in its instance.
  const havePeers = new Set(ours).size > 1 && new Set(theirs).size > 1;
  return havePeers && !ours.some((name) => theirs.includes(name));
}

/** Returns the directors that must have a service: all but those of another cluster than the one with its VIP. */
export function getServiceDirectors(
  lab: Pick<Lab, 'nodes' | 'vrrp'>,
  { vip }: Pick<Service, 'vip'>,
): readonly LabNode[] {
  const owner = findVrrpInstanceByAddress(lab, vip)?.members[0]?.node;
  return getDirectors(lab).filter(({ name }) => owner === undefined || !areInSeparateClusters(lab, owner, name));
}

export function isDirector(lab: Lab, name: string): boolean {
  return getDirectors(lab).some((node) => node.name === name);
}

/**
 * Asserts that a value is defined and returns it.
 * @throws Error if it is undefined.
 */
export function requireDefined<T>(value: T | undefined, description: string): T {
  if (value === undefined) throw new Error(`no ${description}`);
  return value;
}

/** Returns the port of a real server that its health check probes. */
export function getHealthCheckPort(health: HealthCheck, realServer: RealServer): number {
  return health.port ?? realServer.port;
}

export function getVrrpMemberNames({ members }: VrrpInstance): readonly string[] {
  return members.map((m) => m.node);
}

export type Bond = Extract<Device, { kind: 'bond' }>;

/** Returns a node's bonds that have a member on one of these segments. */
export function findBonds(node: LabNode, segments: readonly string[]): readonly Bond[] {
  const interfaces = node.interfaces.filter((i) => segments.includes(i.segment)).map((i) => i.name);
  return node.devices.filter((d): d is Bond => d.kind === 'bond' && d.over.some((o) => interfaces.includes(o)));
}

/** The default Ethernet MTU in bytes (RFC 894). */
export const DEFAULT_MTU = 1500;
/** The smallest MTU of a link that carries IPv6 (RFC 8200 §5). */
export const MIN_IPV6_MTU = 1280;

export function getSegmentMtu(lab: Pick<Lab, 'segments'>, name: string): number {
  return lab.segments.find((s) => s.name === name)?.mtu ?? DEFAULT_MTU;
}

/** Returns the MTU of an interface, which its bond may lower. */
export function getInterfaceMtu(node: Pick<LabNode, 'devices'>, iface: Interface): number {
  const bond = node.devices.find((d) => d.kind === 'bond' && d.over.includes(iface.name));
  return bond?.mtu ?? iface.mtu ?? DEFAULT_MTU;
}

/**
 * Returns whether any segment, interface or device has a custom MTU, in which case the path MTU of services matters.
 */
export function hasCustomMtu(lab: Pick<Lab, 'segments' | 'nodes'>): boolean {
  return [...lab.segments, ...lab.nodes.flatMap(getLinks)].some(({ mtu }) => mtu !== undefined);
}

/** Parses a real server key: `rs1`, or `rs1:8002` if the service has several real servers on one node. */
export function parseRealServerKey(key: string): { readonly node: string; readonly port: number | undefined } {
  const [node = '', port] = key.split(':');
  return { node, port: port === undefined ? undefined : Number(port) };
}

/** Returns whether any real server key refers to the node. */
export function includesRealServerNode(realServers: Readonly<Record<string, unknown>>, node: string): boolean {
  return Object.keys(realServers).some((key) => parseRealServerKey(key).node === node);
}

/** Creates the error for a node name that the user has mistyped. */
export function createNoNodeFailure(lab: Lab, node: string): Failure {
  const nodes = lab.nodes.map((n) => n.name);
  return usageError(
    'no-node',
    `lab "${lab.name}" has no node "${node}"${didYouMean(node, nodes)}`,
    `available nodes: ${nodes.join(', ')}`,
  );
}

const unpoolNodes = memoize((nodes: readonly LabNode[]): readonly LabNode[] =>
  nodes.some(({ pooledServers }) => pooledServers) ? nodes.flatMap((node) => node.pooledServers ?? node) : nodes,
);

/** Lists the nodes of a lab, with the servers of each pool in place of its node. */
export function listUnpooledNodes({ nodes }: Pick<Lab, 'nodes'>): readonly LabNode[] {
  return unpoolNodes(nodes);
}

/** Returns whether a VRRP instance or a routing domain of the lab decides which directors get a service's traffic. */
export function isVipManaged(lab: Lab, { name, vip }: Pick<Service, 'name' | 'vip'>): boolean {
  return (findVrrpInstanceByAddress(lab, vip) ?? findRoutingDomain(lab, name)) !== undefined;
}

/** Returns whether a lab has a second director or a health check. */
export function hasRedundancy(lab: Lab): boolean {
  return getDirectors(lab).length > 1 || lab.services.some(({ health }) => health);
}

/** Returns the link on a segment from which a sync daemon can send. Its default group is an IPv4 address. */
export function findSyncLink(node: LabNode, segment: string): Link | undefined {
  const hasIpv4 = ({ addresses }: Link) => addresses.some(({ address }) => getAddressFamily(address) === 4);
  return getLinks(node).find((link) => hasIpv4(link) && getLinkSegment(node, link) === segment);
}
