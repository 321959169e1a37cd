import type { Lab } from '../../../core/model/lab.ts';
import { describeMacOwner, getDirectors } from '../../../core/model/lookup.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { formatList } from '../../../core/text/list.ts';
import { findLocalConnections } from '../../analysis/connection-attribution.ts';
import { describeFrames } from '../../analysis/frames.ts';
import type { TransportPacket } from '../../analysis/traffic.ts';
import {
  findMasqueradedEndpoints,
  getDirectorAddresses,
  getRequestEndpoint,
  getSourceEndpoint,
  isSentByDirector,
  isServiceRequest,
} from '../../analysis/traffic.ts';
import type { Check } from '../check.ts';
import { passIf } from '../check.ts';
import { defineTrafficCheck, type GetTraffic } from './request-path.ts';

/**
 * Checks that each connection is balanced only once when directors are also real servers. A director that receives a
 * forwarded connection must serve it. Balancing it again could send it back and create a loop.
 */
export function buildLocalNodeChecks(lab: Lab, service: VirtualService, traffic: GetTraffic): readonly Check[] {
  const servingDirectors = getDirectors(lab).filter((d) => service.realServers.some((r) => r.node === d.name));
  if (servingDirectors.length === 0) return [];
  const names = formatList(servingDirectors.map((d) => d.name));
  const expected = `each connection is balanced once: the active director forwards it or serves it locally, and ${names} ${servingDirectors.length > 1 ? 'do' : 'does'} not forward it again`;
  const check = defineTrafficCheck(`${service.mode}.localnode`, service, expected, traffic, (batch) => {
    // A director's own connections are its health checks.
    const directorAddresses = getDirectorAddresses(lab);
    const masqueraded = findMasqueradedEndpoints(lab, service, batch.packets);
    const forwarded = batch.packets.filter(
      (p): p is TransportPacket =>
        isServiceRequest(service, p) &&
        isSentByDirector(lab, p) &&
        (!directorAddresses.has(p.src) || masqueraded.has(getSourceEndpoint(p))),
    );
    const hopsByClient = new Map<string, string[]>();
    for (const p of forwarded) {
      const hop = `${describeMacOwner(lab, p.srcMac)} to ${describeMacOwner(lab, p.dstMac)}`;
      hopsByClient.set(getSourceEndpoint(p), [...(hopsByClient.get(getSourceEndpoint(p)) ?? []), hop]);
    }
    const active = batch.directors.map((d) => d.name);
    const rebalanced = [...hopsByClient].filter(([, hops]) =>
      hops.some((hop) => !active.includes(hop.split(' ')[0] ?? '') || hop !== hops[0]),
    );
    const servedLocally = findLocalConnections(lab, service, batch);
    // The response came from the director even though it forwarded the request.
    const bounced = batch.requests.filter(
      (r) => r.ok && active.includes(r.server) && hopsByClient.has(getRequestEndpoint(r)) && active.length === 1,
    );
    const first = rebalanced[0];
    return {
      verdict: passIf(rebalanced.length + bounced.length === 0 && hopsByClient.size + servedLocally.length > 0),
      actual: [
        `${hopsByClient.size - rebalanced.length} forwarded once`,
        `${servedLocally.length} served locally by ${[...new Set(servedLocally.map((k) => k.node))].join(' and ') || 'a director'}`,
        ...(first
          ? [
              `${rebalanced.length} forwarded again: ${first[0]} ${describeHops(first[1])}, because IPVS is also balancing on a backup director`,
            ]
          : []),
        ...(bounced.length > 0 ? [`${bounced.length} served by the director that had forwarded them`] : []),
      ].join('; '),
      evidence: describeFrames([...forwarded, ...servedLocally.map((c) => c.firstPacket)]),
    };
  });
  return [check];
}

const MAX_HOPS_SHOWN = 3;

function describeHops(hops: readonly string[]): string {
  const more = hops.length - MAX_HOPS_SHOWN;
  return `${hops.slice(0, MAX_HOPS_SHOWN).join(', then ')}${more > 0 ? `, and ${more} more hops` : ''}`;
}
