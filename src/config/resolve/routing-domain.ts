import { getAddressFamily } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Bfd, DomainBase } from '../../core/model/ospf.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import type { RawLab } from '../schema/raw-service.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';

/** An OSPF or BGP domain as written in the lab file. */
type RawDomain = NonNullable<RawLab['ospf']>[string] | NonNullable<RawLab['bgp']>[string];

/** Returns the address family of a domain's first VIP. Defaults to IPv4. */
export function getDomainFamily(raw: RawDomain, services: readonly VirtualService[]): 4 | 6 {
  const first = services.find((s) => s.name === raw.addresses[0]);
  return first ? getAddressFamily(first.vip) : 4;
}

/** Reports unknown segments and services, and VIPs of mixed address families. */
export function validateDomainReferences(
  resolver: Resolver,
  raw: RawDomain,
  services: readonly VirtualService[],
  path: YamlPath,
): void {
  for (const [i, segment] of raw.on.entries()) {
    if (!resolver.segments.has(segment) && !resolver.isInvalidEntry(`segments.${segment}`))
      resolver.reportError(
        [...path, 'on', i],
        `there is no segment "${segment}"${didYouMean(segment, resolver.segments.keys())}`,
      );
    if (raw.on.indexOf(segment) !== i) resolver.reportError([...path, 'on', i], `segment "${segment}" is listed twice`);
  }
  const names = services.map((s) => s.name);
  const family = getDomainFamily(raw, services);
  for (const [i, name] of raw.addresses.entries()) {
    const service = services.find((s) => s.name === name);
    if (!service && !resolver.isInvalidEntry(`services.${name}`))
      resolver.reportError([...path, 'addresses', i], `there is no service "${name}"${didYouMean(name, names)}`);
    if (service && getAddressFamily(service.vip) !== family)
      resolver.reportError(
        [...path, 'addresses', i],
        `VIP ${service.vip} is IPv${getAddressFamily(service.vip)}, but the preceding VIPs are IPv${family}; use one domain per address family`,
      );
  }
}

/** Returns the services that a domain lists, plus all others that share their VIPs. */
export function resolveAnnouncedServices(
  { addresses }: RawDomain,
  services: readonly VirtualService[],
): readonly string[] {
  const vips = services.filter((s) => addresses.includes(s.name)).map((s) => s.vip);
  const others = services.filter((s) => vips.includes(s.vip) && !addresses.includes(s.name));
  return [...addresses, ...others.map((s) => s.name)];
}

/** Resolves a domain's BFD settings, if any. */
export function resolveBfd({ bfd }: Pick<RawDomain, 'bfd'>): { readonly bfd?: Bfd } {
  return bfd ? { bfd: { intervalMs: durationToMs(bfd.interval ?? '300ms'), multiplier: bfd.multiplier ?? 3 } } : {};
}

/** Returns the domains declared before `name` in a section. */
export function getEarlierDomains<T>(
  section: Readonly<Record<string, T>> | undefined,
  name: string,
): readonly [string, T][] {
  const entries = Object.entries(section ?? {});
  return entries.slice(
    0,
    Math.max(
      0,
      entries.findIndex(([other]) => other === name),
    ),
  );
}

/** Returns whether a domain's VIPs are IPv6, based on the unresolved lab file. */
export function isIpv6Domain(resolver: Resolver, { addresses: [first = ''] }: RawDomain): boolean {
  return resolver.raw.services?.[first]?.vip.includes(':') === true;
}

/** Reports segments that already belong to an earlier domain of the same address family. */
export function reportSharedSegments(
  resolver: Resolver,
  raw: RawDomain,
  others: readonly [string, RawDomain][],
  path: YamlPath,
): void {
  for (const [i, segment] of raw.on.entries()) {
    const other = others.find(
      ([, o]) => o.on.includes(segment) && isIpv6Domain(resolver, o) === isIpv6Domain(resolver, raw),
    );
    if (other) resolver.reportError([...path, 'on', i], `segment "${segment}" already belongs to domain "${other[0]}"`);
  }
}

/** Returns the directors and routers on a domain's segments. Reports an error if either is missing. */
export function resolveDomainPeers(
  resolver: Resolver,
  raw: RawDomain,
  nodes: readonly LabNode[],
  path: YamlPath,
): Pick<DomainBase, 'members' | 'routers' | 'standbyRanks'> {
  const findAttached = (kind: LabNode['kind']) =>
    nodes.filter((n) => n.kind === kind && n.interfaces.some((i) => raw.on.includes(i.segment))).map((n) => n.name);
  const members = findAttached('director');
  const routers = findAttached('switch');
  if (!resolver.isIncomplete('nodes') && members.length === 0)
    resolver.reportError([...path, 'on'], 'no director is on these segments');
  if (!resolver.isIncomplete('nodes') && routers.length === 0)
    resolver.reportError([...path, 'on'], 'no router is on these segments; add a node of kind switch to them');
  const { standby = [] } = raw;
  for (const [i, name] of standby.entries())
    if (!members.includes(name) && !resolver.isIncomplete('nodes'))
      resolver.reportError(
        [...path, 'standby', i],
        `"${name}" is not a director on these segments${didYouMean(name, members)}`,
      );
  if (standby[0] && members.every((name) => standby.includes(name)))
    resolver.reportError([...path, 'standby'], 'every director is a standby; leave out the primary one');
  return {
    members,
    routers,
    ...(standby[0] && { standbyRanks: Object.fromEntries(standby.map((name, i) => [name, i + 1])) }),
  };
}
