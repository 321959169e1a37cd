import type { BgpDomain } from '../model/bgp.ts';
import { familyOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import { ms } from '../net/duration.ts';
import { announced, before, bfdOf, endsOf, familyOfDomain, reportNames, reportShared } from './resolve-domain.ts';
import type { Resolver } from './resolver.ts';
import type { RawLab } from './schema.ts';
import type { YamlPath } from './source.ts';

type RawBgp = NonNullable<RawLab['bgp']>[string];

/** Resolves one entry of the `bgp` section. */
export function resolveBgp(
  r: Resolver,
  name: string,
  nodes: readonly LabNode[],
  services: readonly Service[],
): BgpDomain {
  const raw = r.raw.bgp?.[name] as RawBgp;
  const path = ['bgp', name];
  reportNames(r, raw, services, path);
  reportTwins(r, name, raw, path);
  const hold = ms(raw.hold ?? '180s');
  const keepalive = raw.keepalive === undefined ? Math.max(1000, 1000 * Math.floor(hold / 3000)) : ms(raw.keepalive);
  if (keepalive * 3 > hold)
    r.wrong(
      [...path, raw.keepalive === undefined ? 'hold' : 'keepalive'],
      `the hold time must be at least three keepalive intervals (RFC 4271 §4.4); it is ${hold / 1000} s`,
    );
  const family = familyOfDomain(raw, services);
  const ends = endsOf(r, raw, nodes, path);
  for (const node of nodes.filter((n) => [...ends.members, ...ends.routers].includes(n.name)))
    for (const card of node.interfaces.filter((i) => raw.on.includes(i.segment)))
      if (!card.addresses.some((a) => familyOf(a.address) === family))
        r.wrong(
          [...path, 'on', raw.on.indexOf(card.segment)],
          `"${node.name}" has no IPv${family} address on "${card.segment}"; the BGP session needs one because the VIPs are IPv${family}`,
        );
  return {
    name,
    family,
    segments: raw.on,
    as: raw.as,
    peer: raw.peer ?? raw.as,
    keepalive,
    hold,
    ...ends,
    services: announced(raw, services),
    ...bfdOf(raw),
  };
}

/** Reports conflicts with earlier domains: a shared segment in the same address family, or different AS numbers. */
function reportTwins(r: Resolver, name: string, raw: RawBgp, path: YamlPath): void {
  const others = before(r.raw.bgp, name);
  reportShared(r, raw, others, path);
  for (const [other, { as, peer }] of others)
    if (as !== raw.as || (peer ?? as) !== (raw.peer ?? raw.as))
      r.wrong(
        [...path, 'as'],
        `domain "${other}" uses different AS numbers; a node must use the same AS in all domains`,
      );
}
