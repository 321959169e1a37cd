import {
  getAddressFamily,
  getLinks,
  getNodeVrrpInstances,
  getRealServerFamily,
  getRealServerName,
  getVrrpMember,
  hasAddress,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { getDirectorSnatRules } from '../../core/model/snat.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import { modes, requiresDirectorAsGateway } from '../../core/modes/index.ts';
import { kernels, PASSTHROUGH_KERNEL } from '../../nodes/kernels/index.ts';
import type { DriverLabView, UnsupportedLabSetting, UnsupportedServiceFeature } from '../drivers/driver.ts';
import { getWorkerCount } from './conf.ts';
import { getDpvsPort, isManagedByKeepalived, isVirtio, kernelHasAddresses } from './scope.ts';
import { findConflictingSnatRules } from './services.ts';

/** Returns the features of a service that DPVS does not support. */
export function validateDpvsService(service: VirtualService): readonly UnsupportedServiceFeature[] {
  const { vip, realServers, entry, scheduler, mode, protocol, proxyProtocol } = service;
  const found: UnsupportedServiceFeature[] = [];
  const reject = (key: UnsupportedServiceFeature['key'], reason: string) => found.push({ key, reason });
  if (getRealServerFamily(service) !== getAddressFamily(vip)) {
    if (getAddressFamily(vip) === 4) reject('vip', 'DPVS translates from IPv6 to IPv4 (NAT64), not from IPv4 to IPv6');
    else if (modes[mode].forwardingPath.source !== 'lip')
      reject('mode', `DPVS translates from IPv6 to IPv4 in Full-NAT only, not in ${mode}`);
  }
  if (entry?.kind === 'ports') reject('port', 'DPVS has no services for all ports; specify a port or use driver ipvs');
  if (entry?.kind === 'mark') reject('mark', 'packets reach DPVS without a firewall mark; use driver ipvs');
  if (service.tunnel) reject('tunnel', 'DPVS only supports IP-in-IP encapsulation; remove this key or use driver ipvs');
  // tools/keepalived/keepalived/check of DPVS 1.10.2
  const probe = service.health?.probe;
  if (probe?.kind === 'ping')
    reject('health', "DPVS's keepalived does not support PING_CHECK; use another health check");
  if ((probe?.kind === 'http' || probe?.kind === 'ssl') && probe.pages.some((p) => p.regex))
    reject('health', "DPVS's keepalived is built without regex; use a digest");
  if (service.suspends === 'checks')
    reject('suspend', 'keepalived cannot see addresses assigned in DPVS; remove this key');
  if (service.fallsBack && scheduler !== 'mh') reject('fallback', 'in DPVS, only mh has a fallback; remove this key');
  if (service.hashesPort && scheduler !== 'mh') reject('scheduler', 'in DPVS, only mh can hash the client port');
  const needsTcp = `DPVS supports this only for TCP, and the service uses ${protocol}`;
  if (service.passiveHealth && protocol !== 'tcp') reject('passive_health', needsTcp);
  if (proxyProtocol === 'v1' && protocol !== 'tcp') reject('proxy_protocol', `${needsTcp}; use v2`);
  if (proxyProtocol && !modes[mode].needsLips)
    reject('proxy_protocol', `DPVS sends the header only in fnat mode, not in ${mode}`);
  const reason = 'DPVS accepts a lower limit but never applies it; specify only the upper limit';
  for (const realServer of realServers.filter((r) => r.limit?.lower !== undefined))
    found.push({ key: 'limit', realServer: getRealServerName(realServer), reason });
  return found;
}

/** A director under validation. `reject` records a setting by its key path, and `rejectOwn` by that below the node. */
interface Validation {
  readonly lab: DriverLabView;
  readonly node: LabNode;
  readonly reject: (path: readonly string[], reason: string) => void;
  readonly rejectOwn: Validation['reject'];
}

/** Rejects the settings that conflict with running DPVS on the host kernel's packet sockets. */
function validateAfPacket({ lab, node, reject, rejectOwn }: Validation): void {
  if (kernelHasAddresses(lab, node)) {
    const validateServedAddress = (address: string, path: readonly string[]) => {
      const reason = `with packet sockets beside keepalived or OSPF, the kernel of "${node.name}" has ${address} too and would reset DPVS's connections; use a VRRP address, or ports: virtio`;
      if (hasAddress(node, address)) reject(path, reason);
    };
    for (const { name, vip } of lab.services) validateServedAddress(vip, ['services', name, 'vip']);
    for (const { name, to } of getDirectorSnatRules(lab.snat, node.name))
      validateServedAddress(to, ['snat', name, 'to']);
    for (const { name, kind } of node.devices.filter((d) => d.kind === 'bond' || d.kind === 'vlan'))
      rejectOwn(['devices', name], `keepalived and OSPF can use a ${kind} of DPVS only through KNI; set ports: virtio`);
  }
  const noGuest = 'DPVS uses packet sockets on the host kernel; remove the kernel setting or use ports: virtio';
  if (node.kernel !== 'auto' && kernels[node.kernel].isGuest) rejectOwn(['kernel'], noGuest);
  if (node.needs.length > 0)
    rejectOwn(['needs'], 'DPVS runs on the host kernel, but this requirement would select a different one; remove it');
}

/** The reason VRRP cannot track an interface that DPVS owns. */
const NO_LINK_DETECTION =
  "with ports: virtio, the director's kernel cannot detect a link failure; use ports: af_packet";

/** Rejects the settings that conflict with DPVS owning the NICs of a virtual machine. */
function validateVirtio({ lab, node, reject, rejectOwn }: Validation): void {
  const noPassthrough = `kernel ${node.kernel} cannot pass NICs to DPVS; remove this key, because ports: virtio uses ${PASSTHROUGH_KERNEL}`;
  if (node.kernel !== 'auto' && !kernels[node.kernel].supportsPassthrough) rejectOwn(['kernel'], noPassthrough);
  if (node.carrier) rejectOwn(['carrier'], NO_LINK_DETECTION);
  for (const { name, sync, track } of getNodeVrrpInstances(lab, node)) {
    if (sync) reject(['vrrp', name, 'sync'], NO_LINK_DETECTION);
    if (track.some((t) => 'segment' in t)) reject(['vrrp', name, 'track'], NO_LINK_DETECTION);
  }
}

function validateMachine({ node, rejectOwn }: Validation): void {
  if (node.carrier) rejectOwn(['carrier'], 'a KNI device keeps its carrier when its link is cut; remove this key');
  if (node.kni) rejectOwn(['kni'], "a blank director's own addresses are on its KNI devices; remove this key");
}

function validateServiceOnDirector({ lab, node, reject }: Validation, service: VirtualService): void {
  const { name, mode, passiveHealth, realServers } = service;
  const noKeyword =
    "keepalived configures this service, and DPVS's keepalived has no keyword for passive health checks";
  if (passiveHealth && (node.keepalived || isManagedByKeepalived(lab, service)))
    reject(['services', name, 'passive_health'], noKeyword);
  const oneWorker = `DPVS supports only one worker in ${mode} mode, because replies may reach a different worker (DPVS tutorial)`;
  if (getWorkerCount(node) > 1 && requiresDirectorAsGateway(modes[mode].forwardingPath))
    reject(['services', name, 'mode'], oneWorker);
  const notLocal = 'DPVS does not deliver packets to programs on its own director; use another node as the real server';
  if (realServers.some((r) => r.node === node.name)) reject(['services', name, 'reals', node.name], notLocal);
}

function validateVrrp({ lab, node, reject }: Validation, vrrp: VrrpInstance): void {
  const at = (key: string) => ['vrrp', vrrp.name, key];
  // If DPVS forwards nothing, only a program on the director can be meant to serve the addresses.
  const proxy = node.programs?.find(({ ready }) => ready.some((condition) => /^(tcp|udp):/.test(condition)));
  if (proxy && !node.keepalived && lab.services.length + lab.snat.length === 0) {
    const reason = `DPVS holds these addresses, so ${proxy.name} on "${node.name}" would receive no requests; use driver ipvs`;
    reject(at('addresses'), reason);
  }
  if (vrrp.vmac) reject(at('vmac'), 'DPVS holds the VIPs and sends from the MAC addresses of its ports; remove vmac');
  if (getVrrpMember(vrrp, node.name).ipvlan)
    reject(at('ipvlan'), 'the VIPs are assigned in DPVS, not on a kernel device; remove ipvlan');
  if (vrrp.syncDaemon) reject(at('syncdaemon'), 'DPVS has no sync daemon: it does not synchronise connections');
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
  const found: UnsupportedLabSetting[] = [];
  const reject: Validation['reject'] = (path, reason) => found.push({ path, reason });
  const rejectOwn: Validation['reject'] = (path, reason) => reject(['nodes', node.name, ...path], reason);
  const validation = { lab, node, reject, rejectOwn };
  const ports = getLinks(node).map((link) => getDpvsPort(node, link.name));
  const duplicatePort = ports.find((port, i) => ports.indexOf(port) < i);
  if (duplicatePort) rejectOwn(['port_names'], `two links would be the DPVS port ${duplicatePort}; name each port`);
  for (const name of Object.keys(node.sysctls))
    if (/^net.ipv4.vs./.test(name)) rejectOwn(['sysctls', name], 'DPVS has none of the sysctls of kernel LVS');
  if (node.isBlank) validateMachine(validation);
  else if (isVirtio(node)) validateVirtio(validation);
  else validateAfPacket(validation);
  const lipCount = node.lips.length;
  if (lipCount > MAX_LIPS)
    rejectOwn(['lips'], `a DPVS director has memory for at most ${MAX_LIPS} LIPs, but ${lipCount} are configured`);
  const noJumbo = `DPVS's 2 KB packet buffers cannot hold a jumbo frame from a virtual NIC; use an MTU of at most ${MAX_MTU}`;
  if (node.interfaces.some(({ mtu = 0 }) => mtu > MAX_MTU)) rejectOwn(['driver'], noJumbo);
  const noKni =
    'with keepalived or OSPF, the kernel already has the interface addresses, so KNI addresses cannot be added';
  if (node.kni && kernelHasAddresses(lab, node)) rejectOwn(['kni'], noKni);
  for (const { name, kind } of node.devices) {
    if (kind === 'bridge') rejectOwn(['devices', name], 'DPVS does not support bridges');
    if ((kind === 'gre' || kind === 'ipip') && kernelHasAddresses(lab, node))
      rejectOwn(['devices', name], 'a tunnel of DPVS has no KNI device, which keepalived and OSPF need');
  }
  for (const service of lab.services) validateServiceOnDirector(validation, service);
  for (const vrrp of getNodeVrrpInstances(lab, node)) validateVrrp(validation, vrrp);
  return [...found, ...findConflictingSnatRules(lab.snat, node)];
}
