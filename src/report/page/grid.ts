import type { Lab } from '../../core/model/lab.ts';
import type { LabNode } from '../../core/model/node.ts';

/** A node's grid position. Band 0 is above the first segment, band 1 is between the first and second, and so on. */
export interface GridPosition {
  readonly band: number;
  readonly column: number;
}

/**
 * Returns a position for each node, in node order. A node goes between the segments it connects, in the first column
 * that is not blocked by another node or link.
 */
export function layOutGrid(lab: Pick<Lab, 'segments' | 'nodes'>): readonly GridPosition[] {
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
