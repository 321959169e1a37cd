import { type PathLeg, walksByMode } from '../graph/packet-path.ts';
import type { Lab } from '../model/lab.ts';
import { byMode, familyOf } from '../model/lookup.ts';
import { segmentMtu } from '../model/mtu.ts';
import type { Service } from '../model/service.ts';
import { modes } from '../modes/index.ts';
import { keyAt, type LintRule } from './rule.ts';

/** The minimum overhead of a tunnel over IPv6. */
const HEADER = 40;

/** Returns the smallest segment MTU along a path. */
function narrowest(lab: Lab, hops: PathLeg['hops']): number {
  return Math.min(...hops.map((h) => segmentMtu(lab, h.segment)));
}

export const tunnelMtu: LintRule = {
  id: 'tunnel-mtu',
  title: 'an IPv6 tunnel with a smaller MTU beyond the director',
  why: 'A director tells clients the packet size that fits its own link after encapsulation. If a later link has a smaller MTU, a router notifies the director, but over IPv6 the kernel does not relay that to the client (ip_vs_in_icmp_v6 in ip_vs_core.c does not handle tunnels). Small requests work and large ones hang.',
  instead: "Set the MTU of the director's segment to the smallest MTU on the path to its real servers.",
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
            message: `the path to ${stuck.real.node} has a smaller MTU than the director's segment: large requests to ${service.name} will hang`,
          },
        ];
      }),
};

function isWrapped({ mode }: Pick<Service, 'mode'>): boolean {
  return modes[mode].wire.outer !== 'none';
}
