import stringWidth from 'fast-string-width';
import { padded } from '../columns.ts';
import { mapStrings, visibleLine } from '../visible.ts';
import type { PacketWalkthrough } from './packet-path.ts';
import type { Hop, HopEndpoint, PacketAddresses } from './route.ts';

/** Renders a packet's path as a sequence diagram, followed by a description of each hop. */
export function walkText(raw: PacketWalkthrough): string {
  const walk = mapStrings(raw, visibleLine);
  const alike = walk.similarNodes.length > 0 ? [`  the same to ${walk.similarNodes.join(', ')}`] : [];
  return [walk.title, ...alike, '', ...picture(walk), '', ...words(walk)].join('\n');
}

/** Formats a packet as `src → dst`, with its tunnel header if any. */
function packetText({ src, dst, outer }: PacketAddresses): string {
  return `${src} → ${dst}${outer ? `, in ${outer.kind} ${outer.src} → ${outer.dst}` : ''}`;
}

/** Draws nodes as columns, in the order the packet visits them, and hops as arrows. */
function picture({ legs }: PacketWalkthrough): readonly string[] {
  const hops = legs.flatMap((leg) => leg.hops);
  const nodes = [...new Set(hops.flatMap((h) => [h.from.node, h.to.node]))];
  const widths = nodes.map((name) => Math.max(stringWidth(name), 8) + 4);
  const starts = widths.map((_, i) => widths.slice(0, i).reduce((sum, w) => sum + w, 0));
  const line = nodes.map((name, i) => padded(name, widths[i] ?? 0)).join('');
  return [
    line.trimEnd(),
    ...hops.map((hop, i) => `${arrow(hop, i + 1, nodes, starts, widths)}  ${packetText(hop.packet)}`),
  ];
}

function arrow(
  hop: Hop,
  number: number,
  nodes: readonly string[],
  starts: readonly number[],
  widths: readonly number[],
): string {
  const [from, to] = [hop.from.node, hop.to.node].map((name) => starts[nodes.indexOf(name)] ?? 0) as [number, number];
  const cells: string[] = Array.from({ length: widths.reduce((sum, w) => sum + w, 0) }, (_, i) =>
    starts.includes(i) ? '│' : ' ',
  );
  const [left, right] = [Math.min(from, to), Math.max(from, to)];
  for (let i = left + 1; i < right; i++) cells[i] = starts.includes(i) ? '┼' : '─';
  const label = ` ${number} `;
  const at = left + Math.max(1, Math.floor((right - left - label.length) / 2));
  for (const [i, c] of [...label].entries()) cells[at + i] = c;
  if (to > from) cells[right - 1] = '▶';
  else cells[left + 1] = '◀';
  return cells.join('');
}

function words({ legs }: PacketWalkthrough): readonly string[] {
  let number = 0;
  return legs.flatMap((leg) => [
    `${leg.name}: ${leg.action}`,
    ...leg.hops.flatMap((hop) => {
      number += 1;
      const bridged = hop.bridged.length > 0 ? `, bridged by ${hop.bridged.join(', ')}` : '';
      const where = ` on ${hop.segment}${bridged}`;
      return [
        `  ${number}  ${endText(hop.from)} → ${endText(hop.to)}${where}`,
        `     packet  ${packetText(hop.packet)}`,
        `     why     ${hop.why}`,
      ];
    }),
    ...(leg.open === undefined ? [] : [`     ${leg.open}`]),
    ...(leg.checks.length === 0 ? ['     not verified by any contract check'] : []),
    ...leg.checks.map(({ id, expected: promised }) => `     verified by ${id}: ${promised}`),
    '',
  ]);
}

function endText({ node, link, mac }: HopEndpoint): string {
  return `${node} ${[link, mac === '' ? '' : `(${mac})`].filter((t) => t !== '').join(' ')}`.trimEnd();
}
