import {
  getAddressFamily,
  getLinks,
  getLocalServices,
  getNodeVrrpInstances,
  getRealServerName,
  hasAddress,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getDirectorSnatRules } from '../../../core/model/snat.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { modes } from '../../../core/modes/index.ts';
import { kernels, PASSTHROUGH_KERNEL } from '../../kernels/index.ts';
import type { DriverLabView, UnsupportedLabSetting, UnsupportedServiceFeature } from '../driver.ts';
import { getWorkerCount } from './conf.ts';
import { getDpvsPort, isManagedByKeepalived, isVirtio, kernelHasAddresses } from './scope.ts';
import { findConflictingSnatRules } from './snat.ts';

/** Reports combinations of address families that DPVS cannot translate. */
function checkAddressFamilies({ mode, vip, realServers }: VirtualService): readonly UnsupportedServiceFeature[] {
  const [vipFamily, serverFamily] = [getAddressFamily(vip), ...realServers.map((r) => getAddressFamily(r.address))];
  if (serverFamily === undefined || vipFamily === serverFamily) return [];
  if (vipFamily === 4)
    return [{ key: 'vip', reason: 'DPVS translates from IPv6 to IPv4 (NAT64), not from IPv4 to IPv6' }];
  return modes[mode].forwardingPath.source === 'lip'
    ? []
    : [{ key: 'mode', reason: `DPVS translates from IPv6 to IPv4 in Full-NAT only, not in ${mode}` }];
}

/** Returns the features of a service that DPVS does not support. */
export function validateDpvsService(service: VirtualService): readonly UnsupportedServiceFeature[] {
  const { entry, tunnel, health, suspends, fallsBack, hashesPort, mode, protocol, proxyProtocol } = service;
  const needsTcp = `DPVS supports this only for TCP, and the service uses ${protocol}`;
  const conflicts: readonly (readonly [unknown, UnsupportedServiceFeature['key'], string])[] = [
    [entry?.kind === 'ports', 'port', 'DPVS has no services for all ports; specify a port or use driver ipvs'],
    [entry?.kind === 'mark', 'mark', 'packets reach DPVS without a firewall mark; use driver ipvs'],
    [tunnel, 'tunnel', 'DPVS only supports IP-in-IP encapsulation; remove this key or use driver ipvs'],
    // tools/keepalived/keepalived/check of DPVS 1.10.2
    [
      health?.probe.kind === 'ping',
      'health',
      "DPVS's keepalived does not support PING_CHECK; use another health check",
    ],
    [
      (health?.probe.kind === 'http' || health?.probe.kind === 'ssl') && health.probe.pages.some((p) => p.regex),
      'health',
      "DPVS's keepalived is built without regex; use a digest",
    ],
    [suspends === 'checks', 'suspend', 'keepalived cannot see addresses assigned in DPVS; remove this key'],
    [fallsBack && service.scheduler !== 'mh', 'fallback', 'in DPVS, only mh has a fallback; remove this key'],
    [hashesPort && service.scheduler !== 'mh', 'scheduler', 'in DPVS, only mh can hash the client port'],
    [service.passiveHealth && protocol !== 'tcp', 'passive_health', needsTcp],
    [proxyProtocol === 'v1' && protocol !== 'tcp', 'proxy_protocol', `${needsTcp}; use v2`],
    [
      proxyProtocol && !modes[mode].needsLips,
      'proxy_protocol',
      `DPVS sends the header only in fnat mode, not in ${mode}`,
    ],
  ];
  return [
    ...checkAddressFamilies(service),
    ...conflicts.flatMap(([applies, key, reason]) => (applies ? { key, reason } : [])),
    ...service.realServers
      .filter((r) => r.limit?.lower !== undefined)
      .map((r) => ({
        key: 'limit' as const,
        realServer: getRealServerName(r),
        reason: 'DPVS accepts a lower limit but never applies it; specify only the upper limit',
      })),
  ];
}

/** Reports settings that conflict with running DPVS on the host kernel's packet sockets. */
function checkAfPacketDirector(lab: DriverLabView, node: LabNode): readonly UnsupportedLabSetting[] {
  const { name, kernel, needs } = node;
  const unsupported = (key: string, reason: string) => ({ path: ['nodes', name, key], reason });
  const servedAddresses = [
    ...lab.services.map((s) => ({ address: s.vip, path: ['services', s.name, 'vip'] })),
    ...getDirectorSnatRules(lab.snat, name).map((rule) => ({ address: rule.to, path: ['snat', rule.name, 'to'] })),
  ];
  const sharingConflicts = [
    ...servedAddresses
      .filter(({ address }) => hasAddress(node, address))
      .map(({ address, path }) => ({
        path,
        reason: `with packet sockets beside keepalived or OSPF, the kernel of "${name}" has ${address} too and would reset DPVS's connections; use a VRRP address, or ports: virtio`,
      })),
    ...node.devices
      .filter(({ kind }) => kind === 'bond' || kind === 'vlan')
      .map((device) => ({
        path: ['nodes', name, 'devices', device.name],
        reason: `keepalived and OSPF can use a ${device.kind} of DPVS only through KNI; set ports: virtio`,
      })),
  ];
  return [
    ...(kernelHasAddresses(lab, node) ? sharingConflicts : []),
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
    ...instances.flatMap((v) => [
      ...(v.sync === undefined ? [] : [{ path: ['vrrp', v.name, 'sync'], reason: NO_LINK_DETECTION }]),
      ...(v.track.some((t) => 'segment' in t) ? [{ path: ['vrrp', v.name, 'track'], reason: NO_LINK_DETECTION }] : []),
    ]),
  ];
}

/** Reports VRRP addresses that only a program on the director can be meant to serve, since DPVS forwards nothing. */
function findProxyVips(lab: DriverLabView, node: LabNode): readonly UnsupportedLabSetting[] {
  const proxy = node.programs?.find(({ ready }) => ready.some((condition) => /^(tcp|udp):/.test(condition)));
  if (!proxy || node.keepalived || lab.services.length + lab.snat.length > 0) return [];
  return getNodeVrrpInstances(lab, node).map(({ name }) => ({
    path: ['vrrp', name, 'addresses'],
    reason: `DPVS holds these addresses, so ${proxy.name} on "${node.name}" would receive no requests; use driver ipvs`,
  }));
}

/** The reason VRRP cannot track an interface that DPVS owns. */
const NO_LINK_DETECTION =
  "with ports: virtio, the director's kernel cannot detect a link failure; use ports: af_packet";

/**
 * DPVS has memory for the port pools of about 60 LIPs, or 43 with virtio. Beyond that, ipvsadm reports no error but the
 * workers ignore the LIP.
 */
const MAX_LIPS = 40;
/** A packet socket needs room for its own header in each 2 KB frame. */
const MAX_MTU = 1900;

/** Returns the lab settings that DPVS does not support on this director. */
export function validateDpvsDirector(lab: DriverLabView, node: LabNode): readonly UnsupportedLabSetting[] {
  const unsupported = (key: string, reason: string) => ({ path: ['nodes', node.name, key], reason });
  const kernelOwnsAddresses = kernelHasAddresses(lab, node);
  const isMember = (v: VrrpInstance) => v.members.some((m) => m.node === node.name);
  const ports = getLinks(node).map((link) => getDpvsPort(node, link));
  const duplicatePort = ports.find((port, i) => ports.indexOf(port) < i);
  return [
    ...(duplicatePort
      ? [unsupported('port_names', `two links would be the DPVS port ${duplicatePort}; name each port`)]
      : []),
    ...Object.keys(node.sysctls)
      .filter((name) => /^net.ipv4.vs./.test(name))
      .map((name) => ({
        path: ['nodes', node.name, 'sysctls', name],
        reason: 'DPVS has none of the sysctls of kernel LVS',
      })),
    ...(isVirtio(node) ? checkVirtioDirector(lab, node) : checkAfPacketDirector(lab, node)),
    ...(node.lips.length > MAX_LIPS
      ? [
          unsupported(
            'lips',
            `a DPVS director has memory for at most ${MAX_LIPS} LIPs, but ${node.lips.length} are configured`,
          ),
        ]
      : []),
    ...(node.interfaces.some(({ mtu = 0 }) => mtu > MAX_MTU)
      ? [
          unsupported(
            'driver',
            `DPVS's 2 KB packet buffers cannot hold a jumbo frame from a virtual NIC; use an MTU of at most ${MAX_MTU}`,
          ),
        ]
      : []),
    ...(node.kni && kernelOwnsAddresses
      ? [
          unsupported(
            'kni',
            'with keepalived or OSPF, the kernel already has the interface addresses, so KNI addresses cannot be added',
          ),
        ]
      : []),
    ...node.devices.flatMap(({ name, kind }) => {
      const path = ['nodes', node.name, 'devices', name];
      if (kind === 'bridge') return { path, reason: 'DPVS does not support bridges' };
      const isTunnel = kind === 'gre' || kind === 'ipip';
      return isTunnel && kernelOwnsAddresses
        ? { path, reason: 'a tunnel of DPVS has no KNI device, which keepalived and OSPF need' }
        : [];
    }),
    ...lab.services
      .filter((s) => s.passiveHealth && (node.keepalived || isManagedByKeepalived(lab, s)))
      .map(({ name }) => ({
        path: ['services', name, 'passive_health'],
        reason: "keepalived configures this service, and DPVS's keepalived has no keyword for passive health checks",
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
    ...findProxyVips(lab, node),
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
    ...findConflictingSnatRules(lab.snat, node),
    ...lab.vrrp
      .filter((v) => isMember(v) && v.syncDaemon)
      .map(({ name }) => ({
        path: ['vrrp', name, 'syncdaemon'],
        reason: 'DPVS has no sync daemon: it does not synchronise connections',
      })),
  ];
}
