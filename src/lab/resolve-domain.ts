import { familyOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Bfd } from '../model/ospf.ts';
import type { Service } from '../model/service.ts';
import { didYouMean } from '../nearest.ts';
import { ms } from '../net/duration.ts';
import type { Resolver } from './resolver.ts';
import type { RawLab } from './schema.ts';
import type { YamlPath } from './source.ts';

/** An OSPF or BGP domain as written in the lab file. */
type RawDomain = NonNullable<RawLab['ospf']>[string] | NonNullable<RawLab['bgp']>[string];

/** Returns the address family of a domain's first VIP. Defaults to IPv4. */
export function familyOfDomain(raw: RawDomain, services: readonly Service[]): 4 | 6 {
  const first = services.find((s) => s.name === raw.addresses[0]);
  return first ? familyOf(first.vip) : 4;
}

/** Reports unknown segments and services, and VIPs of mixed address families. */
export function reportNames(r: Resolver, raw: RawDomain, services: readonly Service[], path: YamlPath): void {
  for (const [i, segment] of raw.on.entries()) {
    if (!r.segments.has(segment) && !r.isDropped(`segments.${segment}`))
      r.wrong([...path, 'on', i], `there is no segment "${segment}"${didYouMean(segment, r.segments.keys())}`);
    if (raw.on.indexOf(segment) !== i) r.wrong([...path, 'on', i], `segment "${segment}" is listed twice`);
  }
  const names = services.map((s) => s.name);
  const family = familyOfDomain(raw, services);
  for (const [i, name] of raw.addresses.entries()) {
    const service = services.find((s) => s.name === name);
    if (!service && !r.isDropped(`services.${name}`))
      r.wrong([...path, 'addresses', i], `there is no service "${name}"${didYouMean(name, names)}`);
    if (service && familyOf(service.vip) !== family)
      r.wrong(
        [...path, 'addresses', i],
        `VIP ${service.vip} is IPv${familyOf(service.vip)}, but the preceding VIPs are IPv${family}; use one domain per address family`,
      );
  }
}

/** Returns the services that a domain lists, plus all others that share their VIPs. */
export function announced({ addresses }: RawDomain, services: readonly Service[]): readonly string[] {
  const vips = services.filter((s) => addresses.includes(s.name)).map((s) => s.vip);
  const others = services.filter((s) => vips.includes(s.vip) && !addresses.includes(s.name));
  return [...addresses, ...others.map((s) => s.name)];
}

/** Resolves a domain's BFD settings, if any. */
export function bfdOf({ bfd }: RawDomain): { readonly bfd?: Bfd } {
  return bfd ? { bfd: { every: ms(bfd.interval ?? '300ms'), misses: bfd.multiplier ?? 3 } } : {};
}

/** Returns the domains declared before `name` in a section. */
export function before<T>(section: Readonly<Record<string, T>> | undefined, name: string): readonly [string, T][] {
  const all = Object.entries(section ?? {});
  return all.slice(
    0,
    all.findIndex(([other]) => other === name),
  );
}

/** Returns whether a domain's VIPs are IPv6, based on the unresolved lab file. */
export function isSix(r: Resolver, { addresses: [first = ''] }: RawDomain): boolean {
  return r.raw.services?.[first]?.vip.includes(':') === true;
}

/** Reports segments that already belong to an earlier domain of the same address family. */
export function reportShared(
  r: Resolver,
  raw: RawDomain,
  others: readonly [string, RawDomain][],
  path: YamlPath,
): void {
  for (const [i, segment] of raw.on.entries()) {
    const other = others.find(([, o]) => o.on.includes(segment) && isSix(r, o) === isSix(r, raw));
    if (other) r.wrong([...path, 'on', i], `segment "${segment}" already belongs to domain "${other[0]}"`);
  }
}

/** Returns the directors and routers on a domain's segments. Reports an error if either is missing. */
export function endsOf(
  r: Resolver,
  raw: RawDomain,
  nodes: readonly LabNode[],
  path: YamlPath,
): { readonly members: readonly string[]; readonly routers: readonly string[] } {
  const on = (kind: LabNode['kind']) =>
    nodes.filter((n) => n.kind === kind && n.interfaces.some((i) => raw.on.includes(i.segment))).map((n) => n.name);
  const [members, routers] = [on('director'), on('switch')];
  if (!r.incomplete('nodes') && members.length === 0) r.wrong([...path, 'on'], 'no director is on these segments');
  if (!r.incomplete('nodes') && routers.length === 0)
    r.wrong([...path, 'on'], 'no router is on these segments; add a node of kind switch to them');
  return { members, routers };
}
