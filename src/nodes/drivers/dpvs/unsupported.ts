import { getAddressFamily, getLocalServices, getNodeAddresses, getRealServerName } from '../../../core/model/lookup.ts';
import { hasCustomMtu } from '../../../core/model/mtu.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { Service } from '../../../core/model/service.ts';
import { getDirectorSnatRules } from '../../../core/model/snat.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { modes } from '../../../core/modes/index.ts';
import { kernels, PASSTHROUGH_KERNEL } from '../../kernels/index.ts';
import type { DriverLabView, UnsupportedLabSetting, UnsupportedServiceFeature } from '../driver.ts';
import { kernelHasAddresses } from './commands.ts';
import { getWorkerCount } from './conf.ts';
import { isVirtio } from './ports.ts';
import { findConflictingSnatRules } from './snat.ts';

/** Reports combinations of address families that DPVS cannot translate. */
function checkAddressFamilies({ mode, vip, realServers }: Service): readonly UnsupportedServiceFeature[] {
  const [vipFamily, serverFamily] = [getAddressFamily(vip), ...realServers.map((r) => getAddressFamily(r.address))];
  if (serverFamily === undefined || vipFamily === serverFamily) return [];
  if (vipFamily === 4)
    return [{ key: 'vip', reason: 'DPVS translates from IPv6 to IPv4 (NAT64), not from IPv4 to IPv6' }];
  return modes[mode].forwardingPath.source === 'lip'
    ? []
    : [{ key: 'mode', reason: `DPVS translates from IPv6 to IPv4 in Full-NAT only, not in ${mode}` }];
}

/** Reports service features that only kernel LVS supports. */
function checkIpvsOnlyFeatures({
  entry,
  ops,
  realServers,
  mode,
  tunnel,
}: Service): readonly UnsupportedServiceFeature[] {
  return [
    ...(entry?.kind === 'ports'
      ? [{ key: 'port' as const, reason: 'the dpvs driver does not support port 0; specify a port or use driver ipvs' }]
      : []),
    ...(entry?.kind === 'mark'
      ? [{ key: 'mark' as const, reason: 'packets reach DPVS without a firewall mark; use driver ipvs' }]
      : []),
    ...(tunnel
      ? [
          {
            key: 'tunnel' as const,
            reason: 'DPVS only supports IP-in-IP encapsulation; remove this key or use driver ipvs',
          },
        ]
      : []),
    ...(ops ? [{ key: 'ops' as const, reason: 'the dpvs driver does not support one-packet scheduling' }] : []),
    ...realServers
      .filter((r) => r.mode !== undefined)
      .map((r) => ({
        key: 'mode' as const,
        realServer: getRealServerName(r),
        reason: `the dpvs driver supports one mode per service, and this service uses ${mode}; remove this key or use driver ipvs`,
      })),
  ];
}

/** Returns the features of a service that DPVS does not support. */
export function validateDpvsService(service: Service): readonly UnsupportedServiceFeature[] {
  return [
    ...checkAddressFamilies(service),
    ...checkIpvsOnlyFeatures(service),
    // tools/keepalived/keepalived/check of DPVS 1.10.2
    ...(service.health?.probe.kind === 'ping'
      ? [{ key: 'health' as const, reason: "DPVS's keepalived does not support PING_CHECK; use another health check" }]
      : []),
    ...service.realServers
      .filter((r) => r.limit !== undefined)
      .map((r) => ({
        key: 'limit' as const,
        realServer: getRealServerName(r),
        reason: 'the dpvs driver does not support connection limits; remove this key or use driver ipvs',
      })),
    ...(service.suspends === 'checks'
      ? [{ key: 'suspend' as const, reason: 'keepalived cannot see addresses assigned in DPVS; remove this key' }]
      : []),
    ...(service.fallsBack
      ? [{ key: 'fallback' as const, reason: 'the dpvs driver does not support scheduler fallback; remove this key' }]
      : []),
    ...(service.hashesPort
      ? [{ key: 'scheduler' as const, reason: 'the dpvs driver does not support hashing the client port' }]
      : []),
  ];
}

/** Reports settings that conflict with running DPVS on the host kernel's packet sockets. */
function checkAfPacketDirector({ name, kernel, needs }: LabNode): readonly UnsupportedLabSetting[] {
  const unsupported = (key: string, reason: string) => ({ path: ['nodes', name, key], reason });
  return [
    ...(kernel !== 'auto' && kernels[kernel].isGuest
      ? [
          unsupported(
            'kernel',
            'DPVS uses packet sockets on the host kernel; remove the kernel setting or use ports: virtio',
          ),
        ]
      : []),
    ...(needs.length > 0
      ? [
          unsupported(
            'needs',
            'DPVS runs on the host kernel, but this requirement would select a different one; remove it',
          ),
        ]
      : []),
  ];
}

/** Reports settings that conflict with DPVS owning the NICs of a virtual machine. */
function checkVirtioDirector(lab: DriverLabView, node: LabNode): readonly UnsupportedLabSetting[] {
  const unsupported = (key: string, reason: string) => ({ path: ['nodes', node.name, key], reason });
  const instances = lab.vrrp.filter((v) => v.members.some((m) => m.node === node.name));
  return [
    ...(node.kernel !== 'auto' && !kernels[node.kernel].supportsPassthrough
      ? [
          unsupported(
            'kernel',
            `kernel ${node.kernel} cannot pass NICs to DPVS; remove this key, because ports: virtio uses ${PASSTHROUGH_KERNEL}`,
          ),
        ]
      : []),
    ...(kernelHasAddresses(lab, node) && getNodeAddresses(node).some((a) => getAddressFamily(a) === 6)
      ? [
          unsupported(
            'ports',
            'with keepalived or OSPF, ports: virtio requires IPv4 addresses, because DPVS only passes those to the kernel',
          ),
        ]
      : []),
    ...instances.flatMap((v) => [
      ...(v.sync === undefined ? [] : [{ path: ['vrrp', v.name, 'sync'], reason: NO_LINK_DETECTION }]),
      ...(v.track.some((t) => 'segment' in t) ? [{ path: ['vrrp', v.name, 'track'], reason: NO_LINK_DETECTION }] : []),
    ]),
  ];
}

/** The reason VRRP cannot track an interface that DPVS owns. */
const NO_LINK_DETECTION =
  "with ports: virtio, the director's kernel cannot detect a link failure; use ports: af_packet";

/**
 * DPVS has memory for the port pools of about 60 LIPs, or 43 with virtio. Beyond that, ipvsadm reports no error but the
 * workers ignore the LIP.
 */
const MAX_LIPS = 40;

/** Returns the lab settings that DPVS does not support on this director. */
export function validateDpvsDirector(lab: DriverLabView, node: LabNode): readonly UnsupportedLabSetting[] {
  const unsupported = (key: string, reason: string) => ({ path: ['nodes', node.name, key], reason });
  const kernelOwnsAddresses = kernelHasAddresses(lab, node);
  const isMember = (v: VrrpInstance) => v.members.some((m) => m.node === node.name);
  const usesVirtualDevice = (v: VrrpInstance) =>
    v.members.some((m) => m.node === node.name && !node.interfaces.some((iface) => iface.name === m.device));
  return [
    ...(node.manual || node.setup
      ? [
          unsupported(
            node.manual ? 'manual' : 'setup',
            "a director's script runs before DPVS starts, so it cannot configure DPVS",
          ),
        ]
      : []),
    ...(isVirtio(node) ? checkVirtioDirector(lab, node) : checkAfPacketDirector(node)),
    ...(node.lips.length > MAX_LIPS
      ? [
          unsupported(
            'lips',
            `a DPVS director has memory for at most ${MAX_LIPS} LIPs, but ${node.lips.length} are configured`,
          ),
        ]
      : []),
    ...(hasCustomMtu({ segments: [], nodes: [node] })
      ? [unsupported('driver', 'the dpvs driver does not support setting the MTU; its ports always use 1500 bytes')]
      : []),
    ...(node.kni && kernelOwnsAddresses
      ? [
          unsupported(
            'kni',
            'with keepalived or OSPF, the kernel already has the interface addresses, so KNI addresses cannot be added',
          ),
        ]
      : []),
    ...node.devices.flatMap((device) => {
      if (!kernelOwnsAddresses && device.kind !== 'bridge') return [];
      const reason = kernelOwnsAddresses
        ? 'with keepalived or OSPF, DPVS shares interfaces with the kernel, but it cannot share a bond, VLAN or tunnel'
        : 'DPVS does not support bridges';
      return [{ path: ['nodes', node.name, 'devices', device.name], reason }];
    }),
    ...lab.services
      .filter((s) => kernelOwnsAddresses && modes[s.mode].forwardingPath.source === 'client')
      .map(({ name, mode }) => ({
        path: ['services', name, 'mode'],
        reason: `with keepalived or OSPF, the director's addresses belong to the kernel, but ${mode} needs them in DPVS; use fnat`,
      })),
    ...lab.services
      .filter(
        (s) =>
          getWorkerCount(node) > 1 &&
          modes[s.mode].forwardingPath.replySender === 'director' &&
          modes[s.mode].forwardingPath.source === 'client',
      )
      .map(({ name, mode }) => ({
        path: ['services', name, 'mode'],
        reason: `DPVS supports only one worker in ${mode} mode, because replies may reach a different worker (DPVS tutorial)`,
      })),
    ...getLocalServices(lab, node).map(({ name }) => ({
      path: ['services', name, 'reals', node.name],
      reason: 'DPVS does not deliver packets to programs on its own director; use another node as the real server',
    })),
    ...lab.vrrp
      .filter((v) => v.vmac !== undefined && isMember(v))
      .map((v) => ({
        path: ['vrrp', v.name, 'vmac'],
        reason: 'DPVS holds the VIPs and sends from the MAC addresses of its ports; remove vmac',
      })),
    ...lab.vrrp
      .filter((v) => v.members.some((m) => m.node === node.name && m.ipvlan !== undefined))
      .map((v) => ({
        path: ['vrrp', v.name, 'ipvlan'],
        reason: 'the VIPs are assigned in DPVS, not on a kernel device; remove ipvlan',
      })),
    ...getDirectorSnatRules(kernelOwnsAddresses ? lab.snat : [], node.name).map(({ name }) => ({
      path: ['snat', name],
      reason: "with keepalived or OSPF, the director's addresses belong to the kernel, but SNAT needs them in DPVS",
    })),
    ...findConflictingSnatRules(lab.snat, node),
    ...lab.vrrp
      .filter((v) => isMember(v) && v.syncDaemon)
      .map(({ name }) => ({
        path: ['vrrp', name, 'syncdaemon'],
        reason: 'DPVS has no sync daemon: it does not synchronise connections',
      })),
    ...lab.vrrp
      .filter((v) => isMember(v) && usesVirtualDevice(v))
      .map(({ name }) => ({
        path: ['vrrp', name, 'on'],
        reason: 'with DPVS, VRRP must run on a physical interface, because bonds and VLANs exist only inside DPVS',
      })),
  ];
}
