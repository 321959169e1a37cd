import type { Lab } from '../../../core/model/lab.ts';
import { getAddressFamily, getNodeVrrpInstances, getVrrpMember } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VrrpInstance } from '../../../core/model/vrrp.ts';
import { findDoubleBalancedInstances } from '../../base/realserver.ts';
import { formatKeepalivedAddress } from '../../keepalived/conf.ts';
import type { KeepalivedDialect } from '../../keepalived/dialect.ts';
import { getHashFlags } from '../methods.ts';
import { getTableEntryKey } from '../table-entry.ts';
import { buildBackupOnlyScript } from './local-node.ts';
import { getIpvsMethod } from './method.ts';

function buildTimeoutLine({ timeouts }: Lab): string[] {
  if (!timeouts) return [];
  const { tcpMs, finMs, udpMs } = timeouts;
  return [
    `lvs_timeouts tcp ${Math.ceil(tcpMs / 1000)} tcpfin ${Math.ceil(finMs / 1000)} udp ${Math.ceil(udpMs / 1000)}`,
  ];
}

/**
 * Builds the line that starts the connection sync daemons.
 * keepalived has one sending and one receiving daemon per director. Both run permanently, because a director can be
 * master of one instance and backup of another. Tying them to an instance is also unsafe: keepalived hangs when it
 * stops a daemon that has not run yet, because kthread_stop returns EINTR and netlink then sends no reply.
 * All directors must use the same sync ID to accept each other's messages.
 */
function buildSyncDaemonLine(lab: Lab, node: LabNode): string[] {
  // IPVS only honours backup_only while a backup sync daemon is running.
  const shared = lab.nodes.filter((n) => n.kind === 'director').flatMap((n) => findDoubleBalancedInstances(lab, n));
  const needsSync = (v: VrrpInstance) => v.syncDaemon || shared.includes(v);
  const firstInstance = lab.vrrp.find(needsSync);
  const localInstance = getNodeVrrpInstances(lab, node).find(needsSync);
  if (!firstInstance || !localInstance) return [];
  return [`lvs_sync_daemon ${getVrrpMember(localInstance, node.name).device} id ${firstInstance.id}`];
}

/** The syntax of keepalived.conf in Debian's keepalived for kernel IPVS (keepalived.conf(5)). */
export const IPVS_DIALECT: KeepalivedDialect = {
  globals: (lab, node) => [...buildSyncDaemonLine(lab, node), ...buildTimeoutLine(lab)],
  blocks: () => [],
  trackedScripts: () => [],
  interface: (_, device) => [`interface ${device}`],
  // An IPv6 VIP is deprecated, so that the director does not use it as a source address.
  address: (address, device) =>
    `${formatKeepalivedAddress(address)}${device === undefined ? '' : ` dev ${device}`}${getAddressFamily(address.address) === 6 ? ' preferred_lft 0' : ''}`,
  notify: (lab, node, instance) =>
    findDoubleBalancedInstances(lab, node).includes(instance) ? buildBackupOnlyScript(lab, node) : undefined,
  server: (_, service) => {
    const { protocol, address, port } = getTableEntryKey(service);
    return { before: [], head: protocol === 'fwm' ? `fwmark ${address}` : `${address} ${port}` };
  },
  balancing: (_lab, _node, service) => [
    // keepalived assumes IPv4 for a mark by default.
    ...(service.entry?.kind === 'mark' && getAddressFamily(service.vip) === 6 ? ['ip_family inet6'] : []),
    `lb_algo ${service.scheduler}`,
    ...getHashFlags(service),
    ...(service.ops ? ['ops'] : []),
    `lb_kind ${getIpvsMethod(service).keepalived}`,
  ],
  // keepalived accepts lb_kind only at the service level.
  forwarding: (service) => [`lvs_method ${getIpvsMethod(service).keepalived}`],
};
