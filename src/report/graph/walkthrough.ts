import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getNode, getNodeAddresses, getRealServerName } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { isVirtualService, type Service, type VirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import { parseAddress, parseSubnet, subnetContains } from '../../core/net/cidr.ts';
import {
  buildWalkthroughsByMode,
  type PacketWalkthrough,
  type PathLeg,
  pickPathFields,
  traceBlackBoxPath,
  truncateAtNode,
} from '../../nodes/paths/packet-path.ts';
import { type TracedPath, tracePacket } from '../../nodes/paths/route.ts';
import { declareStepChecks } from '../../verify/steps/plan.ts';

/** Returns the packet path to each real server, grouped by forwarding mode, with the contract checks that verify it. */
export function traceServicePaths(lab: Lab, service: VirtualService): ReturnType<typeof buildWalkthroughsByMode> {
  return buildWalkthroughsByMode(lab, service, listContractChecks(lab, service));
}

/** Omits the checks of other addresses, such as the gateway of the real servers. */
function listContractChecks(lab: Lab, { name }: Service) {
  const checks = declareStepChecks(lab, { kind: 'contract', service: name });
  return checks.filter(({ id, subject }) => id !== 'vip.arp' || subject === name);
}

/** Returns one walkthrough per distinct path and forwarding mode. */
export function buildServiceWalkthroughs(lab: Lab, service: Service): readonly PacketWalkthrough[] {
  if (!isVirtualService(service)) return [traceBlackBoxPath(lab, service, listContractChecks(lab, service))];
  return traceServicePaths(lab, service).flatMap((walkthroughs) => {
    // Merge real servers whose paths use the same nodes and segments.
    const shapes = new Map<string, typeof walkthroughs>();
    for (const walkthrough of walkthroughs) {
      const shape = JSON.stringify(walkthrough.legs.map((leg) => getLegShape(leg, walkthrough.realServer.node)));
      shapes.set(shape, [...(shapes.get(shape) ?? []), walkthrough]);
    }
    return [...shapes.values()].map(([first, ...rest]) => ({
      title: first?.title ?? '',
      legs: first?.legs ?? [],
      similarNodes: rest.map(({ realServer }) => `${getRealServerName(realServer)} (${realServer.address})`),
    }));
  });
}

function getLegShape({ hops, open }: PathLeg, realServer: string) {
  const name = (node: string) => (node === realServer ? 'real' : node);
  return [hops.map((h) => [name(h.from.node), name(h.to.node), h.segment]), open === undefined];
}

export function buildSnatWalkthrough(lab: Lab, rule: SnatRule): PacketWalkthrough {
  const expectations = declareStepChecks(lab, { kind: 'snat', rule: rule.name });
  const selectChecks = (...ids: readonly string[]) => expectations.filter((p) => ids.includes(p.id));
  const [inside, outside, director] = [rule.inside, rule.outside, rule.director].map((name) => getNode(lab, name));
  if (!inside || !outside || !director) return { title: rule.name, legs: [], similarNodes: [] };
  const from = findAddressInSubnet(inside, rule.from);
  const to = getNodeAddresses(outside).find((a) => getAddressFamily(a) === getAddressFamily(rule.to)) ?? '';
  const routing = { active: director, vip: undefined };
  const protocolChecks = rule.protocols.map((protocol) => `snat.${protocol}`);
  const leg = (name: string, description: string, path: TracedPath, ids: readonly string[]): PathLeg => ({
    ...pickPathFields(path),
    name,
    direction: name === 'reply' || name === 'answer' ? 'reply' : 'request',
    action: description,
    checks: selectChecks(...ids),
  });
  const outboundPath = tracePacket(lab, routing, inside, to, { src: from, dst: to });
  const returnPath = tracePacket(lab, routing, outside, rule.to, { src: to, dst: rule.to });
  return {
    title: `${rule.name}: ${rule.protocols.join(', ')} from ${rule.from}, snat`,
    similarNodes: [],
    legs: [
      leg(
        'request',
        `${inside.name} sends a request to ${outside.name}, routed through ${director.name}`,
        truncateAtNode(outboundPath, director.name),
        ['snat.out'],
      ),
      leg(
        'translated',
        `${director.name} rewrites the source to ${rule.to}`,
        tracePacket(lab, routing, director, to, { src: rule.to, dst: to }),
        ['snat.source'],
      ),
      leg(
        'reply',
        `${outside.name} replies to ${rule.to}, which ${director.name} holds`,
        truncateAtNode(returnPath, director.name),
        ['snat.return'],
      ),
      leg(
        'answer',
        `${director.name} looks up the connection and restores ${from} as the destination`,
        tracePacket(lab, routing, director, from, { src: to, dst: from }),
        ['snat.return', ...protocolChecks],
      ),
    ],
  };
}

function findAddressInSubnet(node: LabNode, network: string): string {
  const subnet = parseSubnet(network);
  const found = getNodeAddresses(node).find((a) => {
    const address = parseAddress(a);
    return subnet !== undefined && address !== undefined && subnetContains(subnet, address);
  });
  return found ?? '';
}
