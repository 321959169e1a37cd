import type { Lab } from '../../model/lab.ts';
import { familyOf, instancesOf, memberOf } from '../../model/lookup.ts';
import type { LabNode } from '../../model/node.ts';
import type { VrrpInstance } from '../../model/vrrp.ts';
import { instancesBalancedTwice } from '../../nodes/realserver.ts';
import { entryName } from '../entry.ts';
import { addressText } from '../keepalived-conf.ts';
import type { KeepalivedDialect } from '../keepalived-dialect.ts';
import { balanceScript } from './local-node.ts';
import { hashFlags, methodOf } from './method.ts';

function timeoutLine({ timeouts }: Lab): string[] {
  if (!timeouts) return [];
  const { tcp, fin, udp } = timeouts;
  return [`lvs_timeouts tcp ${Math.ceil(tcp / 1000)} tcpfin ${Math.ceil(fin / 1000)} udp ${Math.ceil(udp / 1000)}`];
}

/**
 * Builds the line that starts the connection sync daemons.
 * keepalived has one sending and one receiving daemon per director. Both run permanently, because a director can be
 * master of one instance and backup of another. Tying them to an instance is also unsafe: keepalived hangs when it
 * stops a daemon that has not run yet, because kthread_stop returns EINTR and netlink then sends no reply.
 * All directors must use the same sync ID to accept each other's messages.
 */
function syncDaemonLine(lab: Lab, node: LabNode): string[] {
  // IPVS only honours backup_only while a backup sync daemon is running.
  const shared = lab.nodes.filter((n) => n.kind === 'director').flatMap((n) => instancesBalancedTwice(lab, n));
  const synced = (v: VrrpInstance) => v.syncDaemon || shared.includes(v);
  const leader = lab.vrrp.find(synced);
  const own = instancesOf(lab, node).find(synced);
  if (!leader || !own) return [];
  return [`lvs_sync_daemon ${memberOf(own, node.name).device} id ${leader.id}`];
}

/** The syntax of keepalived.conf in Debian's keepalived for kernel IPVS (keepalived.conf(5)). */
export const DIALECT: KeepalivedDialect = {
  globals: (lab, node) => [...syncDaemonLine(lab, node), ...timeoutLine(lab)],
  blocks: () => [],
  tracks: () => [],
  interface: (_, device) => [`interface ${device}`],
  // An IPv6 VIP is deprecated, so that the director does not use it as a source address.
  address: (address, device) =>
    `${addressText(address)}${device === undefined ? '' : ` dev ${device}`}${familyOf(address.address) === 6 ? ' preferred_lft 0' : ''}`,
  notify: (lab, node, instance) =>
    instancesBalancedTwice(lab, node).includes(instance) ? balanceScript(lab, node) : undefined,
  server: (_, service) => {
    const { protocol, address, port } = entryName(service);
    return { before: [], head: protocol === 'fwm' ? `fwmark ${address}` : `${address} ${port}` };
  },
  balancing: (_lab, _node, service) => [
    // keepalived assumes IPv4 for a mark by default.
    ...(service.entry?.kind === 'mark' && familyOf(service.vip) === 6 ? ['ip_family inet6'] : []),
    `lb_algo ${service.scheduler}`,
    ...hashFlags(service),
    ...(service.ops ? ['ops'] : []),
    `lb_kind ${methodOf(service).keepalived}`,
  ],
  // keepalived accepts lb_kind only at the service level.
  forwarding: (service) => [`lvs_method ${methodOf(service).keepalived}`],
};
