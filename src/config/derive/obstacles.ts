import { modes } from '../../core/modes/index.ts';
import type { Cluster } from '../import/cluster.ts';
import type { SharedVrrpInstance } from '../import/directors.ts';
import { isLocalOnlyService, listTakeoverPrograms } from '../import/directors.ts';
import type { ImportBlocker, VirtualServerConfig } from '../keepalived/config-model.ts';
import { findTrafficBlocker } from '../keepalived/read-service.ts';
import { getCommonTunnel } from '../keepalived/tunnels.ts';
import { isVipUnmanaged } from '../keepalived/unmanaged-vip.ts';
import { findFailingHealthCheck } from './health.ts';

/** Explains why no lab can test a virtual server, whatever its topology. */
export function findServiceObstacle(service: VirtualServerConfig, cluster: Cluster): ImportBlocker | undefined {
  const configs = cluster.directors.map(({ config }) => config);
  const owner = cluster.sharedInstances.find((s) => s.instance.vips.some((v) => v.address.text === service.vip.text));
  const isCrossFamilyTunnel = service.realServers.some(
    (r) => r.address.family !== service.vip.family && modes[r.mode].forwardingPath.outer !== 'none',
  );
  const reasons = [
    service.importBlocker ?? findTrafficBlocker(service),
    hasUnmanagedVip(service, cluster) && 'no VRRP instance manages its address',
    isCrossFamilyTunnel && 'a lab has no tunnel between IPv4 and IPv6',
    isLocalOnlyService(configs, service) &&
      'each director forwards it to a different single server, probably itself, but a lab requires the same real servers on all directors',
    findFailingHealthCheck(service),
    owner &&
      findInstanceObstacle(owner, cluster) &&
      `its VIP belongs to instance "${owner.instance.name}", which cannot be tested`,
    getCommonTunnel(service) === 'unknown' &&
      'a lab supports one tunnel type per service: ipip, gre, or gue on port 6080',
  ];
  const reason = reasons.find(Boolean) || undefined;
  return typeof reason === 'string' ? { location: service.location, text: reason } : reason;
}

export function hasUnmanagedVip(service: VirtualServerConfig, { directors }: Cluster): boolean {
  return directors.every(({ config, derived }) => derived || isVipUnmanaged(config, service));
}

/** An instance without VIPs only makes sense if a notify script moves an address, as in a cloud. */
export function findInstanceObstacle({ instance, members }: SharedVrrpInstance, cluster: Cluster): string | undefined {
  const hasScript = members.some((member) => listTakeoverPrograms(member, cluster).length > 0);
  if (instance.vips.length > 0 || (hasScript && members.length > 1)) return instance.importBlocker?.text;
  return `it has no virtual addresses, and ${hasScript ? 'no other director shares its name or ID' : 'no script runs when a director becomes master'}`;
}
