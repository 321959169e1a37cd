import { bestOf, familyOf, holdingDevice, type Link, linksOf } from '../model/lookup.ts';
import type { HostAddress, LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { OWNER, type VrrpInstance, type VrrpMember, type VrrpTrack } from '../model/vrrp.ts';
import { didYouMean } from '../nearest.ts';
import { contains, isLinkLocal, linkLocalOf, parseAddress, parseSubnet } from '../net/cidr.ts';
import { ms } from '../net/duration.ts';
import { reportUnusable } from './resolve-address.ts';
import { resolveIpvlan } from './resolve-ipvlan.ts';
import type { Resolver } from './resolver.ts';
import type { RawLab } from './schema.ts';
import type { YamlPath } from './source.ts';

type RawVrrp = NonNullable<RawLab['vrrp']>[string];

/** The VRRPv3 interval field holds 12 bits of centiseconds (RFC 5798 §5.2.7). */
const MOST_ADVERT_3 = 40_950;

/** Resolves one entry of the `vrrp` section. */
export function resolveVrrp(
  r: Resolver,
  name: string,
  nodes: readonly LabNode[],
  services: readonly Service[],
): VrrpInstance {
  const raw = r.raw.vrrp?.[name] as RawVrrp;
  const path = ['vrrp', name];
  const known = r.segments.has(raw.on);
  if (!known && !r.isDropped(`segments.${raw.on}`))
    r.wrong([...path, 'on'], `there is no segment "${raw.on}"${didYouMean(raw.on, r.segments.keys())}`);
  const members = resolveMembers(r, raw, nodes, path);
  const { addresses, moved } = resolveAddresses(r, name, raw, services, path);
  const families = new Set(addresses.map((a) => familyOf(a.address)));
  const first = addresses[0] && familyOf(addresses[0].address);
  const family = first === 6 && (raw.version === 3 || !families.has(4)) ? 6 : 4;
  const version = raw.version === 3 || (raw.version === undefined && family === 6) ? 3 : 2;
  // An IPv4 and an IPv6 instance are two virtual routers, whatever their ids (RFC 5798 §5.2.3).
  const twin = Object.entries(r.raw.vrrp ?? {}).find(
    ([other, v]) => other < name && v.on === raw.on && v.id === raw.id && advertFamily(v, services) === family,
  );
  if (twin) r.wrong([...path, 'id'], `instance "${twin[0]}" already has id ${raw.id} on segment "${raw.on}"`);
  if (families.size > 1 && (raw.vmac || raw.ipvlan))
    r.wrong([...path, 'addresses'], 'with vmac or ipvlan, IPv4 and IPv6 addresses need separate instances');
  if (raw.version === 2 && family === 6) r.wrong([...path, 'version'], 'VRRP for IPv6 needs version 3 (RFC 5798)');
  if (raw.password !== undefined && version === 3)
    r.wrong([...path, 'password'], 'VRRP version 3 has no authentication (RFC 5798 §9); remove the password', 'key');
  const advert = ms(raw.advert ?? '1s');
  if (version === 2 && advert % 1000 !== 0)
    r.wrong([...path, 'advert'], 'VRRP version 2 needs whole seconds; add version: 3 for shorter advert intervals');
  if (version === 3 && advert > MOST_ADVERT_3)
    r.wrong(
      [...path, 'advert'],
      `the advert interval of VRRP version 3 is at most ${MOST_ADVERT_3 / 1000}s (RFC 5798)`,
    );
  if (raw.syncdaemon) reportDaemon(r, name, raw, path);
  if (raw.promote && (raw.vmac || raw.ipvlan))
    r.wrong(
      [...path, 'promote'],
      'keepalived already promotes secondary addresses on vmac and ipvlan devices; remove promote',
      'key',
    );
  reportOwner(r, raw, members, path);
  for (const member of members) reportFamilies(r, member, { family, addresses }, nodes, path);
  if (raw.group !== undefined) reportGroup(r, name, raw, path);
  return {
    name,
    segment: raw.on,
    id: raw.id,
    version,
    advert,
    members: byElection(resolveIpvlan(r, name, raw, members), nodes, family),
    addresses: [...addresses].sort(
      (a, b) => Number(familyOf(a.address) !== family) - Number(familyOf(b.address) !== family),
    ),
    services: moved,
    unicast: raw.unicast ?? false,
    preempt: raw.preempt !== false,
    preemptDelay: typeof raw.preempt === 'string' ? ms(raw.preempt) : 0,
    // The startup delay is a global setting in keepalived.
    startupDelay: Math.max(0, ...Object.values(r.raw.vrrp ?? {}).map((v) => ms(v.startup ?? '0s'))),
    refresh: ms(raw.refresh ?? '0s'),
    syncDaemon: raw.syncdaemon ?? false,
    track: (raw.track ?? []).flatMap(
      (t, i, all) => resolveTrack(r, t, all.slice(0, i), members, nodes, [...path, 'track', i]) ?? [],
    ),
    ...(raw.password === undefined ? {} : { password: raw.password }),
    ...(raw.group === undefined ? {} : { group: raw.group }),
    ...(raw.sync === undefined ? {} : { sync: raw.sync }),
    ...(raw.promote ? { promote: true } : {}),
    ...(raw.vmac ? { vmac: raw.vmac === true ? 'whole' : raw.vmac } : {}),
  };
}

/** Returns the address family of adverts: IPv6 if all addresses are IPv6, or in version 3 if the first one is. */
function advertFamily({ addresses, version }: RawVrrp, services: readonly Service[]): 4 | 6 {
  const families = addresses.map(
    (text) =>
      parseAddress(text.split('/')[0] ?? '')?.family ?? familyOf(services.find((s) => s.name === text)?.vip ?? ''),
  );
  return families.includes(4) && !(version === 3 && families[0] === 6) ? 4 : 6;
}

/** Track weights cannot raise a priority above this (vrrp_set_effective_priority in keepalived's vrrp_scheduler.c). */
const HIGHEST = 254;

function resolveMembers(r: Resolver, raw: RawVrrp, nodes: readonly LabNode[], path: YamlPath): VrrpMember[] {
  const more = (raw.track ?? []).reduce((sum, { weight = 0 }) => sum + Math.max(0, weight), 0);
  const members = Object.entries(raw.priorities).flatMap(([node, priority]): VrrpMember[] => {
    const director = r.lookup(nodes, node, 'director', [...path, 'priorities', node], 'key');
    if (!director || !r.segments.has(raw.on)) return [];
    const link = linkOn(r, director, raw.on);
    if (!link) {
      r.wrong(
        [...path, 'priorities', node],
        `director "${node}" is not on segment "${raw.on}", and VRRP works only within one segment; use ospf or bgp for directors on different segments`,
        'key',
      );
      return [];
    }
    const best = priority === OWNER ? OWNER : Math.min(HIGHEST, priority + more);
    return [{ node, priority: best, configured: priority, device: link.name }];
  });
  return members;
}

/** Reports a second address owner, and options that have no effect on an owner (RFC 5798 §5.2.4). */
function reportOwner(r: Resolver, raw: RawVrrp, members: readonly VrrpMember[], path: YamlPath): void {
  const [owner, second] = members.filter((m) => m.priority === OWNER);
  if (!owner) return;
  if (second)
    r.wrong(
      [...path, 'priorities', second.node],
      `"${owner.node}" already has priority ${OWNER}, and there can be only one address owner; use at most ${HIGHEST}`,
    );
  if (raw.preempt !== undefined && raw.preempt !== true)
    r.wrong(
      [...path, 'preempt'],
      `"${owner.node}" has priority ${OWNER}, so it always preempts immediately; use at most ${HIGHEST}, or remove preempt`,
      'key',
    );
  for (const [i, { weight }] of (raw.track ?? []).entries())
    if (weight !== undefined)
      r.wrong(
        [...path, 'track', i, 'weight'],
        `"${owner.node}" has priority ${OWNER}, which weights do not affect; use at most ${HIGHEST}, or remove the weight`,
        'key',
      );
}

/** Records, for each instance, the other members that are the preferred master elsewhere in its sync group. */
export function withRivals(all: readonly VrrpInstance[]): readonly VrrpInstance[] {
  return all.map((own) => {
    const group = all.filter((v) => v.sync !== undefined && v.sync === own.sync);
    const best = group.flatMap((v) => bestOf(v).map((m) => m.node));
    const names = bestOf(own).map((m) => m.node);
    const rivals = own.members.map((m) => m.node).filter((name) => best.includes(name) && !names.includes(name));
    return rivals.length > 0 ? { ...own, rivals } : own;
  });
}

/**
 * Sorts members by descending priority, then by descending advert source address, which in IPv6 is the link-local
 * address (RFC 5798 §6.4.3).
 */
function byElection(members: readonly VrrpMember[], nodes: readonly LabNode[], family: 4 | 6): readonly VrrpMember[] {
  const source = ({ node, device }: VrrpMember) => {
    const link = linksOf(nodes.find((n) => n.name === node) ?? { interfaces: [], devices: [] }).find(
      (l) => l.name === device,
    );
    const own = link?.addresses.find((a) => familyOf(a.address) === family)?.address;
    return parseAddress((family === 6 ? link && linkLocalOf(link.mac) : own) ?? '')?.value ?? 0n;
  };
  return [...members].sort((a, b) => b.priority - a.priority || (source(a) < source(b) ? 1 : -1));
}

/**
 * Returns the link that a node uses on a segment: one with an address of the segment, and a bond rather than its
 * slaves.
 */
function linkOn(r: Resolver, node: LabNode, segment: string): Link | undefined {
  const subnets = r.segments.get(segment) ?? [];
  const speaks = (link: Link) =>
    link.addresses.some(({ address }) => {
      const own = parseAddress(address);
      return own !== undefined && subnets.some((s) => contains(s, own));
    });
  return linksOf(node).find(speaks) ?? node.interfaces.find((i) => i.segment === segment && i.addresses.length > 0);
}

/**
 * Resolves the virtual addresses from service names and literal addresses. A literal that equals a VIP sets that VIP's
 * prefix length.
 */
function resolveAddresses(
  r: Resolver,
  name: string,
  raw: RawVrrp,
  services: readonly Service[],
  path: YamlPath,
): { addresses: readonly HostAddress[]; moved: readonly string[] } {
  const vips = new Map<string, HostAddress>();
  const moved: string[] = [];
  for (const [i, text] of raw.addresses.entries()) {
    const at = [...path, 'addresses', i];
    const placed = parseSubnet(text);
    const address = placed?.address ?? parseAddress(text);
    if (!address) {
      const service = services.find((s) => s.name === text);
      const names = services.map((s) => s.name);
      if (service) {
        reportMover(r, name, service.vip, services, at);
        if (moved.includes(text)) r.wrong(at, `"${text}" is listed twice`);
        moved.push(text);
        if (!vips.has(service.vip)) vips.set(service.vip, { address: service.vip, prefix: whole(service.vip) });
      } else if (r.isDropped(`services.${text}`)) moved.push(text);
      else r.wrong(at, `there is no service "${text}"${didYouMean(text, names)}`);
      continue;
    }
    const ofService = services.some((s) => s.vip === address.text);
    reportUnusable(r, address, at, placed);
    // Every segment has the link-local subnet, and may have the same address in it (RFC 4007 §11).
    const isLocal = isLinkLocal(address) && !r.subnetOf(address);
    if (ofService) reportMover(r, name, address.text, services, at);
    else {
      const placedOn = isLocal ? { ...address, text: `${address.text}%${raw.on}` } : address;
      r.claim(placedOn, at, `an address of VRRP instance "${name}"`);
      if (!isLocal && !r.subnetOf(address) && !r.incomplete('segments'))
        r.wrong(at, `${address.text} is outside every segment; no node can reach it`);
    }
    vips.set(address.text, { address: address.text, prefix: placed?.prefix ?? whole(address.text) });
  }
  // All services on a virtual address fail over with it.
  const others = services.filter((s) => vips.has(s.vip) && !moved.includes(s.name)).map((s) => s.name);
  return { addresses: [...vips.values()], moved: [...moved, ...others] };
}

/** Reports a VIP that an earlier instance also manages, which could put it on two directors at the same time. */
function reportMover(r: Resolver, name: string, vip: string, services: readonly Service[], at: YamlPath): void {
  const all = Object.entries(r.raw.vrrp ?? {});
  const before = all.slice(
    0,
    all.findIndex(([other]) => other === name),
  );
  const moves = (text: string) =>
    services.some((s) => s.vip === vip && s.name === text) || parseAddress(text.split('/')[0] ?? '')?.text === vip;
  const other = before.find(([, v]) => v.addresses.some(moves));
  if (other) r.wrong(at, `instance "${other[0]}" already manages ${vip}`);
}

function whole(address: string): number {
  return familyOf(address) === 4 ? 32 : 128;
}

/** Reports a second pair of sync daemons: the kernel has one pair, on one device. */
function reportDaemon(r: Resolver, name: string, raw: RawVrrp, path: YamlPath): void {
  const other = Object.entries(r.raw.vrrp ?? {}).find(([n, v]) => n < name && v.syncdaemon && v.on !== raw.on);
  if (other)
    r.wrong(
      [...path, 'syncdaemon'],
      `instance "${other[0]}" has its sync daemon on segment "${other[1].on}", and a director has only one sync daemon; put both instances on one segment`,
    );
}

/**
 * Reports a director whose VRRP interface has no address in a required family. Adverts need a source address (IPv4 for
 * a mixed instance). Virtual addresses on another interface's subnet are ignored.
 */
function reportFamilies(
  r: Resolver,
  member: VrrpMember,
  { family, addresses }: { readonly family: 4 | 6; readonly addresses: readonly HostAddress[] },
  nodes: readonly LabNode[],
  path: YamlPath,
): void {
  const { node: name, device } = member;
  const node = nodes.find((n) => n.name === name);
  const own =
    node &&
    linksOf(node)
      .find((l) => l.name === device)
      ?.addresses.map((a) => familyOf(a.address));
  const here = addresses.filter((a) => node && holdingDevice(node, member, a.address) === device);
  for (const moved of new Set([family, ...here.map((a) => familyOf(a.address))]))
    if (own && !own.includes(moved))
      r.wrong(
        [...path, 'priorities', name],
        `"${name}" has no IPv${moved} address on this segment${moved === family ? ' to send adverts from' : `, but this instance has a virtual IPv${moved} address there`}`,
        'key',
      );
}

function reportGroup(r: Resolver, name: string, raw: RawVrrp, path: YamlPath): void {
  const group = parseAddress(raw.group ?? '');
  if (raw.unicast === true)
    r.wrong([...path, 'group'], 'unicast adverts do not use a multicast group; remove unicast or group', 'key');
  if (group && (group.family !== 4 || group.value >> 28n !== 0xen))
    r.wrong([...path, 'group'], `${raw.group} is not a multicast address (224.0.0.0/4)`);
  const other = Object.entries(r.raw.vrrp ?? {}).find(
    ([n, v]) => v.unicast !== true && v.group !== raw.group && (n < name || v.group === undefined),
  );
  if (other)
    r.wrong(
      [...path, 'group'],
      `instance "${other[0]}" uses a different group; keepalived has one multicast group for all instances (vrrp_mcast_group4)`,
    );
}

function resolveTrack(
  r: Resolver,
  raw: NonNullable<RawVrrp['track']>[number],
  earlier: NonNullable<RawVrrp['track']>,
  members: readonly VrrpMember[],
  nodes: readonly LabNode[],
  path: YamlPath,
): VrrpTrack | undefined {
  const weight = raw.weight ?? 0;
  for (const word of ['interval', 'rise', 'fall'] as const)
    if (raw.segment !== undefined && raw[word] !== undefined)
      r.wrong([...path, word], `a segment is watched continuously; \`${word}\` is for scripts only`, 'key');
  if (raw.script !== undefined) {
    const { script, interval: every, rise = 1, fall = 1 } = raw;
    return { weight, script, every: ms(every ?? '1s'), rise, fall };
  }
  const { segment } = raw;
  if (segment === undefined) return undefined;
  const twin = earlier.findIndex((t) => t.segment === segment);
  if (twin >= 0) r.wrong([...path, 'segment'], `"${segment}" is already tracked; keepalived ignores the duplicate`);
  const devices: { node: string; device: string }[] = [];
  for (const { node: name } of members) {
    const node = nodes.find((n) => n.name === name);
    const link = node && linkOn(r, node, segment);
    if (link) devices.push({ node: name, device: link.name });
    else if (node && !r.incomplete('segments'))
      r.wrong(
        [...path, 'segment'],
        `director "${name}" is not on segment "${segment}"${didYouMean(segment, r.segments.keys())}`,
      );
  }
  return { weight, segment, devices };
}
