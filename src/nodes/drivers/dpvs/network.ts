import { addsAddressWithDpip } from '../../../core/model/dpvs.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  findRoutingDomain,
  findSubnetLink,
  findVrrpInstanceByAddress,
  getAddressFamily,
  getLinks,
  getNodeAddresses,
  getNodeVrrpInstances,
  getServiceLips,
  requireDefined,
} from '../../../core/model/lookup.ts';
import type { Device, LabNode, Route } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import { formatEndpoint, isInNetwork, toNetworkCidr } from '../../../core/net/cidr.ts';
import { LATE_SETUP_FILES } from '../../base/node-config.ts';
import { dpvsHasAddresses, getDpvsPort, getKniDevice, isVirtio, kernelHasAddresses } from './scope.ts';
import { parseDpvsAddresses, parseDpvsRoutes, parseLips, type ServiceLips } from './tables.ts';

type Command = readonly string[];

/** An address assigned to a DPVS port. */
interface DpvsAddress {
  readonly address: string;
  readonly port: string;
  /** Whether the address has a source port pool (`sapool`) for SNAT. */
  readonly pool: boolean;
}

/** A DPVS route. `source` is the source address of outer tunnel headers. */
interface DpvsRoute {
  readonly to: string;
  readonly via?: string | undefined;
  readonly source?: string | undefined;
  readonly port: string;
  /** Whether DPVS passes matching packets to the kernel through the port's KNI device. */
  readonly toKernel?: true;
}

/**
 * Returns the addresses and routes configured at DPVS startup. As in the DPVS tutorial, node addresses come before
 * VIPs. Floating VIPs, and those that a quorum hook adds, are left to keepalived.
 */
export function planDpvsNetwork(
  lab: Lab,
  node: LabNode,
): { readonly addresses: readonly DpvsAddress[]; readonly routes: readonly DpvsRoute[] } {
  const links = getLinks(node).flatMap((link) =>
    link.addresses.map(({ address, prefix }) => ({ address, prefix, port: getDpvsPort(node, link.name) })),
  );
  const kernelLinks = dpvsHasAddresses(lab, node) ? [] : links;
  const pools = lab.snat.filter((rule) => rule.director === node.name).map((rule) => rule.to);
  const nodeAddresses = links.map(({ address, prefix, port }) => ({
    address: `${address}/${prefix}`,
    port,
    pool: pools.includes(address),
  }));
  const vips = lab.services
    .filter(
      (s) => findVrrpInstanceByAddress(lab, s.vip) === undefined && !links.some(({ address }) => address === s.vip),
    )
    .filter(({ vip }) => !lab.services.some((s) => s.vip === vip && addsAddressWithDpip(s.quorum?.up ?? '')))
    .map((s) => ({ vip: s.vip, port: findVipPort(lab, node, s) }));
  return {
    addresses: [
      ...(dpvsHasAddresses(lab, node) ? nodeAddresses : []),
      ...vips
        .filter(({ vip }, i) => vips.findIndex((other) => other.vip === vip) === i)
        .map(({ vip, port }) => ({ address: `${vip}/${getAddressFamily(vip) === 4 ? 32 : 128}`, port, pool: false })),
    ],
    routes: [
      ...kernelLinks.map(({ address, prefix, port }) => ({ to: toNetworkCidr(address, prefix), port })),
      ...node.routes.map((route) => toDpvsRoute(lab, node, route)),
      ...(isVirtio(node) ? kernelLinks.map(buildKniRoute) : []),
      ...(node.kni ?? []).map(({ address, interface: name }) =>
        buildKniRoute({ address, port: getDpvsPort(node, name) }),
      ),
    ],
  };
}

/** Builds the host route for a kernel address on a port's KNI device. */
function buildKniRoute({ address, port }: { readonly address: string; readonly port: string }): DpvsRoute {
  return { to: `${address}/32`, port, toKernel: true };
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
  const source =
    usesTunnels && family === 4
      ? egressLink.addresses.find((a) => getAddressFamily(a.address) === 4)?.address
      : undefined;
  const isDefault = ['0.0.0.0/0', '::/0'].includes(to);
  return { to: isDefault ? 'default' : to, via, source, port: getDpvsPort(node, egressLink.name) };
}

/**
 * Builds the command that creates a VLAN or tunnel. Bonds are defined in dpvs.conf (DPVS tutorial, virtual devices).
 */
function buildDeviceCommands(node: LabNode, device: Device): readonly Command[] {
  const { name } = device;
  switch (device.kind) {
    case 'vlan': {
      const parentPort = getDpvsPort(node, device.over[0] ?? '');
      return [['dpip', 'vlan', 'add', name, 'link', parentPort, 'proto', '802.1q', 'id', String(device.id)]];
    }
    case 'gre':
    case 'ipip':
      return [['dpip', 'tunnel', 'add', 'mode', device.kind, name, 'local', device.local, 'remote', device.remote]];
    case 'bond':
    case 'bridge':
      return [];
  }
}

function buildAddressCommand({ address, port, pool }: DpvsAddress): Command {
  return ['dpip', 'addr', 'add', address, 'dev', port, ...(pool ? ['sapool'] : [])];
}

function buildRouteCommand({ to, via, source, port, toKernel }: DpvsRoute): Command {
  return [
    'dpip',
    ...(getAddressFamily(via ?? to) === 6 ? ['-6'] : []),
    'route',
    'add',
    to,
    ...(via === undefined ? [] : ['via', via]),
    ...(source === undefined ? [] : ['src', source]),
    'dev',
    port,
    ...(toKernel ? ['scope', 'kni_host'] : []),
  ];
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
    const isOnLink = (via: string) => isInNetwork(via, toNetworkCidr(address, prefix));
    return [
      ['ip', 'addr', 'replace', `${address}/${prefix}`, 'dev', device],
      ['ip', 'link', 'set', device, 'up'],
      ...node.routes.flatMap(({ to, via }) =>
        via !== undefined && isOnLink(via) ? [['ip', 'route', 'replace', to, 'via', via, 'dev', device]] : [],
      ),
    ];
  });
}

/** Builds the commands that give a freshly started DPVS its devices, addresses and routes. */
export function buildNetworkCommands(lab: Lab, node: LabNode): readonly Command[] {
  return [
    ...node.devices.flatMap((device) => buildDeviceCommands(node, device)),
    ...planDpvsNetwork(lab, node).addresses.map(buildAddressCommand),
    ...buildKniCommands(lab, node),
    ...buildRouteCommands(lab, node),
  ];
}

export function buildRouteCommands(lab: Lab, node: LabNode): readonly Command[] {
  return planDpvsNetwork(lab, node).routes.map(buildRouteCommand);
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
  const expected = planDpvsNetwork(lab, node);
  const otherNodeAddresses = new Set(lab.nodes.filter((n) => n.name !== node.name).flatMap(getNodeAddresses));
  const vips = getNodeVrrpInstances(lab, node).flatMap(({ addresses }) => addresses);
  const isIdleBackup = !vips.some((vip) => actualAddresses.some((h) => h.address.startsWith(`${vip.address}/`)));
  // DPVS deletes the route to a subnet with any address in it, so a backup lacks that of its VRRP addresses.
  const standbySubnets = isIdleBackup ? vips.map(({ address, prefix }) => toNetworkCidr(address, prefix)) : [];
  return [
    ...expected.addresses.flatMap((a) => {
      const actual = actualAddresses.find((h) => h.port === a.port && h.address === a.address);
      // The commands of a manual director need not give it the address that the lab file has for it.
      const isOptional =
        node.manual && getLinks(node).some((l) => l.addresses.some((o) => a.address.startsWith(`${o.address}/`)));
      if (!actual) return isOptional ? [] : [`${a.port} is missing ${a.address}`];
      // DPVS adds the route to an IPv4 subnet along with the address, but lets it be deleted separately.
      const [address = '', prefix] = a.address.split('/');
      const subnet = toNetworkCidr(address, Number(prefix));
      if (
        !address.includes(':') &&
        prefix !== '32' &&
        ![...routes.map((r) => r.to), ...standbySubnets].includes(subnet)
      )
        return [`${a.port} has no route to ${subnet}`];
      return a.pool && actual.allocationFailures === undefined
        ? [`${a.address} on ${a.port} has no port pool (sapool)`]
        : [];
    }),
    ...actualAddresses
      .filter((h) => otherNodeAddresses.has(h.address.split('/')[0] ?? ''))
      .map((h) => `${h.port} has ${h.address}, which belongs to another node`),
    ...describeLipDifferences(lab, node, serviceLips),
    ...node.lips.flatMap((lip) => {
      const port = getDpvsPort(node, lip.interface);
      const ports = actualAddresses.filter((h) => h.address.startsWith(`${lip.address}/`)).map((h) => h.port);
      if (ports.includes(port) || !serviceLips.some((s) => s.lips.includes(lip.address))) return [];
      return ports[0]
        ? `LIP ${lip.address} is on ${ports[0]} instead of ${port}`
        : `${port} is missing LIP ${lip.address}`;
    }),
    ...expected.routes
      .filter((r) => !routes.some((s) => s.to === r.to && s.via === r.via && s.dev === r.port))
      .map((r) => `no route to ${r.to}${r.via === undefined ? '' : ` via ${r.via}`} dev ${r.port}`),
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
