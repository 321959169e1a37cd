import type { Lab } from '../model/lab.ts';
import type { LabNode } from '../model/node.ts';

/** A node's grid position. Band 0 is above the first segment, band 1 is between the first and second, and so on. */
export interface GridPosition {
  readonly band: number;
  readonly column: number;
}

/**
 * Returns a position for each node, in node order. A node goes between the segments it connects, in the first column
 * that is not blocked by another node or link.
 */
export function gridOf(lab: Pick<Lab, 'segments' | 'nodes'>): readonly GridPosition[] {
  const taken = new Map<number, Set<number>>();
  return lab.nodes.map((node) => {
    const wires = [...new Set(node.interfaces.map((i) => lab.segments.findIndex((s) => s.name === i.segment)))];
    const band = bandOf(node, wires);
    const [first, last] = [Math.min(band, ...wires.map((w) => w + 1)), Math.max(band, ...wires)];
    const bands = Array.from({ length: last - first + 1 }, (_, i) => first + i);
    let column = 0;
    while (bands.some((b) => taken.get(column)?.has(b))) column++;
    const own = taken.get(column) ?? new Set();
    for (const b of bands) own.add(b);
    taken.set(column, own);
    return { band, column };
  });
}

function bandOf({ kind }: Pick<LabNode, 'kind'>, wires: readonly number[]): number {
  const [first = 0] = [...wires].sort((a, b) => a - b);
  if (wires.length > 1) return first + 1;
  return kind === 'realserver' ? first + 1 : first;
}
