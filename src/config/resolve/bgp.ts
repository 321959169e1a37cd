import type { BgpDomain } from '../../core/model/bgp.ts';
import { getAddressFamily } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { durationToMs } from '../../core/net/duration.ts';
import type { RawLab } from '../schema/raw-service.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';
import {
  getDomainFamily,
  getEarlierDomains,
  reportSharedSegments,
  resolveAnnouncedServices,
  resolveBfd,
  resolveDomainPeers,
  validateDomainReferences,
} from './routing-domain.ts';

type RawBgp = NonNullable<RawLab['bgp']>[string];

/** Resolves one entry of the `bgp` section. */
export function resolveBgp(
  resolver: Resolver,
  name: string,
  raw: RawBgp,
  nodes: readonly LabNode[],
  services: readonly VirtualService[],
): BgpDomain {
  const path = ['bgp', name];
  validateDomainReferences(resolver, raw, services, path);
  reportBgpConflicts(resolver, name, raw, path);
  const holdTimeMs = durationToMs(raw.hold ?? '180s');
  const keepaliveMs =
    raw.keepalive === undefined ? Math.max(1000, 1000 * Math.floor(holdTimeMs / 3000)) : durationToMs(raw.keepalive);
  if (keepaliveMs * 3 > holdTimeMs)
    resolver.reportError(
      [...path, raw.keepalive === undefined ? 'hold' : 'keepalive'],
      `the hold time must be at least three keepalive intervals (RFC 4271 §4.4); it is ${holdTimeMs / 1000} s`,
    );
  const family = getDomainFamily(raw, services);
  const peers = resolveDomainPeers(resolver, raw, nodes, path);
  for (const node of nodes.filter((n) => [...peers.members, ...peers.routers].includes(n.name)))
    for (const iface of node.interfaces.filter((i) => raw.on.includes(i.segment)))
      if (!iface.addresses.some((a) => getAddressFamily(a.address) === family))
        resolver.reportError(
          [...path, 'on', raw.on.indexOf(iface.segment)],
          `"${node.name}" has no IPv${family} address on "${iface.segment}"; the BGP session needs one because the VIPs are IPv${family}`,
        );
  for (const { name: director, programs, frr } of nodes.filter((n) => raw.program && peers.members.includes(n.name)))
    if (frr || !programs?.some((program) => program.name === raw.program))
      resolver.reportError(
        [...path, 'program'],
        `"${director}" must have "${raw.program}" in its programs, and no frr.conf`,
      );
  return {
    name,
    family,
    segments: raw.on,
    as: raw.as,
    peer: raw.peer ?? raw.as,
    keepaliveMs,
    holdTimeMs,
    ...peers,
    services: resolveAnnouncedServices(raw, services),
    ...resolveBfd(raw),
    ...(raw.graceful_restart && { restartTimeMs: durationToMs(raw.graceful_restart) }),
    ...(raw.program && { program: raw.program }),
  };
}

/** Reports conflicts with earlier domains: a shared segment in the same address family, or different AS numbers. */
function reportBgpConflicts(resolver: Resolver, name: string, raw: RawBgp, path: YamlPath): void {
  const others = getEarlierDomains(resolver.raw.bgp, name);
  reportSharedSegments(resolver, raw, others, path);
  for (const [other, { as, peer }] of others)
    if (as !== raw.as || (peer ?? as) !== (raw.peer ?? raw.as))
      resolver.reportError(
        [...path, 'as'],
        `domain "${other}" uses different AS numbers; a node must use the same AS in all domains`,
      );
}
