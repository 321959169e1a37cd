import {
  getAddressFamily,
  getLinks,
  getNodeVrrpInstances,
  getRealServerName,
  getVrrpMember,
  hasAddress,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getDirectorSnatRules } from '../../../core/model/snat.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { modes, requiresDirectorAsGateway } from '../../../core/modes/index.ts';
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

/** A setting, by its key path in the lab file, that DPVS does not support if the first element is truthy. */
type Conflict = readonly [applies: unknown, path: readonly string[], reason: string];

/** Lists the settings that conflict with running DPVS on the host kernel's packet sockets. */
function listAfPacketConflicts(lab: DriverLabView, node: LabNode): readonly Conflict[] {
  const { name, kernel, needs } = node;
  const sharesAddresses = kernelHasAddresses(lab, node);
  const checkServedAddress = (address: string, path: readonly string[]): Conflict => [
    sharesAddresses && hasAddress(node, address),
    path,
    `with packet sockets beside keepalived or OSPF, the kernel of "${name}" has ${address} too and would reset DPVS's connections; use a VRRP address, or ports: virtio`,
  ];
  return [
    ...lab.services.map((s) => checkServedAddress(s.vip, ['services', s.name, 'vip'])),
    ...getDirectorSnatRules(lab.snat, name).map((rule) => checkServedAddress(rule.to, ['snat', rule.name, 'to'])),
    ...node.devices.map(
      (device): Conflict => [
        sharesAddresses && ['bond', 'vlan'].includes(device.kind),
        ['nodes', name, 'devices', device.name],
        `keepalived and OSPF can use a ${device.kind} of DPVS only through KNI; set ports: virtio`,
      ],
    ),
    [
      kernel !== 'auto' && kernels[kernel].isGuest,
      ['nodes', name, 'kernel'],
      'DPVS uses packet sockets on the host kernel; remove the kernel setting or use ports: virtio',
    ],
    [
      needs[0],
      ['nodes', name, 'needs'],
      'DPVS runs on the host kernel, but this requirement would select a different one; remove it',
    ],
  ];
}

/** The reason VRRP cannot track an interface that DPVS owns. */
const NO_LINK_DETECTION =
  "with ports: virtio, the director's kernel cannot detect a link failure; use ports: af_packet";

/** Lists the settings that conflict with DPVS owning the NICs of a virtual machine. */
function listVirtioConflicts(lab: DriverLabView, node: LabNode): readonly Conflict[] {
  return [
    [
      node.kernel !== 'auto' && !kernels[node.kernel].supportsPassthrough,
      ['nodes', node.name, 'kernel'],
      `kernel ${node.kernel} cannot pass NICs to DPVS; remove this key, because ports: virtio uses ${PASSTHROUGH_KERNEL}`,
    ],
    ...getNodeVrrpInstances(lab, node).flatMap((v): Conflict[] => [
      [v.sync, ['vrrp', v.name, 'sync'], NO_LINK_DETECTION],
      [v.track.some((t) => 'segment' in t), ['vrrp', v.name, 'track'], NO_LINK_DETECTION],
    ]),
  ];
}

function listServiceConflicts(lab: DriverLabView, node: LabNode, service: VirtualService): readonly Conflict[] {
  const { name, mode, passiveHealth, realServers } = service;
  return [
    [
      passiveHealth && (node.keepalived || isManagedByKeepalived(lab, service)),
      ['services', name, 'passive_health'],
      "keepalived configures this service, and DPVS's keepalived has no keyword for passive health checks",
    ],
    [
      getWorkerCount(node) > 1 && requiresDirectorAsGateway(modes[mode].forwardingPath),
      ['services', name, 'mode'],
      `DPVS supports only one worker in ${mode} mode, because replies may reach a different worker (DPVS tutorial)`,
    ],
    [
      realServers.some((r) => r.node === node.name),
      ['services', name, 'reals', node.name],
      'DPVS does not deliver packets to programs on its own director; use another node as the real server',
    ],
  ];
}

function listVrrpConflicts(lab: DriverLabView, node: LabNode, vrrp: VrrpInstance): readonly Conflict[] {
  const at = (key: string) => ['vrrp', vrrp.name, key];
  // If DPVS forwards nothing, only a program on the director can be meant to serve the addresses.
  const proxy = node.programs?.find(({ ready }) => ready.some((condition) => /^(tcp|udp):/.test(condition)));
  return [
    [
      proxy && !node.keepalived && lab.services.length + lab.snat.length === 0,
      at('addresses'),
      `DPVS holds these addresses, so ${proxy?.name} on "${node.name}" would receive no requests; use driver ipvs`,
    ],
    [vrrp.vmac, at('vmac'), 'DPVS holds the VIPs and sends from the MAC addresses of its ports; remove vmac'],
    [
      getVrrpMember(vrrp, node.name).ipvlan,
      at('ipvlan'),
      'the VIPs are assigned in DPVS, not on a kernel device; remove ipvlan',
    ],
    [vrrp.syncDaemon, at('syncdaemon'), 'DPVS has no sync daemon: it does not synchronise connections'],
  ];
}

/**
 * DPVS has memory for the port pools of about 60 LIPs, or 43 with virtio. Beyond that, ipvsadm reports no error but the
 * workers ignore the LIP.
 */
const MAX_LIPS = 40;
/** A packet socket needs room for its own header in each 2 KB frame. */
const MAX_MTU = 1900;

/** Returns the lab settings that DPVS does not support on this director. */
export function validateDpvsDirector(lab: DriverLabView, node: LabNode): readonly UnsupportedLabSetting[] {
  const at = (...keys: readonly string[]) => ['nodes', node.name, ...keys];
  const kernelOwnsAddresses = kernelHasAddresses(lab, node);
  const ports = getLinks(node).map((link) => getDpvsPort(node, link.name));
  const duplicatePort = ports.find((port, i) => ports.indexOf(port) < i);
  const lipCount = node.lips.length;
  const conflicts: readonly Conflict[] = [
    [duplicatePort, at('port_names'), `two links would be the DPVS port ${duplicatePort}; name each port`],
    ...Object.keys(node.sysctls).map(
      (name): Conflict => [
        /^net.ipv4.vs./.test(name),
        at('sysctls', name),
        'DPVS has none of the sysctls of kernel LVS',
      ],
    ),
    ...(isVirtio(node) ? listVirtioConflicts(lab, node) : listAfPacketConflicts(lab, node)),
    [
      lipCount > MAX_LIPS,
      at('lips'),
      `a DPVS director has memory for at most ${MAX_LIPS} LIPs, but ${lipCount} are configured`,
    ],
    [
      node.interfaces.some(({ mtu = 0 }) => mtu > MAX_MTU),
      at('driver'),
      `DPVS's 2 KB packet buffers cannot hold a jumbo frame from a virtual NIC; use an MTU of at most ${MAX_MTU}`,
    ],
    [
      node.kni && kernelOwnsAddresses,
      at('kni'),
      'with keepalived or OSPF, the kernel already has the interface addresses, so KNI addresses cannot be added',
    ],
    ...node.devices.flatMap(({ name, kind }): Conflict[] => [
      [kind === 'bridge', at('devices', name), 'DPVS does not support bridges'],
      [
        ['gre', 'ipip'].includes(kind) && kernelOwnsAddresses,
        at('devices', name),
        'a tunnel of DPVS has no KNI device, which keepalived and OSPF need',
      ],
    ]),
    ...lab.services.flatMap((service) => listServiceConflicts(lab, node, service)),
    ...getNodeVrrpInstances(lab, node).flatMap((vrrp) => listVrrpConflicts(lab, node, vrrp)),
  ];
  return [
    ...conflicts.flatMap(([applies, path, reason]) => (applies ? { path, reason } : [])),
    ...findConflictingSnatRules(lab.snat, node),
  ];
}
