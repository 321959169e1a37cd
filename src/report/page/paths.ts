import type { Lab } from '../../core/model/lab.ts';
import { getLinkSegment, getLinks, getNode } from '../../core/model/lookup.ts';
import type { PathLeg } from '../../nodes/paths/packet-path.ts';
import type { Hop } from '../../nodes/paths/route.ts';
import { buildServiceWalkthroughs, buildSnatWalkthrough, traceServicePaths } from '../graph/walkthrough.ts';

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
export function getRoundTripHops(lab: Lab): readonly RoundTripHops[] {
  const services = lab.services
    .flatMap((s) => traceServicePaths(lab, s))
    .map((walkthroughs) => walkthroughs.flatMap((w) => w.legs));
  const others = [
    ...(lab.blackBoxServices ?? []).flatMap((s) => buildServiceWalkthroughs(lab, s)),
    ...lab.snat.map((rule) => buildSnatWalkthrough(lab, rule)),
  ];
  return [...services, ...others.map(({ legs }) => legs)].map((legs) => ({
    requests: collectHops(lab, legs, 'request'),
    replies: collectHops(lab, legs, 'reply'),
  }));
}

function collectHops(lab: Lab, legs: readonly PathLeg[], direction: PathLeg['direction']): readonly DiagramHop[] {
  const hops = legs
    .filter((leg) => leg.direction === direction)
    .flatMap((leg) => leg.hops.flatMap((hop) => toDiagramHops(lab, hop)));
  return [...new Map(hops.map((hop) => [JSON.stringify(hop), hop])).values()];
}

/** Splits a hop in two if a bridge carries the frame to another segment. */
function toDiagramHops(lab: Lab, { from, to, segment, bridged }: Hop): readonly DiagramHop[] {
  const [bridge] = bridged;
  const node = getNode(lab, to.node);
  const link = getLinks(node).find((l) => l.name === to.link);
  const targetSegment = link ? getLinkSegment(node, link) : segment;
  if (bridge === undefined || targetSegment === segment) return [{ from: from.node, segment, to: to.node }];
  return [
    { from: from.node, segment, to: bridge },
    { from: bridge, segment: targetSegment, to: to.node },
  ];
}
