import type { PathLeg } from '../graph/packet-path.ts';
import type { Hop as Walked } from '../graph/route.ts';
import { snatWalk, traceServicePaths } from '../graph/walk.ts';
import type { Lab } from '../model/lab.ts';
import { linksOf, nodeOf, segmentOf } from '../model/lookup.ts';

/** A hop from one node to the next across a segment. */
export interface DiagramHop {
  readonly from: string;
  readonly segment: string;
  readonly to: string;
}

/** The distinct hops of a service's packets to all real servers and back. */
export interface RoundTripHops {
  readonly requests: readonly DiagramHop[];
  readonly replies: readonly DiagramHop[];
}

/** Returns the hops of each service (per mode) and each SNAT rule, in the same order as the paths of the lab graph. */
export function waysOf(lab: Lab): readonly RoundTripHops[] {
  const services = lab.services.flatMap((s) => traceServicePaths(lab, s)).map((walks) => walks.flatMap((w) => w.legs));
  const rules = lab.snat.map((rule) => snatWalk(lab, rule).legs);
  return [...services, ...rules].map((legs) => ({
    requests: hopsOf(lab, legs, 'there'),
    replies: hopsOf(lab, legs, 'back'),
  }));
}

function hopsOf(lab: Lab, legs: readonly PathLeg[], way: PathLeg['direction']): readonly DiagramHop[] {
  const hops = legs.filter((leg) => leg.direction === way).flatMap((leg) => leg.hops.flatMap((hop) => drawn(lab, hop)));
  return [...new Map(hops.map((hop) => [JSON.stringify(hop), hop])).values()];
}

/** Splits a hop in two if a bridge carries the frame to another segment. */
function drawn(lab: Lab, { from, to, segment, bridged }: Walked): readonly DiagramHop[] {
  const [bridge] = bridged;
  const node = nodeOf(lab, to.node);
  const link = linksOf(node).find((l) => l.name === to.link);
  const into = link ? segmentOf(node, link) : segment;
  if (bridge === undefined || into === segment) return [{ from: from.node, segment, to: to.node }];
  return [
    { from: from.node, segment, to: bridge },
    { from: bridge, segment: into, to: to.node },
  ];
}
