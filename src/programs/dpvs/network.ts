import { ObservationError } from '../../core/errors/observation-error.ts';
import { addsAddressWithDpip } from '../../core/model/dpvs.ts';
import type { Lab } from '../../core/model/lab.ts';
import {
  findRoutingDomain,
  findSubnetLink,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getLinks,
  getNodeAddresses,
  getNodeVrrpInstances,
  getServiceLips,
  hasAddress,
  requireDefined,
} from '../../core/model/lookup.ts';
import { type Device, findRouteClaim, type LabNode, type Route } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { listSnatSources } from '../../core/model/snat.ts';
import { modes } from '../../core/modes/index.ts';
import { formatEndpoint, getHostPrefix, isInNetwork, toNetworkCidr } from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { includesAddress } from '../../nodes/base/devices.ts';
import { LATE_SETUP_FILES } from '../../nodes/base/node-config.ts';
import { readOption } from '../common/statements.ts';
import { splitEndpoint } from '../drivers/ipvsadm.ts';
import { dpvsHasAddresses, getDpvsPort, getKniDevice, isVirtio, kernelHasAddresses } from './scope.ts';

export type Command = readonly string[];

/** An address assigned to a DPVS port. */
export interface PortAddress {
  readonly port: string;
  /** In CIDR notation, such as `192.168.100.200/32`. */
  readonly address: string;
  /** Number of connections that failed to allocate a source port. Present only on LIPs and SNAT addresses. */
  readonly allocationFailures?: number;
}

/** Parses `dpip -s addr show`, skipping link-local addresses. */
export function parseDpvsAddresses(output: string): readonly PortAddress[] {
  return output.split(/^(?=inet6? \S+ scope \S+ \S)/m).flatMap((entry) => {
    const [, address, scope, port] = /^inet6? (\S+) scope (\S+) (\S+)/.exec(entry) ?? [];
    if (address === undefined || port === undefined || scope === 'link') return [];
    const missed = [...entry.matchAll(/\n.*?\bsa_miss (\d+)/g)].at(-1)?.[1];
    return { port, address, ...(missed && { allocationFailures: Number(missed) }) };
  });
}

/** A route of DPVS: `dev` is a port; `via` is absent on a route to a directly connected network. */
type PortRoute = Route & { readonly dev: string };

/** Parses `dpip route show` and `dpip -6 route show`, skipping local and link-local routes. */
export function parseDpvsRoutes(output: string): readonly PortRoute[] {
  return output.split('\n').flatMap((line): PortRoute[] => {
    const [family = '', to = '', ...rest] = line.trim().split(/\s+/);
    if (!/^inet6?$/.test(family)) return [];
    const dev = readOption(rest, 'dev');
    if (dev === undefined || readOption(rest, 'scope') === 'host' || to.startsWith('fe80:')) return [];
    const via = readOption(rest, 'via');
    const isDirect = via === undefined || via === '0.0.0.0' || via === '::';
    return [{ to: to === '0.0.0.0/0' || to === '::/0' ? 'default' : to, dev, ...(isDirect ? {} : { via }) }];
  });
}

/** The LIPs of a service. DPVS does not report the protocol. */
interface ServiceLips {
  readonly address: string;
  readonly port: number;
  readonly lips: readonly string[];
}

/** Parses `ipvsadm -G`, which prints a line with each service's LIP count followed by one line per LIP. */
export function parseLips(output: string): readonly ServiceLips[] {
  const services: (ServiceLips & { readonly lips: string[] })[] = [];
  for (const line of output.split('\n').slice(1)) {
    const [first = '', total] = line.trim().split(/\s+/);
    if (/^\S/.test(line) && total !== undefined) services.push({ ...splitEndpoint(first), lips: [] });
    else if (first !== '') services.at(-1)?.lips.push(first);
  }
  return services;
}

/**
 * Returns the number of connections that failed to allocate a source port.
 * @throws ObservationError if no address has such a counter.
 */
export function sumPortAllocationFailures(addresses: readonly PortAddress[]): number {
  const counters = addresses.flatMap((a) => a.allocationFailures ?? []);
  if (counters.length === 0) throw new ObservationError('DPVS reports no port counters for any LIP');
  return counters.reduce((sum, n) => sum + n, 0);
}

/** A DPVS route. `source` is the source address of outer tunnel headers. */
interface DpvsRoute {
  readonly to: string;
  readonly via?: string | undefined;
  readonly source?: string | undefined;
  readonly port: string;
  /** Whether DPVS passes matching packets to the kernel through the port's KNI device. */
  readonly toKernel?: boolean;
}

/**
 * Returns the addresses and routes configured at DPVS startup. As in the DPVS tutorial, node addresses come before
 * VIPs. Floating VIPs, and those that a quorum hook adds, are left to keepalived. `pool` is set if an address has a
 * source port pool (`sapool`) for SNAT.
 */
export function planDpvsNetwork(lab: Lab, node: LabNode) {
  const links = getLinks(node).flatMap((l) => l.addresses.map((a) => ({ ...a, port: getDpvsPort(node, l.name) })));
  const [dpvsLinks, kernelLinks] = dpvsHasAddresses(lab, node) ? [links, []] : [[], links];
  const pools = lab.snat.filter((rule) => rule.director === node.name).flatMap(listSnatSources);
  const vips = uniqueBy(lab.services, (s) => s.vip)
    .filter(({ vip }) => !findVrrpInstanceByAddress(lab, vip) && !hasAddress(node, vip))
    .filter(({ vip }) => !lab.services.some((s) => s.vip === vip && addsAddressWithDpip(s.quorum?.up ?? '')))
    .filter(({ vip }) => !node.claimedVips?.includes(vip))
    .map((s) => ({ address: `${s.vip}/${getHostPrefix(getAddressFamily(s.vip))}`, port: findVipPort(lab, node, s) }));
  const addresses = [
    ...dpvsLinks.map((l) => ({ address: `${l.address}/${l.prefix}`, port: l.port, pool: pools.includes(l.address) })),
    ...vips.map((vip) => ({ ...vip, pool: false })),
  ];
  // Each kernel address on a port's KNI device needs a host route.
  const kniAddresses = [
    ...(isVirtio(node) ? kernelLinks : []),
    ...(node.kni ?? []).map((kni) => ({ ...kni, port: getDpvsPort(node, kni.interface) })),
  ];
  const routes: readonly DpvsRoute[] = [
    ...kernelLinks.map(({ address, prefix, port }) => ({ to: toNetworkCidr(address, prefix), port })),
    ...node.routes.map((route) => toDpvsRoute(lab, node, route)),
    ...kniAddresses.map(({ address, port }) => ({ to: `${address}/32`, port, toKernel: true })),
  ];
  const isClaimed = ({ to, via = '' }: DpvsRoute) =>
    findRouteClaim(node, { to: to === 'default' && getAddressFamily(via) === 6 ? '::/0' : to });
  return { addresses, routes: routes.filter((route) => !isClaimed(route)) };
}

/** Returns the port for a VIP: the one on its subnet, or else the one facing the OSPF router. */
function findVipPort(lab: Lab, node: LabNode, service: VirtualService): string {
  const announced = findRoutingDomain(lab, service.name)?.segments ?? [];
  const link = findSubnetLink(node, service.vip) ?? node.interfaces.find((iface) => announced.includes(iface.segment));
  return getDpvsPort(node, (link ?? requireDefined(node.interfaces[0], `interface of ${node.name}`)).name);
}

/** In tunnel mode, the outer header takes its source address from the route (DPVS tutorial, Tunnel). */
function toDpvsRoute(lab: Lab, node: LabNode, { to, via, dev }: Route): DpvsRoute {
  const family = getAddressFamily(via ?? to);
  const link = dev === undefined ? findSubnetLink(node, via ?? to) : getLinks(node).find((l) => l.name === dev);
  const egressLink = requireDefined(link, `link of ${node.name} towards ${via ?? to}`);
  const usesTunnels =
    lab.services.some((s) => modes[s.mode].forwardingPath.outer !== 'none') ||
    (via !== undefined && node.devices.some((d) => d.kind === 'gre' || d.kind === 'ipip'));
  const ipv4Address = egressLink.addresses.find((a) => getAddressFamily(a.address) === 4)?.address;
  const source = usesTunnels && family === 4 ? ipv4Address : undefined;
  const isDefault = ['0.0.0.0/0', '::/0'].includes(to);
  return { to: isDefault ? 'default' : to, via, source, port: getDpvsPort(node, egressLink.name) };
}

/**
 * Builds the command that creates a VLAN or tunnel. Bonds are defined in dpvs.conf (DPVS tutorial, virtual devices).
 */
function buildDeviceCommands(node: LabNode, device: Device): readonly Command[] {
  const { name, kind } = device;
  if ('remote' in device)
    return [['dpip', 'tunnel', 'add', 'mode', kind, name, 'local', device.local, 'remote', device.remote]];
  if (kind !== 'vlan') return [];
  const parentPort = getDpvsPort(node, device.over[0] ?? '');
  return [['dpip', 'vlan', 'add', name, 'link', parentPort, 'proto', '802.1q', 'id', String(device.id)]];
}

export function buildDpvsRouteCommand({ to, via, source, port, toKernel }: DpvsRoute): Command {
  const family = getAddressFamily(via ?? to) === 6 ? ['-6'] : [];
  const nextHop = [...(via ? ['via', via] : []), ...(source ? ['src', source] : []), 'dev', port];
  return ['dpip', ...family, 'route', 'add', to, ...nextHop, ...(toKernel ? ['scope', 'kni_host'] : [])];
}

/**
 * Builds the commands that add kernel addresses and gateway routes to the KNI devices, which DPVS creates at startup
 * (DPVS tutorial, KNI). If the kernel has no other interfaces, the KNI devices are the node's links.
 */
function buildKniCommands(lab: Lab, node: LabNode): readonly Command[] {
  if (isVirtio(node) && kernelHasAddresses(lab, node))
    return [
      ...node.devices.map(({ name }) => ['ip', 'link', 'set', getKniDevice(node, name), 'down', 'name', name]),
      ['sysctl', '-q', '-p', LATE_SETUP_FILES.sysctls],
      ['ip', '-batch', LATE_SETUP_FILES.ip],
    ];
  return (node.kni ?? []).flatMap(({ address, prefix, interface: name }) => {
    const device = getKniDevice(node, name);
    const routes = node.routes.filter(({ via }) => via !== undefined && isInNetwork(via, `${address}/${prefix}`));
    return [
      ['ip', 'addr', 'replace', `${address}/${prefix}`, 'dev', device],
      ['ip', 'link', 'set', device, 'up'],
      ...routes.map(({ to, via = '' }) => ['ip', 'route', 'replace', to, 'via', via, 'dev', device]),
    ];
  });
}

/** Builds the commands that give a freshly started DPVS its devices, addresses and routes. */
export function buildNetworkCommands(lab: Lab, node: LabNode): readonly Command[] {
  const { addresses, routes } = planDpvsNetwork(lab, node);
  return [
    ...node.devices.flatMap((device) => buildDeviceCommands(node, device)),
    ...addresses.map((a) => ['dpip', 'addr', 'add', a.address, 'dev', a.port, ...(a.pool ? ['sapool'] : [])]),
    ...buildKniCommands(lab, node),
    ...routes.map(buildDpvsRouteCommand),
  ];
}

/**
 * Compares DPVS's addresses, LIPs and routes with the lab. Everything configured at startup must be present, no address
 * may belong to another node, and each listed service must have the expected LIPs. `listings` are the sections of dpvs-network.sh.
 */
export function findNetworkDifferences(lab: Lab, node: LabNode, listings: readonly string[]): readonly string[] {
  const [addressOutput = '', lips = '', ...routeOutputs] = listings;
  const actualAddresses = parseDpvsAddresses(addressOutput);
  const routes = parseDpvsRoutes(routeOutputs.join(''));
  const serviceLips = parseLips(lips);
  const expected = node.isBlank ? { addresses: [], routes: [] } : planDpvsNetwork(lab, node);
  const otherNodeAddresses = new Set(lab.nodes.filter((n) => n.name !== node.name).flatMap(getNodeAddresses));
  const vips = getNodeVrrpInstances(lab, node).flatMap(({ addresses }) => addresses);
  const isIdleBackup = !vips.some((vip) => includesAddress(actualAddresses, vip.address));
  const isMasterOfAll = vips.every((vip) => includesAddress(actualAddresses, vip.address));
  // DPVS deletes the route to a subnet with any address in it, so a backup lacks that of its VRRP addresses.
  const standbySubnets = isIdleBackup ? vips.map(({ address, prefix }) => toNetworkCidr(address, prefix)) : [];
  const routedSubnets = [...routes.map((r) => r.to), ...standbySubnets];
  const addressDifferences = expected.addresses.flatMap(({ address: cidr, port, pool }) => {
    const actual = actualAddresses.find((h) => h.port === port && h.address === cidr);
    const [address = '', prefix] = cidr.split('/');
    // The commands of a manual director need not give it the address that the lab file has for it.
    if (!actual) return node.manual && hasAddress(node, address) ? [] : `${port} is missing ${cidr}`;
    // DPVS adds the route to an IPv4 subnet along with the address, but lets it be deleted separately.
    const subnet = toNetworkCidr(address, Number(prefix));
    if (getAddressFamily(address) === 4 && prefix !== '32' && !routedSubnets.includes(subnet))
      return `${port} has no route to ${subnet}`;
    return pool && actual.allocationFailures === undefined ? `${cidr} on ${port} has no port pool (sapool)` : [];
  });
  const misplacedLips = node.lips.flatMap(({ address, interface: name }) => {
    const port = getDpvsPort(node, name);
    const ports = actualAddresses.filter((h) => h.address.startsWith(`${address}/`)).map((h) => h.port);
    if (ports.includes(port) || !serviceLips.some((s) => s.lips.includes(address))) return [];
    return ports[0] ? `LIP ${address} is on ${ports[0]} instead of ${port}` : `${port} is missing LIP ${address}`;
  });
  return [
    ...addressDifferences,
    ...actualAddresses
      .filter((h) => otherNodeAddresses.has(h.address.split('/')[0] ?? ''))
      .map((h) => `${h.port} has ${h.address}, which belongs to another node`),
    ...describeLipDifferences(lab, node, serviceLips),
    ...misplacedLips,
    ...expected.routes
      .filter((r) => !routes.some((s) => s.to === r.to && s.via === r.via && s.dev === r.port))
      .map((r) => `no route to ${r.to}${r.via === undefined ? '' : ` via ${r.via}`} dev ${r.port}`),
    ...(node.claimedRoutes ?? [])
      .filter(({ isFloating }) => !isFloating || isMasterOfAll)
      .filter(({ to }) => !routes.some((route) => route.to === (to === '::/0' ? 'default' : to)))
      .map(({ to, origin }) => `DPVS lacks the route to ${to} of ${origin}`),
  ];
}

/**
 * Describes the services whose LIPs differ from the lab. DPVS does not list the protocol, so the TCP and UDP services on
 * one address and port may match in either order. Missing and extra services are left to the table checks.
 */
function describeLipDifferences(lab: Lab, node: LabNode, actualLips: readonly ServiceLips[]): readonly string[] {
  const formatLips = (addresses: readonly string[]) => [...new Set(addresses)].sort().join(', ') || 'none';
  const unmatched = new Set(actualLips);
  const claimEntry = ({ vip, port }: VirtualService, lips?: string) => {
    const candidates = [...unmatched].filter((s) => s.address === vip && s.port === port);
    const entry = candidates.find((s) => lips === undefined || formatLips(s.lips) === lips);
    if (entry) unmatched.delete(entry);
    return entry;
  };
  const formatExpected = (service: VirtualService) =>
    formatLips(modes[service.mode].needsLips ? getServiceLips(node, service).map((lip) => lip.address) : []);
  return lab.services
    .filter((service) => !claimEntry(service, formatExpected(service)) && modes[service.mode].needsLips)
    .flatMap((service) => {
      const entry = claimEntry(service);
      const endpoint = formatEndpoint(service.vip, service.port);
      return entry ? [`the LIPs of ${endpoint} are ${formatLips(entry.lips)}, not ${formatExpected(service)}`] : [];
    });
}
