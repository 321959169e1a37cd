import stringWidth from 'fast-string-width';
import { padToWidth } from '../../core/text/columns.ts';
import { escapeToSingleLine, mapStrings } from '../../core/text/escape.ts';
import type { Graph } from './graph.ts';

/** Spaces between columns. */
const GAP = 3;

/** Renders the title, topology diagram, node notes and packet paths as text. */
export function renderGraphText(raw: Graph): string {
  const graph = mapStrings(raw, escapeToSingleLine);
  const lines = [graph.title, '', renderTopologyDiagram(graph)];
  const columnsWithNotes = graph.columns.filter((c) => c.notes.length > 0);
  if (columnsWithNotes.length > 0)
    lines.push('', ...columnsWithNotes.flatMap((c) => c.notes.map((n) => `${c.name}: ${n}`)));
  for (const p of graph.paths) lines.push('', p.title, `  request  ${p.request}`, `  reply    ${p.reply}`);
  return lines.join('\n');
}

/** Draws segments as horizontal lines with the nodes attached. */
function renderTopologyDiagram({ columns, rows }: Pick<Graph, 'columns' | 'rows'>): string {
  const left = Math.max(...rows.flatMap((r) => [r.segment, ...r.subnets].map((t) => stringWidth(t)))) + 2;
  const widths = columns.map((c, i) =>
    Math.max(
      stringWidth(c.name),
      stringWidth(c.kind),
      ...rows.flatMap((r) => (r.cells[i] ?? []).map((t) => stringWidth(t) + 2)),
    ),
  );
  const lastRowIndexes = columns.map((_, i) => rows.findLastIndex((r) => r.cells[i] !== undefined));
  const line = (head: string, cells: readonly string[], fill = ' ') =>
    `${padToWidth(head, left, fill)}${cells.map((c, i) => padToWidth(c, (widths[i] ?? 0) + GAP, fill)).join('')}`.trimEnd();
  const lines = [
    line(
      '',
      columns.map((c) => c.name),
    ),
    line(
      '',
      columns.map((c) => c.kind),
    ),
    line(
      '',
      columns.map(() => '│'),
    ),
  ];
  rows.forEach((row, r) => {
    const junctions = columns.map((_, i) => {
      if (row.cells[i]) return '●';
      return (lastRowIndexes[i] ?? -1) > r ? '┼' : '─';
    });
    lines.push(line(`${row.segment} `, junctions, '─'));
    const height = Math.max(row.subnets.length, ...row.cells.map((e) => e?.length ?? 0), 1);
    for (let k = 0; k < height; k++) {
      const cells = columns.map((_, i) => {
        const stem = (lastRowIndexes[i] ?? -1) > r ? '│' : ' ';
        const text = row.cells[i]?.[k];
        return text === undefined ? stem : `${stem} ${text}`;
      });
      lines.push(line(row.subnets[k] ?? '', cells));
    }
  });
  return lines.join('\n');
}
