import type { Lab } from '../model/lab.ts';
import { addressesOf, directors } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import type { CheckSpec } from './check.ts';
import { type GetTraffic, judged, pcap } from './path.ts';
import { clientEnd, kept } from './served.ts';
import { asks, hidden, sentByDirector, type TransportPacket } from './traffic.ts';

/**
 * Checks that each connection is balanced only once when directors are also real servers. A director that receives a
 * forwarded connection must serve it. Balancing it again could send it back and create a loop.
 */
export function localChecks(lab: Lab, service: Service, traffic: GetTraffic): readonly CheckSpec[] {
  const own = directors(lab).filter((d) => service.reals.some((r) => r.node === d.name));
  if (own.length === 0) return [];
  const names = own.map((d) => d.name).join(' and ');
  return [
    judged(
      `${service.mode}.localnode`,
      service,
      `each connection is balanced once: the active director forwards it or serves it locally, and ${names} ${own.length > 1 ? 'do' : 'does'} not forward it again`,
      traffic,
      (bed, t) => {
        // A director's own connections are its health checks.
        const health = directors(lab).flatMap(addressesOf);
        const masked = hidden(lab, service, t.packets);
        const onward = t.packets.filter(
          (p): p is TransportPacket =>
            asks(service, p) && sentByDirector(lab, p) && (!health.includes(p.src) || masked.has(clientEnd(p))),
        );
        const by = new Map<string, string[]>();
        for (const p of onward) {
          const way = `${bed.nameOfMac(p.srcMac)} to ${bed.nameOfMac(p.dstMac)}`;
          by.set(clientEnd(p), [...(by.get(clientEnd(p)) ?? []), way]);
        }
        const active = t.directors.map((d) => d.name);
        const again = [...by].filter(([, ways]) =>
          ways.some((way) => !active.includes(way.split(' ')[0] ?? '') || way !== ways[0]),
        );
        const stay = kept(lab, service, t);
        // The response came from the director even though it forwarded the request.
        const strayed = t.requests.filter(
          (r) => r.status === 200 && active.includes(r.server) && by.has(clientEndOf(r)) && active.length === 1,
        );
        const first = again[0];
        return {
          ok: again.length === 0 && strayed.length === 0 && by.size + stay.length > 0,
          seen: [
            `${by.size - again.length} forwarded once`,
            `${stay.length} served locally by ${[...new Set(stay.map((k) => k.node))].join(' and ') || 'a director'}`,
            ...(first
              ? [
                  `${again.length} forwarded again: ${first[0]} ${wayWords(first[1])}, because IPVS is also balancing on a backup director`,
                ]
              : []),
            ...(strayed.length > 0 ? [`${strayed.length} served by the director that had forwarded them`] : []),
          ].join('; '),
          evidence: pcap(onward, lab, service),
        };
      },
    ),
  ];
}

function clientEndOf({ source, port }: { readonly source: string; readonly port: number }): string {
  return clientEnd({ src: source, srcPort: port });
}

const TOLD = 3;

function wayWords(ways: readonly string[]): string {
  const more = ways.length - TOLD;
  return `${ways.slice(0, TOLD).join(', then ')}${more > 0 ? `, and ${more} more hops` : ''}`;
}
