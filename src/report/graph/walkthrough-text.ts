import stringWidth from 'fast-string-width';
import { padToWidth } from '../../core/text/columns.ts';
import { escapeToSingleLine, mapStrings } from '../../core/text/escape.ts';
import type { PacketWalkthrough } from '../../nodes/paths/packet-path.ts';
import type { Hop, HopEndpoint, PacketAddresses } from '../../nodes/paths/route.ts';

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
