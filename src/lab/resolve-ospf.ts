import type { LabNode } from '../model/node.ts';
import type { OspfDomain } from '../model/ospf.ts';
import type { Service } from '../model/service.ts';
import { ms } from '../net/duration.ts';
import {
  announced,
  before,
  bfdOf,
  endsOf,
  familyOfDomain,
  isSix,
  reportNames,
  reportShared,
} from './resolve-domain.ts';
import type { Resolver } from './resolver.ts';
import type { RawLab } from './schema.ts';
import type { YamlPath } from './source.ts';

type RawOspf = NonNullable<RawLab['ospf']>[string];

/** Default minimum time between updates of an LSA (RFC 2328, MinLSInterval). */
const THROTTLE = '5s';

/** Resolves one entry of the `ospf` section. */
export function resolveOspf(
  r: Resolver,
  name: string,
  nodes: readonly LabNode[],
  services: readonly Service[],
): OspfDomain {
  const raw = r.raw.ospf?.[name] as RawOspf;
  const path = ['ospf', name];
  reportNames(r, raw, services, path);
  reportTwins(r, name, raw, path);
  const [hello, dead] = [ms(raw.hello ?? '10s'), ms(raw.dead ?? '40s')];
  if (dead < 2 * hello)
    r.wrong([...path, 'dead'], `the dead interval must be at least two hello intervals (hello ${hello / 1000} s)`);
  const ends = endsOf(r, raw, nodes, path);
  const speakers = nodes.filter((n) => [...ends.members, ...ends.routers].includes(n.name));
  return {
    name,
    family: familyOfDomain(raw, services),
    segments: raw.on,
    shared: raw.on.filter((s) => speakers.filter((n) => n.interfaces.some((i) => i.segment === s)).length > 2),
    area: raw.area ?? '0.0.0.0',
    hello,
    dead,
    throttle: ms(raw.throttle ?? THROTTLE),
    ...ends,
    services: announced(raw, services),
    ...bfdOf(raw),
  };
}

/** Reports conflicts with earlier domains: a shared segment or a different throttle. */
function reportTwins(r: Resolver, name: string, raw: RawOspf, path: YamlPath): void {
  const others = before(r.raw.ospf, name);
  reportShared(r, raw, others, path);
  const first = others.find(([, o]) => isSix(r, o) === isSix(r, raw));
  if (first && ms(first[1].throttle ?? THROTTLE) !== ms(raw.throttle ?? THROTTLE))
    r.wrong(
      [...path, 'throttle'],
      `domain "${first[0]}" uses ${first[1].throttle ?? THROTTLE}; a router must use the same throttle in all domains`,
      raw.throttle === undefined ? 'key' : 'value',
    );
}
