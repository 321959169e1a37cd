import stringWidth from 'fast-string-width';
import {
  buildWalkthroughsByMode,
  type PacketWalkthrough,
  type PathLeg,
  traceBlackBoxPath,
  truncateAtNode,
} from '../../cluster/paths/packet-path.ts';
import { type HopEndpoint, type PacketAddresses, type TracedPath, tracePacket } from '../../cluster/paths/route.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getNode, getNodeAddresses, getRealServerName } from '../../core/model/lookup.ts';
import { isVirtualService, type Service } from '../../core/model/service.ts';
import { withSeparateClasses } from '../../core/model/service-classes.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import { isInNetwork } from '../../core/net/cidr.ts';
import { escapeToSingleLine, mapStrings } from '../../core/text/escape.ts';
import { padToWidth } from '../../core/text/format.ts';
import { groupBy, sum } from '../../core/util/lists.ts';
import { declareStepChecks } from '../../verify/steps/plan.ts';

/** Returns one walkthrough per distinct path and forwarding mode, with the contract checks that verify it. */
export function buildServiceWalkthroughs(lab: Lab, service: Service): readonly PacketWalkthrough[] {
  const contract = declareStepChecks(withSeparateClasses(lab, [service.name]), {
    kind: 'contract',
    service: service.name,
  });
  // Omit the checks of other addresses, such as the gateway of the real servers.
  const checks = contract.filter(({ id, subject }) => id !== 'vip.arp' || subject === service.name);
  if (!isVirtualService(service)) return [traceBlackBoxPath(lab, service, checks)];
  return buildWalkthroughsByMode(lab, service, checks).flatMap((walkthroughs) => {
    // Merge real servers whose paths use the same nodes and segments.
    const shapes = groupBy(walkthroughs, (w) =>
      JSON.stringify(w.legs.map((leg) => getLegShape(leg, w.realServer.node))),
    );
    return [...shapes.values()].map(([{ title, legs }, ...rest]) => ({
      title,
      legs,
      similarNodes: rest.map(({ realServer }) => `${getRealServerName(realServer)} (${realServer.address})`),
    }));
  });
}

function getLegShape({ hops, open }: PathLeg, realServer: string) {
  const name = (node: string) => (node === realServer ? 'real' : node);
  return [hops.map((h) => [name(h.from.node), name(h.to.node), h.segment]), open === undefined];
}

export function buildSnatWalkthrough(lab: Lab, rule: SnatRule): PacketWalkthrough {
  const checks = declareStepChecks(lab, { kind: 'snat', rule: rule.name });
  const { inside, outside, director } = rule;
  const findAddress = (node: string, matches: (address: string) => boolean) =>
    getNodeAddresses(getNode(lab, node)).find(matches) ?? '';
  const from = findAddress(inside, (address) => isInNetwork(address, rule.from));
  const to = findAddress(outside, (address) => getAddressFamily(address) === getAddressFamily(rule.to));
  const trace = (sender: string, src: string, dst: string) =>
    tracePacket(lab, { active: getNode(lab, director), vip: undefined }, getNode(lab, sender), dst, { src, dst });
  const toLeg = (name: string, path: TracedPath, action: string, ...ids: readonly string[]): PathLeg => ({
    ...path,
    name,
    direction: name === 'reply' || name === 'answer' ? 'reply' : 'request',
    action,
    checks: checks.filter(({ id }) => ids.includes(id)),
  });
  const request = truncateAtNode(trace(inside, from, to), director);
  const reply = truncateAtNode(trace(outside, to, rule.to), director);
  const restores = `${director} looks up the connection and restores ${from} as the destination`;
  const legs = [
    toLeg('request', request, `${inside} sends a request to ${outside}, routed through ${director}`, 'snat.out'),
    toLeg('translated', trace(director, rule.to, to), `${director} rewrites the source to ${rule.to}`, 'snat.source'),
    toLeg('reply', reply, `${outside} replies to ${rule.to}, which ${director} holds`, 'snat.return'),
    toLeg('answer', trace(director, to, from), restores, 'snat.return', ...rule.protocols.map((p) => `snat.${p}`)),
  ];
  return { title: `${rule.name}: ${rule.protocols.join(', ')} from ${rule.from}, snat`, similarNodes: [], legs };
}

/** Renders a packet's path as a sequence diagram, followed by a description of each hop. */
export function renderWalkthrough(raw: PacketWalkthrough): string {
  const { title, similarNodes, legs } = mapStrings(raw, escapeToSingleLine);
  const similar = similarNodes.length > 0 ? [`  also applies to ${similarNodes.join(', ')}`] : [];
  return [title, ...similar, '', ...drawSequenceDiagram(legs), '', ...describeHops(legs)].join('\n');
}

/** Formats a packet as `src → dst`, with its tunnel header if any. */
function formatPacket({ src, dst, outer }: PacketAddresses): string {
  return `${src} → ${dst}${outer ? `, in ${outer.kind} ${outer.src} → ${outer.dst}` : ''}`;
}

/** Draws nodes as columns, in the order the packet visits them, and hops as arrows. */
function drawSequenceDiagram(legs: readonly PathLeg[]): readonly string[] {
  const hops = legs.flatMap((leg) => leg.hops);
  const nodes = [...new Set(hops.flatMap((h) => [h.from.node, h.to.node]))];
  const widths = nodes.map((name) => Math.max(stringWidth(name), 8) + 4);
  const starts = widths.map((_, i) => sum(widths.slice(0, i)));
  const header = nodes.map((name, i) => padToWidth(name, widths[i] ?? 0)).join('');
  const lifelines = widths.map((width) => '│'.padEnd(width)).join('');
  const getStart = ({ node }: HopEndpoint) => starts[nodes.indexOf(node)] ?? 0;
  const arrows = hops.map(
    ({ from, to, packet }, i) =>
      `${drawArrow(lifelines, getStart(from), getStart(to), ` ${i + 1} `)}  ${formatPacket(packet)}`,
  );
  return [header.trimEnd(), ...arrows];
}

/** Draws a labelled arrow between two positions in a row of lifelines. */
function drawArrow(lifelines: string, from: number, to: number, label: string): string {
  const cells = [...lifelines];
  const left = Math.min(from, to);
  const right = Math.max(from, to);
  for (let i = left + 1; i < right; i++) cells[i] = cells[i] === '│' ? '┼' : '─';
  const labelStart = left + Math.max(1, Math.floor((right - left - label.length) / 2));
  for (const [i, c] of [...label].entries()) cells[labelStart + i] = c;
  if (to > from) cells[right - 1] = '▶';
  else cells[left + 1] = '◀';
  return cells.join('');
}

function describeHops(legs: readonly PathLeg[]): readonly string[] {
  let hopNumber = 0;
  return legs.flatMap((leg) => [
    `${leg.name}: ${leg.action}`,
    ...leg.hops.flatMap((hop) => {
      const bridged = hop.bridged.length > 0 ? `, bridged by ${hop.bridged.join(', ')}` : '';
      return [
        `  ${++hopNumber}  ${formatEndpoint(hop.from)} → ${formatEndpoint(hop.to)} on ${hop.segment}${bridged}`,
        `     packet  ${formatPacket(hop.packet)}`,
        `     reason  ${hop.reason}`,
      ];
    }),
    ...(leg.open === undefined ? [] : [`     ${leg.open}`]),
    ...(leg.checks.length === 0 ? ['     not verified by any check'] : []),
    ...leg.checks.map(({ id, expected }) => `     verified by ${id}: ${expected}`),
    '',
  ]);
}

function formatEndpoint({ node, link, mac }: HopEndpoint): string {
  return [node, link, mac && `(${mac})`].filter((part) => part !== '').join(' ');
}
