import type { Lab } from '../model/lab.ts';
import { addressesOf, familyOf, nodeOf, realName } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { Service } from '../model/service.ts';
import type { SnatRule } from '../model/snat.ts';
import { contains, parseAddress, parseSubnet } from '../net/cidr.ts';
import { promisesOf } from '../scenario/run.ts';
import { type PacketWalkthrough, type PathLeg, strip, upTo, walksByMode } from './packet-path.ts';
import { follow, type TracedPath } from './route.ts';

/** Returns the packet path to each real server, grouped by forwarding mode, with the contract checks that verify it. */
export function traceServicePaths(lab: Lab, service: Service): ReturnType<typeof walksByMode> {
  return walksByMode(lab, service, promisesOf(lab, { kind: 'contract', service: service.name }));
}

/** Returns one walkthrough per distinct path and forwarding mode. */
export function walksOf(lab: Lab, service: Service): readonly PacketWalkthrough[] {
  return traceServicePaths(lab, service).flatMap((ways) => {
    // Merge real servers whose paths use the same nodes and segments.
    const shapes = new Map<string, typeof ways>();
    for (const way of ways) {
      const shape = JSON.stringify(way.legs.map((leg) => shapeOf(leg, way.real.node)));
      shapes.set(shape, [...(shapes.get(shape) ?? []), way]);
    }
    return [...shapes.values()].map(([first, ...rest]) => ({
      title: first?.title ?? '',
      legs: first?.legs ?? [],
      similarNodes: rest.map(({ real }) => `${realName(real)} (${real.address})`),
    }));
  });
}

function shapeOf({ hops, open }: PathLeg, real: string) {
  const name = (node: string) => (node === real ? 'real' : node);
  return [hops.map((h) => [name(h.from.node), name(h.to.node), h.segment]), open === undefined];
}

export function snatWalk(lab: Lab, rule: SnatRule): PacketWalkthrough {
  const promised = promisesOf(lab, { kind: 'snat', rule: rule.name });
  const of = (...ids: readonly string[]) => promised.filter((p) => ids.includes(p.id));
  const [inside, outside, director] = [rule.inside, rule.outside, rule.director].map((name) => nodeOf(lab, name));
  if (!inside || !outside || !director) return { title: rule.name, legs: [], similarNodes: [] };
  const from = within(inside, rule.from);
  const to = addressesOf(outside).find((a) => familyOf(a) === familyOf(rule.to)) ?? '';
  const standing = { active: director, vip: undefined };
  const answers = rule.protocols.map((protocol) => `snat.${protocol}`);
  const leg = (name: string, does: string, way: TracedPath, ids: readonly string[]): PathLeg => ({
    ...strip(way),
    name,
    direction: name === 'reply' || name === 'answer' ? 'back' : 'there',
    action: does,
    checks: of(...ids),
  });
  const out = follow(lab, standing, inside, to, { src: from, dst: to });
  const back = follow(lab, standing, outside, rule.to, { src: to, dst: rule.to });
  return {
    title: `${rule.name}: ${rule.protocols.join(', ')} from ${rule.from}, snat`,
    similarNodes: [],
    legs: [
      leg(
        'request',
        `${inside.name} sends a request to ${outside.name}, routed through ${director.name}`,
        upTo(out, director.name),
        ['snat.out'],
      ),
      leg(
        'translated',
        `${director.name} rewrites the source to ${rule.to}`,
        follow(lab, standing, director, to, { src: rule.to, dst: to }),
        ['snat.source'],
      ),
      leg('reply', `${outside.name} replies to ${rule.to}, which ${director.name} holds`, upTo(back, director.name), [
        'snat.return',
      ]),
      leg(
        'answer',
        `${director.name} looks up the connection and restores ${from} as the destination`,
        follow(lab, standing, director, from, { src: to, dst: from }),
        ['snat.return', ...answers],
      ),
    ],
  };
}

function within(node: LabNode, network: string): string {
  const subnet = parseSubnet(network);
  const found = addressesOf(node).find((a) => {
    const address = parseAddress(a);
    return subnet !== undefined && address !== undefined && contains(subnet, address);
  });
  return found ?? '';
}
