import type { Lab } from '../model/lab.ts';
import { byMode, familyOf, instancesOf, moverOf, ownServices } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import { modes } from '../modes/index.ts';
import { GUE_PORT, type TunnelKind } from '../net/packet.ts';
import { FOU, FOU6, GRE, IP6_GRE, IP6_TUNNEL, IPIP, type KernelModule } from './modules.ts';
import { addHostAddress, join, type NodeConfig, nothing, ONE_WAY } from './part.ts';

/**
 * Sysctls of a node that holds a VIP without announcing it (ip-sysctl: arp_ignore, arp_announce): it answers ARP only
 * for addresses of the receiving interface, and sends requests from such an address. IPv6 needs none: neighbour
 * discovery answers only for addresses of the receiving interface.
 */
const SILENT: Readonly<Record<string, string>> = {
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

const IN_IP = { 4: { device: 'tunl0', modules: [IPIP] }, 6: { device: 'ip6tnl0', modules: [IP6_TUNNEL] } } as const;

/** By encapsulation and address family. GUE is received on a UDP socket and then handled as IP in IP. */
const OPENER: Readonly<Record<TunnelKind, Readonly<Record<4 | 6, Decapsulator>>>> = {
  ipip: IN_IP,
  gre: { 4: { device: 'gre0', modules: [GRE] }, 6: { device: 'ip6gre0', modules: [IP6_GRE] } },
  gue: {
    4: { ...IN_IP[4], modules: [IPIP, FOU], ip: [`fou add port ${GUE_PORT} gue`] },
    6: { ...IN_IP[6], modules: [IP6_TUNNEL, FOU, FOU6], ip: [`fou add port ${GUE_PORT} gue -6`] },
  },
};

export const OPENERS: readonly string[] = [
  ...new Set(Object.values(OPENER).flatMap((o) => [o[4].device, o[6].device])),
];

function openerOf({ vip, tunnel }: Pick<Service, 'vip' | 'tunnel'>): Decapsulator {
  return OPENER[tunnel?.kind ?? 'ipip'][familyOf(vip)];
}

/**
 * Returns the device on which real servers hold a service's VIP; undefined in a mode whose packets are addressed to the
 * real server.
 */
export function vipDevice(service: Service): string | undefined {
  const { target, outer } = modes[service.mode].wire;
  if (target === 'real') return undefined;
  return outer === 'none' ? 'lo' : openerOf(service).device;
}

/** Builds the network configuration that the forwarding modes of its services require on a real server. */
export function realserver(lab: Lab, node: LabNode): NodeConfig {
  return join(
    lab.services.flatMap((service) => {
      const given = byMode(service).filter((s) => s.reals.some((r) => r.node === node.name));
      // A sorry server uses the service's default forwarding mode.
      const sorry = service.sorry?.node === node.name && given.every((s) => s.mode !== service.mode);
      return [...given, ...(sorry ? [service] : [])].map((s) => holder(s, node));
    }),
  );
}

/**
 * Configures a director that is also a real server. It must keep a floating VIP, without announcing it, to accept the
 * packets that the active director forwards.
 */
export function hiddenVips(lab: Lab, node: LabNode): NodeConfig {
  return join(
    ownServices(lab, node)
      .flatMap(byMode)
      .filter((s) => moverOf(lab, s.vip) !== undefined && s.reals.some((r) => r.node === node.name))
      .map((s) => holder(s, node)),
  );
}

/**
 * Returns the VRRP instances with services for which this director is also a real server addressed by the VIP. As a
 * backup, it would balance the master's packets a second time and might send them back.
 */
export function instancesBalancedTwice(lab: Lab, node: LabNode): readonly VrrpInstance[] {
  const own = ownServices(lab, node)
    .flatMap(byMode)
    .filter((s) => modes[s.mode].wire.target === 'vip' && s.reals.some((r) => r.node === node.name));
  return instancesOf(lab, node).filter((v) => own.some((s) => v.services.includes(s.name)));
}

/**
 * Creates devices for GRE with checksums. The kernel's fallback devices drop such packets, and an additional device
 * needs a local address.
 */
function checkers({ tunnel, reals, vip }: Service, node: LabNode): readonly string[] {
  if (tunnel?.kind !== 'gre' || !tunnel.checksum) return [];
  const type = familyOf(vip) === 4 ? 'gre' : 'ip6gre';
  return reals.filter((r) => r.node === node.name).map((r) => `link add up type ${type} local ${r.address} icsum`);
}

/** Configures a real server to hold a VIP without announcing it and, for tunnels, to decapsulate its packets. */
function holder(service: Service, node: LabNode): NodeConfig {
  const device = vipDevice(service);
  if (device === undefined) return nothing;
  const address = addHostAddress(service.vip, device);
  if (modes[service.mode].wire.outer === 'none') return { ...nothing, sysctls: SILENT, ip: [address] };
  const { modules, ip = [] } = openerOf(service);
  return {
    ...nothing,
    modules,
    // Packets from the tunnel do not arrive on the interface that leads back to their source.
    sysctls: {
      ...SILENT,
      ...ONE_WAY,
      ...(familyOf(service.vip) === 4 ? { [`net.ipv4.conf.${device}.rp_filter`]: '0' } : {}),
    },
    ip: [...ip, `link set ${device} up`, address, ...checkers(service, node)],
  };
}
