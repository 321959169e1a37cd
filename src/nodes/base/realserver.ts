import type { Lab } from '../../core/model/lab.ts';
import {
  findVrrpInstanceByAddress,
  getAddressFamily,
  getLocalServices,
  getNodeVrrpInstances,
  listServedServices,
  splitServiceByMode,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { modes } from '../../core/modes/index.ts';
import { GUE_PORT, type TunnelKind } from '../../core/net/packet.ts';
import {
  ASYMMETRIC_ROUTING_SYSCTLS,
  buildHostAddressCommand,
  KERNEL_MODULES,
  type KernelModule,
  mergeNodeConfigs,
  type NodeConfig,
} from './node-config.ts';

/**
 * Sysctls of a node that holds a VIP with ARP suppressed (ip-sysctl: arp_ignore, arp_announce): it answers ARP only
 * for addresses of the receiving interface, and sends requests from such an address. IPv6 needs none: neighbour
 * discovery answers only for addresses of the receiving interface.
 */
const ARP_SUPPRESSION_SYSCTLS: Readonly<Record<string, string>> = {
  'net.ipv4.conf.all.arp_ignore': '1',
  'net.ipv4.conf.lo.arp_ignore': '1',
  'net.ipv4.conf.all.arp_announce': '2',
  'net.ipv4.conf.lo.arp_announce': '2',
};

/** The device that decapsulates tunnelled packets, with the modules and setup that it needs. */
interface Decapsulator {
  readonly device: string;
  readonly modules: readonly KernelModule[];
  /** Lines of `ip -batch`. */
  readonly ip?: readonly string[];
}

const { ipip, ipip6, gre, gre6, fou, fou6 } = KERNEL_MODULES;

/** By encapsulation and address family. GUE is received on a UDP socket and then handled as IP in IP. */
const DECAPSULATORS: Readonly<Record<TunnelKind, Readonly<Record<4 | 6, Decapsulator>>>> = {
  ipip: { 4: { device: 'tunl0', modules: [ipip] }, 6: { device: 'ip6tnl0', modules: [ipip6] } },
  gre: { 4: { device: 'gre0', modules: [gre] }, 6: { device: 'ip6gre0', modules: [gre6] } },
  gue: {
    4: { device: 'tunl0', modules: [ipip, fou], ip: [`fou add port ${GUE_PORT} gue`] },
    6: { device: 'ip6tnl0', modules: [ipip6, fou, fou6], ip: [`fou add port ${GUE_PORT} gue -6`] },
  },
};

export const DECAPSULATION_DEVICES: readonly string[] = [
  ...new Set(Object.values(DECAPSULATORS).flatMap((o) => [o[4].device, o[6].device])),
];

function getDecapsulator({ vip, tunnel }: Pick<VirtualService, 'vip' | 'tunnel'>): Decapsulator {
  return DECAPSULATORS[tunnel?.kind ?? 'ipip'][getAddressFamily(vip)];
}

/**
 * Returns the device on which real servers hold a service's VIP; undefined in a mode whose packets are addressed to the
 * real server.
 */
export function getVipDevice(service: VirtualService): string | undefined {
  const { target, outer } = modes[service.mode].forwardingPath;
  if (target === 'real') return undefined;
  return outer === 'none' ? 'lo' : getDecapsulator(service).device;
}

/** Returns the parts of a service, one for each forwarding mode, of which a node is a real server. */
function getServedParts(service: VirtualService, { name }: LabNode): readonly VirtualService[] {
  return splitServiceByMode(service).filter((part) => part.realServers.some((r) => r.node === name));
}

/** Lists the parts of the services of which a node is a real server or the sorry server. */
function listServedParts(lab: Lab, node: LabNode): readonly VirtualService[] {
  return listServedServices(lab, node.name).flatMap((service) => {
    const served = getServedParts(service, node);
    // A sorry server uses the service's default forwarding mode.
    const isSorryServer = service.sorry?.node === node.name && served.every((s) => s.mode !== service.mode);
    return isSorryServer ? [...served, service] : served;
  });
}

/** Lists the VIPs that a real server must have without answering ARP for them. */
export function listHiddenVips(lab: Lab, node: LabNode): readonly string[] {
  return listServedParts(lab, node)
    .filter(getVipDevice)
    .map(({ vip }) => vip);
}

/** Builds the network configuration that the forwarding modes of its services require on a real server. */
export function buildRealServerConfig(lab: Lab, node: LabNode): NodeConfig {
  return mergeNodeConfigs(listServedParts(lab, node).map((part) => buildVipConfig(part, node)));
}

/**
 * Configures a director that is also a real server. It must keep a floating VIP, with ARP suppressed, to accept the
 * packets that the active director forwards.
 */
export function buildHiddenVipConfig(lab: Lab, node: LabNode): NodeConfig {
  const floating = getLocalServices(lab, node).filter(({ vip }) => findVrrpInstanceByAddress(lab, vip));
  return mergeNodeConfigs(floating.flatMap((s) => getServedParts(s, node)).map((part) => buildVipConfig(part, node)));
}

/**
 * Returns the VRRP instances with services for which this director is also a DR or TUN real server. As a
 * backup, it would balance the master's packets a second time and might send them back.
 */
export function findDoubleBalancedInstances(lab: Lab, node: LabNode): readonly VrrpInstance[] {
  const localServices = getLocalServices(lab, node).filter((s) => getServedParts(s, node).some(getVipDevice));
  return getNodeVrrpInstances(lab, node).filter((v) => localServices.some((s) => v.services.includes(s.name)));
}

/**
 * Creates devices for GRE with checksums. The kernel's fallback devices drop such packets, and an additional device
 * needs a local address.
 */
function buildGreChecksumCommands({ tunnel, realServers, vip }: VirtualService, node: LabNode): readonly string[] {
  if (tunnel?.kind !== 'gre' || !tunnel.checksum) return [];
  const type = getAddressFamily(vip) === 4 ? 'gre' : 'ip6gre';
  return realServers
    .filter((r) => r.node === node.name)
    .map((r) => `link add up type ${type} local ${r.address} icsum`);
}

/** Configures a real server to hold a VIP with ARP suppressed and, for tunnels, to decapsulate its packets. */
function buildVipConfig(service: VirtualService, node: LabNode): Partial<NodeConfig> {
  const device = getVipDevice(service);
  if (device === undefined) return {};
  const address = buildHostAddressCommand(service.vip, device);
  if (modes[service.mode].forwardingPath.outer === 'none') return { sysctls: ARP_SUPPRESSION_SYSCTLS, ip: [address] };
  const { modules, ip = [] } = getDecapsulator(service);
  return {
    modules,
    // Packets from the tunnel do not arrive on the interface that leads back to their source.
    sysctls: {
      ...ARP_SUPPRESSION_SYSCTLS,
      ...ASYMMETRIC_ROUTING_SYSCTLS,
      ...(getAddressFamily(service.vip) === 4 ? { [`net.ipv4.conf.${device}.rp_filter`]: '0' } : {}),
    },
    ip: [...ip, `link set ${device} up`, address, ...buildGreChecksumCommands(service, node)],
  };
}
