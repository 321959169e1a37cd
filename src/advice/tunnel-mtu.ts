import { type Leg, walksByMode } from '../graph/packet-path.ts';
import type { Lab } from '../model/lab.ts';
import { byMode, familyOf } from '../model/lookup.ts';
import { segmentMtu } from '../model/mtu.ts';
import type { Service } from '../model/service.ts';
import { modes } from '../modes/index.ts';
import { keyAt, type Rule } from './rule.ts';

/** The minimum overhead of a tunnel over IPv6. */
const HEADER = 40;

/** Returns the smallest segment MTU along a path. */
function narrowest(lab: Lab, hops: Leg['hops']): number {
  return Math.min(...hops.map((h) => segmentMtu(lab, h.segment)));
}

export const tunnelMtu: Rule = {
  id: 'tunnel-mtu',
  title: 'a tunnel over IPv6 that narrows behind the director',
  why: 'A director tells clients which packets fit its own wire with the tunnel’s header. Where a later wire is narrower, a router tells the director, and over IPv6 the kernel does not pass that on (ip_vs_in_icmp_v6 in ip_vs_core.c knows no tunnels): large requests get stuck, small ones do not.',
  instead: 'Give the director’s segment the MTU of the narrowest wire to its real servers.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => familyOf(s.vip) === 6 && byMode(s).some(isWrapped))
      .flatMap((service) => {
        const parts = byMode(service);
        const walks = walksByMode(lab, service, []).flatMap((way, i) => (isWrapped(parts[i] ?? service) ? way : []));
        const stuck = walks.find(({ legs }) => {
          const [asked, wrapped] = legs.filter((leg) => leg.direction === 'there');
          const [own, ...later] = wrapped?.hops ?? [];
          if (!asked || !own || later.length === 0) return false;
          const fits = narrowest(lab, later);
          return fits < segmentMtu(lab, own.segment) && narrowest(lab, asked.hops) + HEADER > fits;
        });
        if (!stuck) return [];
        return [
          {
            at: keyAt('services', service.name),
            message: `the way to ${stuck.real.node} carries smaller packets than the director’s own segment: large requests to ${service.name} get stuck`,
          },
        ];
      }),
};

function isWrapped({ mode }: Pick<Service, 'mode'>): boolean {
  return modes[mode].wire.outer !== 'none';
}
