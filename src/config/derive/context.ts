import { getLinkSegment, getLinks } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { modes } from '../../core/modes/index.ts';
import type { Cluster } from '../import/cluster.ts';
import { isLocalOnlyService, listTakeoverPrograms, type SharedVrrpInstance } from '../import/directors.ts';
import type { ConfigFolder } from '../import/local-files.ts';
import type { ImportBlocker, VirtualServerConfig } from '../keepalived/config-model.ts';
import type { ConfigLocation, ImportNotes } from '../keepalived/notes.ts';
import { findTrafficBlocker, getCommonTunnel } from '../keepalived/read-service.ts';
import { stripDeviceAlias } from '../keepalived/statements.ts';
import { isVipUnmanaged } from '../keepalived/unmanaged-vip.ts';
import { findFailingHealthCheck } from './health.ts';

/** An entry of a lab file, with the values that a user would write. */
export type Entry = Readonly<Record<string, unknown>>;

/** A service, VRRP instance or SNAT rule of the directors' files, as an entry of a lab file. */
export interface DerivedEntry {
  readonly section: 'services' | 'vrrp' | 'snat';
  readonly name: string;
  /** What `untested` calls it. */
  readonly subject: string;
  readonly location: ConfigLocation | undefined;
  readonly value: Entry;
  /** Why the lab cannot test it. */
  readonly obstacle?: string | undefined;
  /** The nodes to which a proxy sends the service's requests. */
  readonly backends?: readonly string[];
  /** Whether the lab's own web servers are behind this service of a proxy. */
  readonly reachesStandIns?: boolean;
}

/** What the entries, stand-ins and steps of a lab are derived from. */
export interface DeriveContext {
  readonly cluster: Cluster;
  /** The nodes as the lab file describes them. */
  readonly nodes: readonly LabNode[];
  /** The subjects that the lab file lists as `untested`. */
  readonly accepted: readonly string[];
  /** The name of the proxy's processes, if it is not the usual one. */
  readonly proxyProcess: string | undefined;
  readonly notes: ImportNotes;
  /** Opens the folder of one of the user's files. */
  readonly openFolder: (file: string) => ConfigFolder;
  /** Returns whether the lab file marks a director's link to a segment as a guess. */
  readonly isGuessedLink: (node: string, segment: string) => boolean;
}

/** Finds the segment that a device of a director is on. */
export function findDeviceSegment(
  { nodes }: DeriveContext,
  director: string | undefined,
  device: string,
): string | undefined {
  const node = nodes.find(({ name }) => name === director);
  const link = node && getLinks(node).find(({ name }) => name === stripDeviceAlias(device));
  return link && getLinkSegment(node, link);
}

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
