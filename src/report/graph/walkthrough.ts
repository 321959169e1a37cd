import stringWidth from 'fast-string-width';
import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getNode, getNodeAddresses, getRealServerName } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { isVirtualService, type Service, type VirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import { parseAddress, parseSubnet, subnetContains } from '../../core/net/cidr.ts';
import { escapeToSingleLine, mapStrings } from '../../core/text/escape.ts';
import { padToWidth } from '../../core/text/format.ts';
import {
  buildWalkthroughsByMode,
  type PacketWalkthrough,
  type PathLeg,
  traceBlackBoxPath,
  truncateAtNode,
} from '../../nodes/paths/packet-path.ts';
import {
  type Hop,
  type HopEndpoint,
  type PacketAddresses,
  type TracedPath,
  tracePacket,
} from '../../nodes/paths/route.ts';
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
    ...path,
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

/** Renders a packet's path as a sequence diagram, followed by a description of each hop. */
export function renderWalkthrough(raw: PacketWalkthrough): string {
  const walkthrough = mapStrings(raw, escapeToSingleLine);
  const similar =
    walkthrough.similarNodes.length > 0 ? [`  also applies to ${walkthrough.similarNodes.join(', ')}`] : [];
  return [
    walkthrough.title,
    ...similar,
    '',
    ...drawSequenceDiagram(walkthrough),
    '',
    ...describeHops(walkthrough),
  ].join('\n');
}

/** Formats a packet as `src → dst`, with its tunnel header if any. */
function formatPacket({ src, dst, outer }: PacketAddresses): string {
  return `${src} → ${dst}${outer ? `, in ${outer.kind} ${outer.src} → ${outer.dst}` : ''}`;
}

/** Draws nodes as columns, in the order the packet visits them, and hops as arrows. */
function drawSequenceDiagram({ legs }: PacketWalkthrough): readonly string[] {
  const hops = legs.flatMap((leg) => leg.hops);
  const nodes = [...new Set(hops.flatMap((h) => [h.from.node, h.to.node]))];
  const widths = nodes.map((name) => Math.max(stringWidth(name), 8) + 4);
  const starts = widths.map((_, i) => widths.slice(0, i).reduce((sum, w) => sum + w, 0));
  const line = nodes.map((name, i) => padToWidth(name, widths[i] ?? 0)).join('');
  return [
    line.trimEnd(),
    ...hops.map((hop, i) => `${drawArrow(hop, i + 1, nodes, starts, widths)}  ${formatPacket(hop.packet)}`),
  ];
}

function drawArrow(
  hop: Hop,
  hopNumber: number,
  nodes: readonly string[],
  starts: readonly number[],
  widths: readonly number[],
): string {
  const [from, to] = [hop.from.node, hop.to.node].map((name) => starts[nodes.indexOf(name)] ?? 0) as [number, number];
  const cells: string[] = Array.from({ length: widths.reduce((sum, w) => sum + w, 0) }, (_, i) =>
    starts.includes(i) ? '│' : ' ',
  );
  const left = Math.min(from, to);
  const right = Math.max(from, to);
  for (let i = left + 1; i < right; i++) cells[i] = starts.includes(i) ? '┼' : '─';
  const label = ` ${hopNumber} `;
  const labelStart = left + Math.max(1, Math.floor((right - left - label.length) / 2));
  for (const [i, c] of [...label].entries()) cells[labelStart + i] = c;
  if (to > from) cells[right - 1] = '▶';
  else cells[left + 1] = '◀';
  return cells.join('');
}

function describeHops({ legs }: PacketWalkthrough): readonly string[] {
  let hopNumber = 0;
  return legs.flatMap((leg) => [
    `${leg.name}: ${leg.action}`,
    ...leg.hops.flatMap((hop) => {
      hopNumber += 1;
      const bridged = hop.bridged.length > 0 ? `, bridged by ${hop.bridged.join(', ')}` : '';
      const location = ` on ${hop.segment}${bridged}`;
      return [
        `  ${hopNumber}  ${formatEndpoint(hop.from)} → ${formatEndpoint(hop.to)}${location}`,
        `     packet  ${formatPacket(hop.packet)}`,
        `     reason  ${hop.reason}`,
      ];
    }),
    ...(leg.open === undefined ? [] : [`     ${leg.open}`]),
    ...(leg.checks.length === 0 ? ['     not verified by any contract check'] : []),
    ...leg.checks.map(({ id, expected }) => `     verified by ${id}: ${expected}`),
    '',
  ]);
}

function formatEndpoint({ node, link, mac }: HopEndpoint): string {
  return `${node} ${[link, mac === '' ? '' : `(${mac})`].filter((t) => t !== '').join(' ')}`.trimEnd();
}
