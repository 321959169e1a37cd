import {
  getAddressFamily,
  getLinks,
  getPreferredMasters,
  getVrrpAddressDevice,
  type Link,
} from '../../core/model/lookup.ts';
import type { HostAddress, LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import { VRRP_OWNER_PRIORITY, type VrrpInstance, type VrrpMember, type VrrpTrack } from '../../core/model/vrrp.ts';
import { isLinkLocal, macToLinkLocal, parseAddress, parseSubnet, subnetContains } from '../../core/net/cidr.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import type { TrackerConfig, VrrpInstanceConfig } from '../keepalived/config-model.ts';
import { readCustomConfigs } from '../keepalived/custom-configs.ts';
import { getTrackerKey } from '../keepalived/read-vrrp.ts';
import type { RawLab } from '../schema/lab.ts';
import type { YamlPath } from '../source.ts';
import { validateAssignableAddress } from './address.ts';
import type { Resolver } from './resolver.ts';

/** Adds each member's IPvlan address, if the instance uses IPvlan. */
function resolveIpvlan(
  resolver: Resolver,
  instance: string,
  raw: NonNullable<RawLab['vrrp']>[string],
  members: readonly VrrpMember[],
): readonly VrrpMember[] {
  const { ipvlan } = raw;
  if (ipvlan === undefined) return members;
  const path = ['vrrp', instance, 'ipvlan'];
  if (raw.vmac) resolver.reportError(path, 'ipvlan and vmac are mutually exclusive; remove vmac', 'key');
  const other = Object.entries(resolver.raw.vrrp ?? {}).find(([, v]) => v.vmac && v.on === raw.on);
  if (other && other[0] !== instance)
    resolver.reportError(
      path,
      `instance "${other[0]}" uses vmac on this interface, and Linux does not allow both macvlan and IPvlan on one interface`,
      'key',
    );
  if (raw.unicast)
    resolver.reportError(
      path,
      "the other directors expect unicast adverts from the base interface's address; remove unicast",
      'key',
    );
  for (const [name, text] of Object.entries(ipvlan)) {
    const address = parseAddress(text);
    if (!address) continue;
    if (!(name in raw.priorities))
      resolver.reportError([...path, name], `"${name}" is not a member of "${instance}"`, 'key');
    if (address.family === 6)
      resolver.reportError([...path, name], 'expected an IPv4 address: lvslab supports IPvlan only for IPv4 instances');
    else if (resolver.findSubnet(address)?.segment !== raw.on && resolver.segments.has(raw.on))
      resolver.reportError([...path, name], `${address.text} is outside segment "${raw.on}"`);
    resolver.claimAddress(address, [...path, name], `the address of "${name}" on an IPvlan device`);
  }
  return members.map((member) => {
    const memberAddress = Object.hasOwn(ipvlan, member.node) ? ipvlan[member.node] : undefined;
    if (memberAddress === undefined)
      resolver.reportError(path, `"${member.node}" has no IPvlan address; each director needs one`, 'key');
    return memberAddress === undefined ? member : { ...member, ipvlan: memberAddress };
  });
}

type RawVrrp = NonNullable<RawLab['vrrp']>[string];

/** The VRRPv3 interval field holds 12 bits of centiseconds (RFC 5798 §5.2.7). */
const MAX_V3_ADVERT_INTERVAL_MS = 40_950;

/** Resolves one entry of the `vrrp` section. */
export function resolveVrrp(
  resolver: Resolver,
  name: string,
  nodes: readonly LabNode[],
  services: readonly Service[],
): VrrpInstance {
  const raw = resolver.raw.vrrp?.[name] as RawVrrp;
  const path = ['vrrp', name];
  const segmentExists = resolver.segments.has(raw.on);
  if (!segmentExists && !resolver.isInvalidEntry(`segments.${raw.on}`))
    resolver.reportError(
      [...path, 'on'],
      `there is no segment "${raw.on}"${didYouMean(raw.on, resolver.segments.keys())}`,
    );
  const members = resolveMembers(resolver, raw, nodes, path);
  const { addresses, serviceNames } = resolveAddresses(resolver, name, raw, services, path);
  const families = new Set(addresses.map((a) => getAddressFamily(a.address)));
  const family = inferAdvertFamily(raw, services);
  const version = raw.version === 3 || (raw.version === undefined && family === 6) ? 3 : 2;
  // An IPv4 and an IPv6 instance are two virtual routers, even with the same ID (RFC 5798 §5.2.3).
  const duplicate = Object.entries(resolver.raw.vrrp ?? {}).find(
    ([other, v]) => other < name && v.on === raw.on && v.id === raw.id && inferAdvertFamily(v, services) === family,
  );
  if (duplicate)
    resolver.reportError([...path, 'id'], `instance "${duplicate[0]}" already has id ${raw.id} on segment "${raw.on}"`);
  if (families.size > 1 && (raw.vmac || raw.ipvlan))
    resolver.reportError(
      [...path, 'addresses'],
      'with vmac or ipvlan, IPv4 and IPv6 addresses need separate instances',
    );
  if (raw.version === 2 && family === 6)
    resolver.reportError([...path, 'version'], 'VRRP for IPv6 needs version 3 (RFC 5798)');
  if (raw.password !== undefined && version === 3)
    resolver.reportError(
      [...path, 'password'],
      'VRRP version 3 has no authentication (RFC 5798 §9); remove the password',
      'key',
    );
  const advertIntervalMs = durationToMs(raw.advert ?? '1s');
  if (version === 2 && advertIntervalMs % 1000 !== 0)
    resolver.reportError(
      [...path, 'advert'],
      'VRRP version 2 needs whole seconds; add version: 3 for shorter advert intervals',
    );
  if (version === 3 && advertIntervalMs > MAX_V3_ADVERT_INTERVAL_MS)
    resolver.reportError(
      [...path, 'advert'],
      `the advert interval of VRRP version 3 is at most ${MAX_V3_ADVERT_INTERVAL_MS / 1000}s (RFC 5798)`,
    );
  if (raw.syncdaemon) validateSyncDaemon(resolver, name, raw, path);
  if (raw.promote && (raw.vmac || raw.ipvlan))
    resolver.reportError(
      [...path, 'promote'],
      'keepalived already promotes secondary addresses on vmac and ipvlan devices; remove promote',
      'key',
    );
  validateAddressOwner(resolver, raw, members, path);
  for (const member of members) validateAddressFamilies(resolver, member, { family, addresses }, nodes, path);
  if (raw.group !== undefined) validateMulticastGroup(resolver, name, raw, path);
  return {
    name,
    segment: raw.on,
    id: raw.id,
    version,
    advertIntervalMs,
    members: sortByElectionOrder(resolveIpvlan(resolver, name, raw, members), nodes, family),
    addresses: [...addresses].sort(
      (a, b) => Number(getAddressFamily(a.address) !== family) - Number(getAddressFamily(b.address) !== family),
    ),
    services: serviceNames.filter((service) => !(service in resolver.raw.blackBoxServices)),
    unicast: raw.unicast ?? false,
    preempt: raw.preempt !== false,
    preemptDelayMs: typeof raw.preempt === 'string' ? durationToMs(raw.preempt) : 0,
    // The startup delay is a global setting in keepalived.
    startupDelayMs: Math.max(0, ...Object.values(resolver.raw.vrrp ?? {}).map((v) => durationToMs(v.startup ?? '0s'))),
    garpRefreshMs: durationToMs(raw.refresh ?? '0s'),
    syncDaemon: raw.syncdaemon ?? false,
    track: (raw.track ?? []).flatMap(
      (t, i, all) => resolveTrack(resolver, t, all.slice(0, i), members, nodes, [...path, 'track', i]) ?? [],
    ),
    ...(raw.password === undefined ? {} : { password: raw.password }),
    ...(raw.group === undefined ? {} : { group: raw.group }),
    ...(raw.sync === undefined ? {} : { sync: raw.sync }),
    ...(raw.promote ? { promoteSecondaries: true } : {}),
    ...(raw.vmac ? { vmac: raw.vmac === true ? 'full' : raw.vmac } : {}),
  };
}

/** Returns the address family of adverts: IPv6 if all addresses are IPv6, or in version 3 if the first one is. */
function inferAdvertFamily({ addresses, version }: RawVrrp, services: readonly Service[]): 4 | 6 {
  const families = addresses.map(
    (text) =>
      parseAddress(text.split('/')[0] ?? '')?.family ??
      getAddressFamily(services.find((s) => s.name === text)?.vip ?? ''),
  );
  return families[0] === 6 && (version === 3 || !families.includes(4)) ? 6 : 4;
}

/** Track weights cannot raise a priority above this (vrrp_set_effective_priority in keepalived's vrrp_scheduler.c). */
const MAX_EFFECTIVE_PRIORITY = 254;

function resolveMembers(resolver: Resolver, raw: RawVrrp, nodes: readonly LabNode[], path: YamlPath): VrrpMember[] {
  const positiveWeights = (raw.track ?? []).reduce((sum, { weight = 0 }) => sum + Math.max(0, weight), 0);
  const members = Object.entries(raw.priorities).flatMap(([node, priority]): VrrpMember[] => {
    const director = resolver.resolveNodeName(nodes, node, 'director', [...path, 'priorities', node], 'key');
    if (!director || !resolver.segments.has(raw.on)) return [];
    const link = findSegmentLink(resolver, director, raw.on);
    if (!link) {
      resolver.reportError(
        [...path, 'priorities', node],
        `director "${node}" is not on segment "${raw.on}", and VRRP works only within one segment; use ospf or bgp for directors on different segments`,
        'key',
      );
      return [];
    }
    const effectivePriority =
      priority === VRRP_OWNER_PRIORITY
        ? VRRP_OWNER_PRIORITY
        : Math.min(MAX_EFFECTIVE_PRIORITY, priority + positiveWeights);
    return [{ node, priority: effectivePriority, configuredPriority: priority, device: link.name }];
  });
  return members;
}

/** Reports a second address owner, and options that have no effect on an owner (RFC 5798 §5.2.4). */
function validateAddressOwner(resolver: Resolver, raw: RawVrrp, members: readonly VrrpMember[], path: YamlPath): void {
  const [owner, second] = members.filter((m) => m.priority === VRRP_OWNER_PRIORITY);
  if (!owner) return;
  if (second)
    resolver.reportError(
      [...path, 'priorities', second.node],
      `"${owner.node}" already has priority ${VRRP_OWNER_PRIORITY}, and there can be only one address owner; use at most ${MAX_EFFECTIVE_PRIORITY}`,
    );
  if (raw.preempt !== undefined && raw.preempt !== true)
    resolver.reportError(
      [...path, 'preempt'],
      `"${owner.node}" has priority ${VRRP_OWNER_PRIORITY}, so it always preempts immediately; use at most ${MAX_EFFECTIVE_PRIORITY}, or remove preempt`,
      'key',
    );
  for (const [i, { weight }] of (raw.track ?? []).entries())
    if (weight !== undefined)
      resolver.reportError(
        [...path, 'track', i, 'weight'],
        `"${owner.node}" has priority ${VRRP_OWNER_PRIORITY}, which weights do not affect; use at most ${MAX_EFFECTIVE_PRIORITY}, or remove the weight`,
        'key',
      );
}

/** Records, for each instance, the other members that are the preferred master elsewhere in its sync group. */
export function addSyncGroupContenders(instances: readonly VrrpInstance[]): readonly VrrpInstance[] {
  return instances.map((instance) => {
    const group = instances.filter((v) => v.sync !== undefined && v.sync === instance.sync);
    const groupMasters = group.flatMap((v) => getPreferredMasters(v).map((m) => m.node));
    const names = getPreferredMasters(instance).map((m) => m.node);
    const contenders = instance.members
      .map((m) => m.node)
      .filter((name) => groupMasters.includes(name) && !names.includes(name));
    return contenders.length > 0 ? { ...instance, contenders } : instance;
  });
}

/**
 * Sorts members by descending priority, then by descending advert source address, which in IPv6 is the link-local
 * address (RFC 5798 §6.4.3).
 */
function sortByElectionOrder(
  members: readonly VrrpMember[],
  nodes: readonly LabNode[],
  family: 4 | 6,
): readonly VrrpMember[] {
  const getSourceAddress = ({ node, device }: VrrpMember) => {
    const link = getLinks(nodes.find((n) => n.name === node) ?? { interfaces: [], devices: [] }).find(
      (l) => l.name === device,
    );
    const linkAddress = link?.addresses.find((a) => getAddressFamily(a.address) === family)?.address;
    return parseAddress((family === 6 ? link && macToLinkLocal(link.mac) : linkAddress) ?? '')?.value ?? 0n;
  };
  return [...members].sort((a, b) => b.priority - a.priority || (getSourceAddress(a) < getSourceAddress(b) ? 1 : -1));
}

/**
 * Returns the link that a node uses on a segment: one with an address of the segment, and a bond rather than its
 * slaves.
 */
function findSegmentLink(resolver: Resolver, node: LabNode, segment: string): Link | undefined {
  const subnets = resolver.segments.get(segment) ?? [];
  const hasSegmentAddress = (link: Link) =>
    link.addresses.some(({ address }) => {
      const parsed = parseAddress(address);
      return parsed !== undefined && subnets.some((s) => subnetContains(s, parsed));
    });
  return (
    getLinks(node).find(hasSegmentAddress) ??
    node.interfaces.find((i) => i.segment === segment && i.addresses.length > 0)
  );
}

/**
 * Resolves the virtual addresses from service names and literal addresses. A literal that equals a VIP sets that VIP's
 * prefix length.
 */
function resolveAddresses(
  resolver: Resolver,
  name: string,
  raw: RawVrrp,
  services: readonly Service[],
  path: YamlPath,
): { addresses: readonly HostAddress[]; serviceNames: readonly string[] } {
  const vips = new Map<string, HostAddress>();
  const serviceNames: string[] = [];
  for (const [i, text] of raw.addresses.entries()) {
    const addressPath = [...path, 'addresses', i];
    const cidr = parseSubnet(text);
    const address = cidr?.address ?? parseAddress(text);
    if (!address) {
      const service = services.find((s) => s.name === text);
      const names = services.map((s) => s.name);
      if (service) {
        reportDuplicateVip(resolver, name, service.vip, services, addressPath);
        if (serviceNames.includes(text)) resolver.reportError(addressPath, `"${text}" is listed twice`);
        serviceNames.push(text);
        if (!vips.has(service.vip)) vips.set(service.vip, { address: service.vip, prefix: getHostPrefix(service.vip) });
      } else if (resolver.isInvalidEntry(`services.${text}`)) serviceNames.push(text);
      else resolver.reportError(addressPath, `there is no service "${text}"${didYouMean(text, names)}`);
      continue;
    }
    const isServiceVip = services.some((s) => s.vip === address.text);
    validateAssignableAddress(resolver, address, addressPath, cidr);
    // Every segment has the link-local subnet, and may have the same address in it (RFC 4007 §11).
    const isLocal = isLinkLocal(address) && !resolver.findSubnet(address);
    if (isServiceVip) reportDuplicateVip(resolver, name, address.text, services, addressPath);
    else {
      const scopedAddress = isLocal ? { ...address, text: `${address.text}%${raw.on}` } : address;
      resolver.claimAddress(scopedAddress, addressPath, `an address of VRRP instance "${name}"`);
      if (!isLocal && !resolver.findSubnet(address) && !resolver.isIncomplete('segments'))
        resolver.reportError(addressPath, `${address.text} is outside every segment; no node can reach it`);
    }
    vips.set(address.text, { address: address.text, prefix: cidr?.prefix ?? getHostPrefix(address.text) });
  }
  // All services on a virtual address fail over with it.
  const others = services.filter((s) => vips.has(s.vip) && !serviceNames.includes(s.name)).map((s) => s.name);
  return { addresses: [...vips.values()], serviceNames: [...serviceNames, ...others] };
}

/** Reports a VIP that an earlier instance also manages, which could put it on two directors at the same time. */
function reportDuplicateVip(
  resolver: Resolver,
  name: string,
  vip: string,
  services: readonly Service[],
  addressPath: YamlPath,
): void {
  const entries = Object.entries(resolver.raw.vrrp ?? {});
  const earlier = entries.slice(
    0,
    entries.findIndex(([other]) => other === name),
  );
  const refersToVip = (text: string) =>
    services.some((s) => s.vip === vip && s.name === text) || parseAddress(text.split('/')[0] ?? '')?.text === vip;
  const other = earlier.find(([, v]) => v.addresses.some(refersToVip));
  if (other) resolver.reportError(addressPath, `instance "${other[0]}" already manages ${vip}`);
}

function getHostPrefix(address: string): number {
  return getAddressFamily(address) === 4 ? 32 : 128;
}

/** Reports a second pair of sync daemons: the kernel has one pair, on one device. */
function validateSyncDaemon(resolver: Resolver, name: string, raw: RawVrrp, path: YamlPath): void {
  const other = Object.entries(resolver.raw.vrrp ?? {}).find(([n, v]) => n < name && v.syncdaemon && v.on !== raw.on);
  if (other)
    resolver.reportError(
      [...path, 'syncdaemon'],
      `instance "${other[0]}" has its sync daemon on segment "${other[1].on}", and a director has only one sync daemon; put both instances on one segment`,
    );
}

/**
 * Reports a director whose VRRP interface has no address in a required family. Adverts need a source address (IPv4 for
 * a mixed instance). Virtual addresses on another interface's subnet are ignored.
 */
function validateAddressFamilies(
  resolver: Resolver,
  member: VrrpMember,
  { family, addresses }: { readonly family: 4 | 6; readonly addresses: readonly HostAddress[] },
  nodes: readonly LabNode[],
  path: YamlPath,
): void {
  const { node: name, device } = member;
  const node = nodes.find((n) => n.name === name);
  const linkFamilies =
    node &&
    getLinks(node)
      .find((l) => l.name === device)
      ?.addresses.map((a) => getAddressFamily(a.address));
  const deviceAddresses = addresses.filter((a) => node && getVrrpAddressDevice(node, member, a.address) === device);
  for (const requiredFamily of new Set([family, ...deviceAddresses.map((a) => getAddressFamily(a.address))]))
    if (linkFamilies && !linkFamilies.includes(requiredFamily))
      resolver.reportError(
        [...path, 'priorities', name],
        `"${name}" has no IPv${requiredFamily} address on this segment${requiredFamily === family ? ' to send adverts from' : `, but this instance has a virtual IPv${requiredFamily} address there`}`,
        'key',
      );
}

function validateMulticastGroup(resolver: Resolver, name: string, raw: RawVrrp, path: YamlPath): void {
  const group = parseAddress(raw.group ?? '');
  if (raw.unicast === true)
    resolver.reportError(
      [...path, 'group'],
      'unicast adverts do not use a multicast group; remove unicast or group',
      'key',
    );
  if (group && (group.family !== 4 || group.value >> 28n !== 0xen))
    resolver.reportError([...path, 'group'], `${raw.group} is not a multicast address (224.0.0.0/4)`);
  const other = Object.entries(resolver.raw.vrrp ?? {}).find(
    ([n, v]) => v.unicast !== true && v.group !== raw.group && (n < name || v.group === undefined),
  );
  if (other)
    resolver.reportError(
      [...path, 'group'],
      `instance "${other[0]}" uses a different group; keepalived has one multicast group for all instances (vrrp_mcast_group4)`,
    );
}

function resolveTrack(
  resolver: Resolver,
  raw: NonNullable<RawVrrp['track']>[number],
  earlier: NonNullable<RawVrrp['track']>,
  members: readonly VrrpMember[],
  nodes: readonly LabNode[],
  path: YamlPath,
): VrrpTrack | undefined {
  const weight = raw.weight ?? 0;
  for (const key of ['interval', 'rise', 'fall'] as const)
    if (raw.segment !== undefined && raw[key] !== undefined)
      resolver.reportError([...path, key], `a segment is watched continuously; \`${key}\` is for scripts only`, 'key');
  if (raw.script !== undefined) {
    const { script, interval, rise = 1, fall = 1 } = raw;
    return { weight, script, intervalMs: durationToMs(interval ?? '1s'), rise, fall };
  }
  const { segment } = raw;
  if (segment === undefined) return undefined;
  const duplicate = earlier.findIndex((t) => t.segment === segment);
  if (duplicate >= 0)
    resolver.reportError([...path, 'segment'], `"${segment}" is already tracked; keepalived ignores the duplicate`);
  const devices: { node: string; device: string }[] = [];
  for (const { node: name } of members) {
    const node = nodes.find((n) => n.name === name);
    const link = node && findSegmentLink(resolver, node, segment);
    if (link) devices.push({ node: name, device: link.name });
    else if (node && !resolver.isIncomplete('segments'))
      resolver.reportError(
        [...path, 'segment'],
        `director "${name}" is not on segment "${segment}"${didYouMean(segment, resolver.segments.keys())}`,
      );
  }
  return { weight, segment, devices };
}

type TrackerTimers = Pick<TrackerConfig, 'intervalMs' | 'rise' | 'fall'> & Partial<Pick<TrackerConfig, 'timeoutMs'>>;

/** A BFD session comes up with three packets, and sends one a second until then (RFC 5880 §6.2, §6.8.3). */
const BFD_STARTUP_MS = 3000;

/**
 * The wait for the next run, then `rise` or `fall` runs that may each time out (vrrp_script in keepalived.conf(5)).
 * keepalived skips a run that is due before or at the timeout (findings/keepalived-timeout-skips-next-run.sh).
 */
function maxScriptDelayMs({ intervalMs, timeoutMs = intervalMs, rise, fall }: TrackerTimers): number {
  const periodMs = (Math.floor(timeoutMs / intervalMs) + 1) * intervalMs;
  const runMs = Math.max(intervalMs, timeoutMs);
  return intervalMs + Math.max(rise * runMs, (fall - 1) * periodMs + runMs);
}

/**
 * Adds what only custom keepalived.conf files say about instances: their names and their trackers. If the lab file
 * declares scripts, such a file cannot make them slower.
 */
export function addCustomSettings(
  instances: readonly VrrpInstance[],
  nodes: readonly LabNode[],
): readonly VrrpInstance[] {
  const { directors } = readCustomConfigs({ nodes: instances.length > 0 ? nodes : [], scenario: [] }, '');
  const findCustom = ({ id, addresses }: VrrpInstance, node: string) => {
    const all = directors.get(node)?.instances ?? [];
    const hasAddress = ({ vips }: VrrpInstanceConfig) =>
      vips.some((v) => addresses.some((a) => a.address === v.address.text));
    return all.find(hasAddress) ?? all.find((instance) => instance.id === id);
  };
  const listDelaysMs = (vrrp: VrrpInstance) => {
    const scripts = vrrp.track.filter((t) => 'script' in t);
    const isAsDeclared = ({ intervalMs, fall }: TrackerConfig) =>
      scripts.length === 0 || scripts.some((s) => s.intervalMs === intervalMs && s.fall === fall);
    const custom = vrrp.members.flatMap(({ node }) =>
      (findCustom(vrrp, node)?.tracked ?? []).flatMap(
        (item) => directors.get(node)?.trackers.get(getTrackerKey(item)) ?? [],
      ),
    );
    const configs = vrrp.members.flatMap(({ node }) => findCustom(vrrp, node) ?? []);
    return [
      ...configs.flatMap(({ keywordLocations }) => (keywordLocations.has('track_bfd') ? BFD_STARTUP_MS : [])),
      ...configs.flatMap(({ tracked }) => (tracked.some((t) => t.kind === 'interface' && t.weight) ? 0 : [])),
      ...scripts.map(maxScriptDelayMs),
      ...vrrp.track.flatMap((t) => ('segment' in t && t.weight !== 0 ? 0 : [])),
      ...custom.filter((t) => t.kind !== 'script').map((t) => t.delayMs),
      ...custom.filter((t) => t.kind === 'script' && isAsDeclared(t)).map(maxScriptDelayMs),
    ];
  };
  return instances.map((vrrp) => {
    const group = instances.filter((v) => v === vrrp || (v.sync !== undefined && v.sync === vrrp.sync));
    const delaysMs = group.flatMap(listDelaysMs);
    const members = vrrp.members.map((member) => {
      const instanceName = findCustom(vrrp, member.node)?.name ?? vrrp.name;
      return instanceName === vrrp.name ? member : { ...member, instanceName };
    });
    return { ...vrrp, members, ...(delaysMs.length > 0 && { trackerDelayMs: Math.max(...delaysMs) }) };
  });
}
