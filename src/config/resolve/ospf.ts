import type { LabNode } from '../../core/model/node.ts';
import type { OspfDomain } from '../../core/model/ospf.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { durationToMs } from '../../core/net/duration.ts';
import type { RawLab } from '../schema/raw-service.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';
import {
  getDomainFamily,
  getEarlierDomains,
  isIpv6Domain,
  reportSharedSegments,
  resolveAnnouncedServices,
  resolveBfd,
  resolveDomainPeers,
  validateDomainReferences,
} from './routing-domain.ts';

type RawOspf = NonNullable<RawLab['ospf']>[string];

/** Default minimum time between updates of an LSA (RFC 2328, MinLSInterval). */
const DEFAULT_THROTTLE = '5s';

/** Resolves one entry of the `ospf` section. */
export function resolveOspf(
  resolver: Resolver,
  name: string,
  raw: RawOspf,
  nodes: readonly LabNode[],
  services: readonly VirtualService[],
): OspfDomain {
  const path = ['ospf', name];
  validateDomainReferences(resolver, raw, services, path);
  reportOspfConflicts(resolver, name, raw, path);
  const helloIntervalMs = durationToMs(raw.hello ?? '10s');
  const deadIntervalMs = durationToMs(raw.dead ?? '40s');
  if (deadIntervalMs < 2 * helloIntervalMs)
    resolver.reportError(
      [...path, 'dead'],
      `the dead interval must be at least two hello intervals (hello ${helloIntervalMs / 1000} s)`,
    );
  const peers = resolveDomainPeers(resolver, raw, nodes, path);
  const speakers = nodes.filter((n) => [...peers.members, ...peers.routers].includes(n.name));
  return {
    name,
    family: getDomainFamily(raw, services),
    segments: raw.on,
    multiAccessSegments: raw.on.filter(
      (s) => speakers.filter((n) => n.interfaces.some((i) => i.segment === s)).length > 2,
    ),
    area: raw.area ?? '0.0.0.0',
    helloIntervalMs,
    deadIntervalMs,
    throttleMs: durationToMs(raw.throttle ?? DEFAULT_THROTTLE),
    ...peers,
    services: resolveAnnouncedServices(raw, services),
    ...resolveBfd(raw),
  };
}

/** Reports conflicts with earlier domains: a shared segment or a different throttle. */
function reportOspfConflicts(resolver: Resolver, name: string, raw: RawOspf, path: YamlPath): void {
  const others = getEarlierDomains(resolver.raw.ospf, name);
  reportSharedSegments(resolver, raw, others, path);
  const first = others.find(([, o]) => isIpv6Domain(resolver, o) === isIpv6Domain(resolver, raw));
  if (first && durationToMs(first[1].throttle ?? DEFAULT_THROTTLE) !== durationToMs(raw.throttle ?? DEFAULT_THROTTLE))
    resolver.reportError(
      [...path, 'throttle'],
      `domain "${first[0]}" uses ${first[1].throttle ?? DEFAULT_THROTTLE}; a router must use the same throttle in all domains`,
      raw.throttle === undefined ? 'key' : 'value',
    );
}
