import type { Lab } from '../../../core/model/lab.ts';
import { getAddressFamily, splitServiceByMode } from '../../../core/model/lookup.ts';
import { getSegmentMtu } from '../../../core/model/mtu.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import { buildWalkthroughsByMode, type PathLeg } from '../../../nodes/paths/packet-path.ts';
import { type LintRule, locateKey } from '../rule.ts';

/** The minimum overhead of a tunnel over IPv6. */
const IPV6_HEADER_BYTES = 40;

/** Returns the smallest segment MTU along a path. */
function getPathMtu(lab: Lab, hops: PathLeg['hops']): number {
  return Math.min(...hops.map((h) => getSegmentMtu(lab, h.segment)));
}

export const tunnelMtuRule: LintRule = {
  id: 'tunnel-mtu',
  title: 'an IPv6 tunnel with a smaller MTU beyond the director',
  reason:
    'A director tells clients the packet size that fits its own link after encapsulation. If a later link has a smaller MTU, a router notifies the director, but over IPv6 the kernel does not relay that to the client (ip_vs_in_icmp_v6 in ip_vs_core.c does not handle tunnels). Small requests work and large ones hang.',
  fix: "Set the MTU of the director's segment to the smallest MTU on the path to its real servers.",
  find: ({ lab }) =>
    lab.services
      .filter((s) => getAddressFamily(s.vip) === 6 && splitServiceByMode(s).some(isTunnelled))
      .flatMap((service) => {
        const parts = splitServiceByMode(service);
        const paths = buildWalkthroughsByMode(lab, service, []).flatMap((modePaths, i) =>
          isTunnelled(parts[i] ?? service) ? modePaths : [],
        );
        const blocked = paths.find(({ legs }) => {
          const [requestLeg, tunnelLeg] = legs.filter((leg) => leg.direction === 'request');
          const [firstHop, ...laterHops] = tunnelLeg?.hops ?? [];
          if (!requestLeg || !firstHop || laterHops.length === 0) return false;
          const pathMtu = getPathMtu(lab, laterHops);
          return (
            pathMtu < getSegmentMtu(lab, firstHop.segment) &&
            getPathMtu(lab, requestLeg.hops) + IPV6_HEADER_BYTES > pathMtu
          );
        });
        if (!blocked) return [];
        return [
          {
            location: locateKey('services', service.name),
            message: `the path to ${blocked.realServer.node} has a smaller MTU than the director's segment: large requests to ${service.name} will hang`,
          },
        ];
      }),
};

function isTunnelled({ mode }: Pick<VirtualService, 'mode'>): boolean {
  return modes[mode].forwardingPath.outer !== 'none';
}
