import type { Lab } from '../../core/model/lab.ts';
import type { LabNode } from '../../core/model/node.ts';
import { buildGraph } from '../graph/graph.ts';
import type { Diagram, DiagramLabel, DiagramLink } from './data.ts';
import { type DiagramHop, getRoundTripHops } from './paths.ts';

/** A node's grid position. Band 0 is above the first segment, band 1 is between the first and second, and so on. */
interface GridPosition {
  readonly band: number;
  readonly column: number;
}

/**
 * Returns a position for each node, in node order. A node goes between the segments it connects, in the first column
 * that is not blocked by another node or link.
 */
function layOutGrid(lab: Pick<Lab, 'segments' | 'nodes'>): readonly GridPosition[] {
  const occupied = new Map<number, Set<number>>();
  return lab.nodes.map((node) => {
    const segmentIndexes = [
      ...new Set(node.interfaces.map((i) => lab.segments.findIndex((s) => s.name === i.segment))),
    ];
    const band = chooseBand(node, segmentIndexes);
    const first = Math.min(band, ...segmentIndexes.map((w) => w + 1));
    const last = Math.max(band, ...segmentIndexes);
    const bands = Array.from({ length: last - first + 1 }, (_, i) => first + i);
    let column = 0;
    while (bands.some((b) => occupied.get(column)?.has(b))) column++;
    const columnBands = occupied.get(column) ?? new Set();
    for (const b of bands) columnBands.add(b);
    occupied.set(column, columnBands);
    return { band, column };
  });
}

function chooseBand({ kind }: Pick<LabNode, 'kind'>, segmentIndexes: readonly number[]): number {
  const [first = 0] = [...segmentIndexes].sort((a, b) => a - b);
  if (segmentIndexes.length > 1) return first + 1;
  return kind === 'realserver' ? first + 1 : first;
}

/** Layout dimensions, in pixels. */
const CHAR_WIDTH = 7.3;
const LINE_HEIGHT = 16;
const HEADER_HEIGHT = 40;
const BOX_GAP = 26;
const LABEL_GAP = 12;
const MARGIN = 20;
const INSET = 18;
/** Space next to the node name for a status badge on the live page, such as `weight 100`. */
const BADGE_WIDTH = 80;
/** In characters. */
const MAX_LINE_LENGTH = 30;

/** A node that has been measured but has no pixel coordinates yet. */
interface NodeDraft {
  readonly position: GridPosition;
  readonly lines: readonly DiagramLabel[];
  readonly links: readonly {
    readonly segmentIndex: number;
    readonly labels: readonly DiagramLabel[];
    readonly width: number;
  }[];
  readonly width: number;
}

/** Lays out a topology diagram: horizontal segments, rows of nodes between them, and packet paths. */
export function buildDiagram(lab: Lab): Diagram {
  const graph = buildGraph(lab);
  const positions = layOutGrid(lab);
  const drafts = graph.columns.map((column, index): NodeDraft => {
    const lines = [...column.notes.flatMap((note) => wrapText(note)).map(toLabel)];
    const links = graph.rows.flatMap((row, segmentIndex) => {
      const labels = row.cells[index] && [...new Set(row.cells[index])].map(toLabel);
      if (!labels) return [];
      return [{ segmentIndex, labels, width: INSET + Math.max(20, ...labels.map((l) => l.text.length * CHAR_WIDTH)) }];
    });
    const band = positions[index]?.band ?? 0;
    const sumLinkWidths = (below: boolean) =>
      links.filter((s) => s.segmentIndex >= band === below).reduce((total, s) => total + s.width, 0);
    const headerWidth = Math.max(column.name.length * 8.6 + BADGE_WIDTH, column.kind.length * CHAR_WIDTH) + 2 * INSET;
    const widest = Math.max(0, ...lines.map((l) => l.text.length * CHAR_WIDTH)) + 24;
    return {
      position: positions[index] ?? { band: 0, column: 0 },
      lines,
      links,
      width: Math.max(headerWidth, widest, sumLinkWidths(true), sumLinkWidths(false)),
    };
  });

  const left =
    MARGIN +
    Math.max(...graph.rows.flatMap((r) => [r.segment, ...r.subnets]).map((t) => t.length), 0) * CHAR_WIDTH +
    20;
  const columns = Math.max(0, ...drafts.map((d) => d.position.column + 1));
  const widths = Array.from({ length: columns }, (_, index) =>
    Math.max(...drafts.filter((d) => d.position.column === index).map((d) => d.width)),
  );
  const columnXs = widths.map((_, index) => left + widths.slice(0, index).reduce((sum, w) => sum + w + BOX_GAP, 0));

  // Each band contains, top to bottom: labels of upward links, boxes, labels of downward links, and the segment.
  const maxOverNodes = (pick: (d: NodeDraft) => number) => Math.max(0, ...drafts.map(pick));
  const labelYs: number[] = [];
  const boxYs: number[] = [];
  const segmentYs: number[] = [];
  let y = MARGIN;
  for (let band = 0; band <= graph.rows.length; band++) {
    const countLabels = (d: NodeDraft, segmentIndex: number, above: boolean) =>
      Math.max(
        0,
        ...d.links
          .filter((s) => s.segmentIndex === segmentIndex && s.segmentIndex >= d.position.band === above)
          .map((s) => s.labels.length),
      );
    const upperLabelCount = maxOverNodes((d) => countLabels(d, band - 1, false));
    const boxHeight = maxOverNodes((d) =>
      d.position.band === band ? HEADER_HEIGHT + d.lines.length * LINE_HEIGHT + (d.lines.length > 0 ? 8 : 0) : 0,
    );
    const lowerLabelCount = maxOverNodes((d) => countLabels(d, band, true));
    labelYs.push(y + LABEL_GAP);
    if (upperLabelCount > 0) y += upperLabelCount * LINE_HEIGHT + 2 * LABEL_GAP;
    else if (boxHeight > 0 && band > 0) y += 2 * LABEL_GAP;
    boxYs.push(y);
    y += boxHeight;
    if (band === graph.rows.length) break;
    y += lowerLabelCount > 0 ? lowerLabelCount * LINE_HEIGHT + 2 * LABEL_GAP : 2 * LABEL_GAP;
    segmentYs.push(y);
  }

  const placedNodes = drafts.map((draft, index) => {
    const { name, kind } = graph.columns[index] ?? { name: '', kind: '' };
    const x = columnXs[draft.position.column] ?? 0;
    const top = boxYs[draft.position.band] ?? 0;
    const height = HEADER_HEIGHT + draft.lines.length * LINE_HEIGHT + (draft.lines.length > 0 ? 8 : 0);
    const offset = { up: x, down: x };
    const links = draft.links.map((s): DiagramLink => {
      const side = s.segmentIndex >= draft.position.band ? 'down' : 'up';
      const linkX = offset[side] + INSET - 4;
      offset[side] += s.width;
      const segmentY = segmentYs[s.segmentIndex] ?? 0;
      const labelTop =
        side === 'up' ? (labelYs[s.segmentIndex + 1] ?? 0) : segmentY - LABEL_GAP - s.labels.length * LINE_HEIGHT;
      return {
        node: name,
        segment: graph.rows[s.segmentIndex]?.segment ?? '',
        x: linkX,
        from: side === 'up' ? top : top + height,
        to: segmentY,
        labels: s.labels,
        y: labelTop,
      };
    });
    return { box: { name, kind, x, y: top, width: draft.width, height, lines: draft.lines }, links };
  });

  const links = placedNodes.flatMap((p) => p.links);
  const right = Math.max(left, ...placedNodes.map((p) => p.box.x + p.box.width));
  const boxes = placedNodes.map((p) => p.box);
  const toPolylines = (hops: readonly DiagramHop[] = []) => hops.map((hop) => getHopPoints(hop, { links, boxes }));
  const paths = getRoundTripHops(lab);
  return {
    width: right + MARGIN,
    height: y + MARGIN,
    segments: graph.rows.map((row, i) => ({
      name: row.segment,
      details: row.subnets,
      y: segmentYs[i] ?? 0,
      from: left - 10,
      to: Math.max(left + 20, ...links.filter((s) => s.segment === row.segment).map((s) => s.x + 20)),
    })),
    boxes,
    links,
    paths: graph.paths.map((path, i) => ({
      service: path.title.split('  ')[0] ?? '',
      ...path,
      requests: toPolylines(paths[i]?.requests),
      replies: toPolylines(paths[i]?.replies),
    })),
  };
}

/** Returns the polyline of a hop: from the source node, along the segment, to the target node. */
export function getHopPoints(
  { from, segment, to }: DiagramHop,
  { links, boxes }: Pick<Diagram, 'links' | 'boxes'>,
): readonly (readonly [number, number])[] {
  const [source, target] = [from, to].map((node) => links.find((s) => s.node === node && s.segment === segment));
  if (!source || !target) return [];
  const getCentreY = (link: DiagramLink) => {
    const box = boxes.find(({ name }) => name === link.node);
    return box ? box.y + box.height / 2 : link.from;
  };
  return [
    [source.x, getCentreY(source)],
    [source.x, source.to],
    [target.x, target.to],
    [target.x, getCentreY(target)],
  ];
}

function toLabel(text: string): DiagramLabel {
  if (text.startsWith('VIP ')) return { text, kind: 'vip' };
  if (text.startsWith('LIP ')) return { text, kind: 'lip' };
  return { text, kind: /^[\d:]|^[0-9a-f]+:/.test(text) ? 'address' : 'device' };
}

/** Wraps text at spaces. */
function wrapText(text: string): readonly string[] {
  const lines: string[] = [];
  for (const word of text.split(' ')) {
    const last = lines.at(-1);
    if (last !== undefined && last.length + word.length < MAX_LINE_LENGTH && word !== 'VIP' && word !== 'LIP')
      lines[lines.length - 1] = `${last} ${word}`;
    else lines.push(word);
  }
  return lines.map((line) => line.replace(/,$/, ''));
}
