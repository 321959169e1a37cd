import {
  getAddressFamily,
  getLinks,
  getNode,
  getPreferredMasters,
  getVrrpAddressDevice,
  type Link,
  listNodesOfKind,
  listServices,
} from '../../core/model/lookup.ts';
import type { HostAddress, LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import {
  getSyncGroup,
  MAX_V3_ADVERT_INTERVAL_MS,
  VRRP_OWNER_PRIORITY,
  type VrrpInstance,
  type VrrpMember,
  type VrrpTrack,
} from '../../core/model/vrrp.ts';
import {
  getHostPrefix,
  isInNetwork,
  isLinkLocal,
  macToLinkLocal,
  parseAddress,
  parseSubnet,
  subnetContains,
} from '../../core/net/cidr.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import type { RawEntry } from '../schema/lab.ts';
import { listEarlierEntries, type Resolver, requireAddress } from './resolver.ts';

type RawVrrp = RawEntry<'vrrp'>;

/** Resolves one entry of the `vrrp` section. */
export function resolveVrrp(scope: Resolver, name: string, raw: RawVrrp): VrrpInstance {
  const services = listServices(scope.lab);
  const instances = Object.entries(scope.raw.vrrp ?? {});
  const findOther = (matches: (other: RawVrrp) => unknown) => instances.find(([n, v]) => n < name && matches(v));
  scope.at('on').validateSegmentName(raw.on);
  const members = resolveMembers(scope, raw);
  const { addresses, serviceNames } = resolveVirtualAddresses(scope, name, raw);
  const family = inferAdvertFamily(raw, services);
  const version = raw.version === 3 || (raw.version === undefined && family === 6) ? 3 : 2;
  const hasOwnDevice = raw.vmac || raw.ipvlan;
  // An IPv4 and an IPv6 instance are two virtual routers, even with the same ID (RFC 5798 §5.2.3).
  const twin = findOther((v) => v.on === raw.on && v.id === raw.id && inferAdvertFamily(v, services) === family);
  if (twin) scope.reject('id', `instance "${twin[0]}" already has id ${raw.id} on segment "${raw.on}"`);
  if (hasOwnDevice && new Set(addresses.map((a) => getAddressFamily(a.address))).size > 1)
    scope.reject('addresses', 'with vmac or ipvlan, IPv4 and IPv6 addresses need separate instances');
  if (raw.version === 2 && family === 6) scope.reject('version', 'VRRP for IPv6 needs version 3 (RFC 5798)');
  if (raw.password && version === 3)
    scope.rejectKey('password', 'VRRP version 3 has no authentication (RFC 5798 §9); remove the password');
  const advertIntervalMs = raw.advert ?? 1000;
  if (version === 2 && advertIntervalMs % 1000 !== 0)
    scope.reject('advert', 'VRRP version 2 needs whole seconds; add version: 3 for shorter advert intervals');
  if (version === 3 && advertIntervalMs > MAX_V3_ADVERT_INTERVAL_MS)
    scope.reject(
      'advert',
      `the advert interval of VRRP version 3 is at most ${MAX_V3_ADVERT_INTERVAL_MS / 1000}s (RFC 5798)`,
    );
  const synced = raw.syncdaemon && findOther((v) => v.syncdaemon && v.on !== raw.on);
  // A generated keepalived.conf puts the daemon on the instance's segment.
  const isGenerated = scope.nodes.some((node) => node.name in raw.priorities && !node.keepalived);
  if (synced && isGenerated)
    scope.reject(
      'syncdaemon',
      `instance "${synced[0]}" has its sync daemon on segment "${synced[1].on}", and a director has only one sync daemon; put both instances on one segment`,
    );
  if (raw.promote && hasOwnDevice)
    scope.rejectKey(
      'promote',
      'keepalived already promotes secondary addresses on vmac and ipvlan devices; remove promote',
    );
  validateAddressOwner(scope, raw, members);
  for (const member of members) validateAddressFamilies(scope, member, family, addresses);
  validateMulticastGroup(scope.at('group'), name, raw);
  const routed = services.filter(({ vip }) => isRoutedTo(scope, vip, addresses));
  const announced = addresses
    .map(({ address }) => address)
    .filter((address) => !services.some(({ vip }) => vip === address) && mayBeAnnounced(scope, address));
  const routedAddresses = [...new Set([...routed.map(({ vip }) => vip), ...announced])];
  const allServiceNames = new Set([...serviceNames, ...routed.map((s) => s.name)]);
  const isExcluded = ({ address }: HostAddress) => Number(getAddressFamily(address) !== family);
  return {
    name,
    segment: raw.on,
    id: raw.id,
    version,
    advertIntervalMs,
    members: sortByElectionOrder(scope, resolveIpvlan(scope.at('ipvlan'), name, raw, members), family),
    addresses: addresses.sort((a, b) => isExcluded(a) - isExcluded(b)),
    services: [...allServiceNames].filter((service) => !(service in scope.raw.blackBoxServices)),
    ...(routedAddresses.length > 0 && { routedAddresses }),
    unicast: raw.unicast ?? false,
    preempt: raw.preempt !== false,
    preemptDelayMs: typeof raw.preempt === 'number' ? raw.preempt : 0,
    // The startup delay is a global setting in keepalived.
    startupDelayMs: Math.max(...instances.map(([, v]) => v.startup ?? 0)),
    garpRefreshMs: raw.refresh ?? 0,
    syncDaemon: raw.syncdaemon ?? false,
    track: resolveTracks(scope, raw, members),
    ...(raw.password && { password: raw.password }),
    ...(raw.group && { group: raw.group }),
    ...(raw.sync && { sync: raw.sync }),
    ...(raw.promote && { promoteSecondaries: true }),
    ...(raw.vmac && { vmac: raw.vmac === true ? 'full' : raw.vmac }),
  };
}

/** Returns whether an address is on no segment, and the directors have routing files that may announce it. */
function mayBeAnnounced(scope: Resolver, text: string): boolean {
  const address = parseAddress(text);
  const hasRouting = scope.nodes.some(({ kind, routing }) => kind === 'director' && routing);
  return hasRouting && address !== undefined && !isLinkLocal(address) && !scope.findSubnet(address);
}

/** Returns whether a VIP is on no segment, and a switch has a host route to it through one of these addresses. */
function isRoutedTo(scope: Resolver, vip: string, gateways: readonly HostAddress[]): boolean {
  const destinations = [vip, `${vip}/${getHostPrefix(getAddressFamily(vip))}`];
  const routes = listNodesOfKind(scope, 'switch').flatMap((node) => node.routes);
  const isGateway = (via: string | undefined) => gateways.some(({ address }) => address === via);
  const hasRoute = routes.some(({ to, via }) => destinations.includes(to) && isGateway(via));
  return hasRoute && !scope.findSubnet(requireAddress(vip));
}

/** Returns the address of an item of `addresses`, without its prefix length. */
function findItemAddress(text: string, services: readonly Service[]): string {
  return parseAddress(text.split('/')[0] ?? '')?.text ?? services.find((s) => s.name === text)?.vip ?? '';
}

/** Returns the address family of adverts: IPv6 if all addresses are IPv6, or in version 3 if the first one is. */
function inferAdvertFamily({ addresses, version }: RawVrrp, services: readonly Service[]): 4 | 6 {
  const families = addresses.map((text) => getAddressFamily(findItemAddress(text, services)));
  return families[0] === 6 && (version === 3 || !families.includes(4)) ? 6 : 4;
}

/** Track weights cannot raise a priority above this (vrrp_set_effective_priority in keepalived's vrrp_scheduler.c). */
const MAX_EFFECTIVE_PRIORITY = 254;

/** Returns a priority while all tracked items are healthy. A positive weight applies then (keepalived.conf(5)). */
export function getEffectivePriority(priority: number, weights: readonly number[]): number {
  const raised = weights.reduce((sum, weight) => sum + Math.max(0, weight), priority);
  return priority === VRRP_OWNER_PRIORITY ? priority : Math.min(MAX_EFFECTIVE_PRIORITY, raised);
}

function resolveMembers(parent: Resolver, { on, priorities, track = [] }: RawVrrp): VrrpMember[] {
  const weights = track.map(({ weight = 0 }) => weight);
  return Object.entries(priorities).flatMap(([node, priority]) => {
    const scope = parent.at('priorities', node);
    const director = scope.resolveNodeName(node, 'director', 'key');
    if (!director || !scope.segments.has(on)) return [];
    const link = findSegmentLink(scope, director, on);
    if (link)
      return {
        node,
        priority: getEffectivePriority(priority, weights),
        configuredPriority: priority,
        device: link.name,
      };
    scope.rejectKey(
      `director "${node}" is not on segment "${on}", and VRRP works only within one segment; use ospf or bgp for directors on different segments`,
    );
    return [];
  });
}

/** Adds each member's IPvlan address, if the instance uses IPvlan. */
function resolveIpvlan(scope: Resolver, instance: string, raw: RawVrrp, members: VrrpMember[]): VrrpMember[] {
  const { ipvlan, on } = raw;
  if (ipvlan === undefined) return members;
  if (raw.vmac) scope.rejectKey('ipvlan and vmac are mutually exclusive; remove vmac');
  const [other = instance] = Object.entries(scope.raw.vrrp ?? {}).find(([, v]) => v.vmac && v.on === on) ?? [];
  if (other !== instance)
    scope.rejectKey(
      `instance "${other}" uses vmac on this interface, and Linux does not allow both macvlan and IPvlan on one interface`,
    );
  if (raw.unicast)
    scope.rejectKey("the other directors expect unicast adverts from the base interface's address; remove unicast");
  for (const [name, text] of Object.entries(ipvlan)) {
    const address = requireAddress(text);
    if (!(name in raw.priorities)) scope.rejectKey(name, `"${name}" is not a member of "${instance}"`);
    if (address.family === 6)
      scope.reject(name, 'expected an IPv4 address: lvslab supports IPvlan only for IPv4 instances');
    else if (scope.findSubnet(address)?.segment !== on && scope.segments.has(on))
      scope.reject(name, `${address.text} is outside segment "${on}"`);
    scope.at(name).claimAddress(address, `the address of "${name}" on an IPvlan device`);
  }
  return members.map((member) => {
    const address = ipvlan[member.node];
    if (!address) scope.rejectKey(`"${member.node}" has no IPvlan address; each director needs one`);
    return { ...member, ...(address && { ipvlan: address }) };
  });
}

/** Reports a second address owner, and options that have no effect on an owner (RFC 5798 §5.2.4). */
function validateAddressOwner(scope: Resolver, raw: RawVrrp, members: readonly VrrpMember[]): void {
  const [owner, second] = members.filter((m) => m.priority === VRRP_OWNER_PRIORITY);
  if (!owner) return;
  const hint = `use at most ${MAX_EFFECTIVE_PRIORITY}`;
  const cause = `"${owner.node}" has priority ${VRRP_OWNER_PRIORITY}`;
  if (second)
    scope.reject(
      ['priorities', second.node],
      `"${owner.node}" already has priority ${VRRP_OWNER_PRIORITY}, and there can be only one address owner; ${hint}`,
    );
  if (raw.preempt !== undefined && raw.preempt !== true)
    scope.rejectKey('preempt', `${cause}, so it always preempts immediately; ${hint}, or remove preempt`);
  for (const [i, { weight }] of (raw.track ?? []).entries())
    if (weight)
      scope.rejectKey(['track', i, 'weight'], `${cause}, which weights do not affect; ${hint}, or remove the weight`);
}

/** Gives each instance the slowest tracker of its sync group, and the members that are the preferred master elsewhere in it. */
export function addSyncGroupEffects(instances: readonly VrrpInstance[]): readonly VrrpInstance[] {
  return instances.map((instance) => {
    const group = getSyncGroup(instances, instance);
    const groupMasters = group.flatMap((v) => getPreferredMasters(v).map((m) => m.node));
    const names = getPreferredMasters(instance).map((m) => m.node);
    const contenders = instance.members
      .map((m) => m.node)
      .filter((name) => groupMasters.includes(name) && !names.includes(name));
    return {
      ...instance,
      ...(contenders.length > 0 && { contenders }),
      ...getLongestDelays(group.flatMap(listTrackerDelays)),
    };
  });
}

export type TrackerDelays = Pick<VrrpInstance, 'trackerDelayMs' | 'promptTrackerDelayMs'>;

/** Returns the delays of the slowest among some trackers. */
export function getLongestDelays(trackers: readonly TrackerDelays[]): TrackerDelays {
  const delaysMs = trackers.flatMap(({ trackerDelayMs }) => trackerDelayMs ?? []);
  if (delaysMs.length === 0) return {};
  const promptDelaysMs = trackers.flatMap((one) => one.promptTrackerDelayMs ?? one.trackerDelayMs ?? []);
  return { trackerDelayMs: Math.max(...delaysMs), promptTrackerDelayMs: Math.max(...promptDelaysMs) };
}

function listTrackerDelays(vrrp: VrrpInstance): readonly TrackerDelays[] {
  const delays: TrackerDelays[] = [vrrp];
  for (const item of vrrp.track)
    if ('script' in item) delays.push(getScriptDelays(item));
    else if (item.weight !== 0) delays.push({ trackerDelayMs: 0 });
  return delays;
}

function findMemberLink(scope: Resolver, { node, device }: VrrpMember): Link | undefined {
  return getLinks(getNode(scope, node)).find(({ name }) => name === device);
}

/**
 * Sorts members by descending priority, then by descending advert source address, which in IPv6 is the link-local
 * address (RFC 5798 §6.4.3).
 */
function sortByElectionOrder(scope: Resolver, members: readonly VrrpMember[], family: 4 | 6): readonly VrrpMember[] {
  const getSourceAddress = (member: VrrpMember) => {
    const link = findMemberLink(scope, member);
    const linkAddress = link?.addresses.find((a) => getAddressFamily(a.address) === family)?.address;
    return parseAddress((family === 6 ? link && macToLinkLocal(link.mac) : linkAddress) ?? '')?.value ?? 0n;
  };
  return members.toSorted((a, b) => b.priority - a.priority || (getSourceAddress(a) < getSourceAddress(b) ? 1 : -1));
}

/** Returns a node's link to a segment: one with an address of the segment, and a bond rather than its slaves. */
function findSegmentLink({ segments }: Resolver, node: LabNode, segment: string): Link | undefined {
  const isOnSegment = ({ address }: HostAddress) =>
    segments.get(segment)?.some((s) => subnetContains(s, requireAddress(address)));
  return (
    getLinks(node).find(({ addresses }) => addresses.some(isOnSegment)) ??
    node.interfaces.find((i) => i.segment === segment && i.addresses.length > 0)
  );
}

/**
 * Resolves the virtual addresses from service names and literal addresses. A literal that equals a VIP sets that VIP's
 * prefix length.
 */
function resolveVirtualAddresses(parent: Resolver, name: string, raw: RawVrrp) {
  const services = listServices(parent.lab);
  const prefixes = new Map<string, number>();
  const serviceNames: string[] = [];
  const earlier = listEarlierEntries(parent.raw.vrrp, name);
  for (const [text, scope] of parent.at('addresses').listItems(raw.addresses)) {
    const cidr = parseSubnet(text);
    const address = cidr?.address ?? parseAddress(text);
    const vip = address?.text ?? scope.resolveServiceName(text)?.vip;
    if (!vip) {
      if (scope.isInvalidEntry('services', text)) serviceNames.push(text);
      continue;
    }
    if (address) scope.validateAssignable(address, cidr);
    if (address && !services.some((s) => s.vip === vip)) {
      // Every segment has the link-local subnet, and may have the same address in it (RFC 4007 §11).
      const isLocal = isLinkLocal(address) && !scope.findSubnet(address);
      const scoped = isLocal ? { ...address, text: `${vip}%${raw.on}` } : address;
      scope.claimAddress(scoped, `an address of VRRP instance "${name}"`);
      if (!isLocal && !scope.findSubnet(address) && !mayBeAnnounced(scope, vip))
        scope.reject(`${vip} is outside every segment; no node can reach it`);
    } else {
      // Two instances could put the VIP on two directors at the same time.
      const other = earlier.find(([, v]) => v.addresses.some((item) => findItemAddress(item, services) === vip));
      if (other) scope.reject(`instance "${other[0]}" already manages ${vip}`);
    }
    if (serviceNames.includes(text)) scope.reject(`"${text}" is listed twice`);
    if (!address) serviceNames.push(text);
    if (address || !prefixes.has(vip)) prefixes.set(vip, cidr?.prefix ?? getHostPrefix(getAddressFamily(vip)));
  }
  // All services on a virtual address fail over with it.
  const others = services.filter((s) => prefixes.has(s.vip) && !serviceNames.includes(s.name)).map((s) => s.name);
  const addresses = [...prefixes].map(([address, prefix]) => ({ address, prefix }));
  return { addresses, serviceNames: [...serviceNames, ...others] };
}

/**
 * Reports a director whose VRRP interface has no address in a required family. Adverts need a source address (IPv4 for
 * a mixed instance). Virtual addresses on another interface's subnet are ignored.
 */
function validateAddressFamilies(scope: Resolver, member: VrrpMember, family: 4 | 6, addresses: HostAddress[]): void {
  const node = getNode(scope, member.node);
  const onDevice = addresses.filter((a) => getVrrpAddressDevice(node, member, a.address) === member.device);
  for (const required of new Set([family, ...onDevice.map((a) => getAddressFamily(a.address))])) {
    if (findMemberLink(scope, member)?.addresses.some((a) => getAddressFamily(a.address) === required)) continue;
    const purpose =
      required === family ? ' to send adverts from' : `, but this instance has a virtual IPv${required} address there`;
    const message = `"${node.name}" has no IPv${required} address on this segment${purpose}`;
    scope.rejectKey(['priorities', node.name], message);
  }
}

function validateMulticastGroup(scope: Resolver, name: string, { group, unicast }: RawVrrp): void {
  if (group === undefined) return;
  if (unicast) scope.rejectKey('unicast adverts do not use a multicast group; remove unicast or group');
  if (!isInNetwork(group, '224.0.0.0/4')) scope.reject(`${group} is not a multicast address (224.0.0.0/4)`);
  const instances = Object.entries(scope.raw.vrrp ?? {});
  const other = instances.find(([n, v]) => !v.unicast && v.group !== group && (n < name || v.group === undefined));
  if (other)
    scope.reject(
      `instance "${other[0]}" uses a different group; keepalived has one multicast group for all instances (vrrp_mcast_group4)`,
    );
}

function resolveTracks(parent: Resolver, { track = [] }: RawVrrp, members: readonly VrrpMember[]): VrrpTrack[] {
  return track.map((raw, i) => {
    const { script, segment = '', weight = 0, interval: intervalMs = 1000, rise = 1, fall = 1 } = raw;
    if (script) return { weight, script, intervalMs, rise, fall };
    const scope = parent.at('track', i);
    for (const key of ['interval', 'rise', 'fall'] as const)
      if (raw[key]) scope.rejectKey(key, `a segment is watched continuously; \`${key}\` is for scripts only`);
    if (track.findIndex((t) => t.segment === segment) < i)
      scope.reject('segment', `"${segment}" is already tracked; keepalived ignores the duplicate`);
    const devices = members.flatMap(({ node }) => {
      const link = findSegmentLink(scope, getNode(scope, node), segment);
      const suggestion = didYouMean(segment, scope.segments.keys());
      if (!link) scope.reject('segment', `director "${node}" is not on segment "${segment}"${suggestion}`);
      return link ? { node, device: link.name } : [];
    });
    return { weight, segment, devices };
  });
}

type ScriptTimers = Record<'intervalMs' | 'rise' | 'fall', number> & { readonly timeoutMs?: number | undefined };

/**
 * The wait for the next run, then `rise` or `fall` runs that may each time out (vrrp_script in keepalived.conf(5)).
 * keepalived skips a run that is due before or at the timeout (findings/keepalived-timeout-skips-next-run.sh).
 */
function maxScriptDelayMs({ intervalMs, timeoutMs = intervalMs, rise, fall }: ScriptTimers): number {
  const periodMs = (Math.floor(timeoutMs / intervalMs) + 1) * intervalMs;
  const runMs = Math.max(intervalMs, timeoutMs);
  return intervalMs + Math.max(rise * runMs, (fall - 1) * periodMs + runMs);
}

/** Returns how long a script takes to change state. Without a timeout, that is the wait for a run, and then `rise` or `fall` runs. */
export function getScriptDelays(timers: ScriptTimers): TrackerDelays {
  const { intervalMs, rise, fall } = timers;
  return { trackerDelayMs: maxScriptDelayMs(timers), promptTrackerDelayMs: (Math.max(rise, fall) + 1) * intervalMs };
}
