import { VRRP_OWNER_PRIORITY } from '../../core/model/vrrp.ts';
import type { VrrpInstanceConfig } from '../keepalived/config-model.ts';
import { stripDeviceAlias } from '../keepalived/device-name.ts';
import { getTrackedWeight, getTrackerKey } from '../keepalived/read-trackers.ts';
import { formatLabDuration } from '../keepalived/time-format.ts';
import type { ImportContext } from './context.ts';
import { findHighestPriorityMember, type SharedVrrpInstance } from './directors.ts';
import { type ImportListItem, type ImportSection, toYamlMap } from './document.ts';
import type { NamedVirtualServer } from './input.ts';

/** RFC 3768 §5.2.2. */
const DEFAULT_MULTICAST_GROUP = '224.0.0.18';

/** Adds an instance to the `vrrp` section. */
export function addImportedInstance(vrrp: ImportSection, shared: SharedVrrpInstance, context: ImportContext): void {
  const { name, instance, members } = shared;
  const origin = { kind: 'instance', name } as const;
  const section = vrrp.addSection(name, { origin, location: instance.location });
  const device = instance.device ?? 'eth0';
  const segment = findSegmentName(device, shared, context);
  if (segment === undefined)
    context.notes.addError(
      instance.location,
      `${device} of ${members[0]?.director} would share a link with another of its interfaces, which a lab does not support; check that every director has each address on the same interface`,
    );
  section.add('on', segment);
  section.add('id', instance.id);
  // With mixed families, the first address determines the advert family only if the version is explicit.
  const families = instance.vips.map((v) => v.address.family);
  if (instance.version === 3 || (families[0] === 6 && families.includes(4))) section.add('version', 3);
  section.add('advert', formatLabDuration(instance.advertIntervalMs));
  section.addOptional('password', instance.password);
  section.add('priorities', toYamlMap(members.map((m) => [m.director, m.priority])), {
    guesses: describeDerivedBackup(shared, context),
  });
  section.add('addresses', listAddresses(instance, context));
  if (instance.peers.length > 0) section.add('unicast', true);
  else if (instance.group !== DEFAULT_MULTICAST_GROUP) section.add('group', instance.group);
  // keepalived ignores nopreempt with state MASTER or priority 255, and preempt_delay with state MASTER.
  const preferred = findHighestPriorityMember(shared);
  if (!preferred?.instance.startsAsMaster) {
    if (!instance.preempt && preferred?.priority !== VRRP_OWNER_PRIORITY) section.add('preempt', false);
    else if (instance.preemptDelayMs > 0) section.addOptional('preempt', formatLabDuration(instance.preemptDelayMs));
  }
  const startupDelayMs = Math.max(...members.map((m) => m.instance.startupDelayMs));
  if (startupDelayMs > 0) section.addOptional('startup', formatLabDuration(startupDelayMs));
  if (instance.garpRefreshMs > 0) section.addOptional('refresh', formatLabDuration(instance.garpRefreshMs));
  section.addOptional('sync', instance.sync?.replaceAll(/[^A-Za-z0-9_-]/g, '_'));
  if (instance.syncDaemon) section.addOptional('syncdaemon', true);
  if (instance.vmac) section.add('vmac', instance.vmac === 'all' ? true : 'xmit_base');
  if (instance.promote) section.addOptional('promote', true);
  const ipvlanMembers = members.filter((m) => m.instance.ipvlan !== undefined);
  section.addOptional('ipvlan', toYamlMap(ipvlanMembers.map((m) => [m.director, m.instance.ipvlan])));
  const tracks = instance.tracked.flatMap((tracked, i): ImportListItem[] => {
    const part = `track:${i}`;
    const value = buildTrack(tracked, shared, context);
    return value ? [{ value, origin: { ...origin, part }, location: tracked.location }] : [];
  });
  section.addList('track', tracks);
}

/** A derived backup takes over for every weight, so the lab cannot show that the real backup would not. */
function describeDerivedBackup({ instance, members }: SharedVrrpInstance, { input }: ImportContext): string[] {
  const backup = members.find((m) => input.directors.some(({ name, derived }) => derived && name === m.director));
  const trackers = input.directors[0]?.config.trackers ?? new Map();
  if (!backup || !instance.tracked.some((item) => item.kind !== 'file' && getTrackedWeight(item, trackers))) return [];
  return [
    `${backup.director} has priority ${backup.priority}; if your backup's is lower, a tracker's weight may be too small to move the VIP`,
    ...(instance.startsAsMaster && !instance.preempt
      ? [`${backup.director} preempts; if your backup has nopreempt too, no tracker's weight can move the VIP`]
      : []),
  ];
}

/** Lists an instance's services (advertised family first), then the VIPs that have a prefix or no service. */
function listAddresses({ vips }: VrrpInstanceConfig, context: ImportContext): readonly string[] {
  const services = context.services.filter((s) => vips.some((v) => v.address.text === s.config.vip.text));
  const addresses = vips
    .filter((v) => v.prefix !== undefined || !services.some((s) => s.config.vip.text === v.address.text))
    .map((v) => (v.prefix === undefined ? v.address.text : `${v.address.text}/${v.prefix}`));
  const isAdvertised = (s: NamedVirtualServer) => s.config.vip.family === vips[0]?.address.family;
  const names = [...services.filter(isAdvertised), ...services.filter((s) => !isAdvertised(s))].map((s) => s.name);
  return [...names, ...new Set(addresses)];
}

/** Finds the segment connected to a device of the instance's first member. */
function findSegmentName(device: string, { members }: SharedVrrpInstance, context: ImportContext): string | undefined {
  const director = members[0]?.director ?? '';
  return context.topology.segments.find((s) => s.devices.get(director) === stripDeviceAlias(device))?.name;
}

function buildTrack(
  tracked: VrrpInstanceConfig['tracked'][number],
  shared: SharedVrrpInstance,
  context: ImportContext,
): object | undefined {
  const { name, weight } = tracked;
  if (tracked.kind === 'interface') {
    const segment = findSegmentName(name, shared, context);
    return segment === undefined ? undefined : { segment, weight: weight || undefined };
  }
  const { config } = context.input.directors.find((d) => d.name === shared.members[0]?.director) ?? {};
  const script = config?.trackers.get(getTrackerKey(tracked));
  if (script?.kind !== 'script') return undefined;
  return {
    script: script.target,
    interval: formatLabDuration(script.intervalMs),
    rise: script.rise > 1 ? script.rise : undefined,
    fall: script.fall > 1 ? script.fall : undefined,
    weight: (weight ?? script.weight) || undefined,
  };
}
