import stringWidth from 'fast-string-width';
import { escapeToSingleLine, mapStrings } from '../../core/text/escape.ts';
import { padToWidth } from '../../core/text/format.ts';
import type { Graph } from './graph.ts';

/** Spaces between columns. */
const GAP = 3;

/** Renders the title, topology diagram, node notes and packet paths as text. */
export function renderGraphText(raw: Graph, maxWidth = Number.POSITIVE_INFINITY): string {
  const graph = mapStrings(raw, escapeToSingleLine);
  const lines = [graph.title, '', splitDiagram(graph, maxWidth).join('\n\n')];
  const notes = graph.columns.flatMap((c) => c.notes.map((n) => `${c.name}: ${n}`));
  if (notes.length > 0) lines.push('', ...notes);
  for (const p of graph.paths) lines.push('', p.title, `  request  ${p.request}`, `  reply    ${p.reply}`);
  return lines.join('\n');
}

/** Draws as many nodes side by side as fit, and the rest in further diagrams, each with only its own segments. */
function splitDiagram({ columns, rows }: Graph, maxWidth: number): readonly string[] {
  const fits = (diagram: string) => diagram.split('\n').every((line) => stringWidth(line) <= maxWidth);
  const whole = renderTopologyDiagram({ columns, rows });
  if (fits(whole)) return [whole];
  const render = (start: number, end: number) =>
    renderTopologyDiagram({
      columns: columns.slice(start, end),
      rows: rows
        .map((row) => ({ ...row, cells: row.cells.slice(start, end) }))
        .filter((row) => row.cells.some(Boolean)),
    });
  const diagrams: string[] = [];
  let start = 0;
  for (let end = 1; end <= columns.length; end++) {
    if (end < columns.length && fits(render(start, end + 1))) continue;
    diagrams.push(render(start, end));
    start = end;
  }
  return diagrams;
}

/** Draws segments as horizontal lines with the nodes attached. */
function renderTopologyDiagram({ columns, rows }: Pick<Graph, 'columns' | 'rows'>): string {
  const left = Math.max(0, ...rows.flatMap((r) => [r.segment, ...r.subnets].map((t) => stringWidth(t)))) + 2;
  const widths = columns.map(({ name, kind }, i) => {
    const labels = rows.flatMap((r) => r.cells[i] ?? []);
    return Math.max(stringWidth(name), stringWidth(kind), ...labels.map((label) => stringWidth(label) + 2));
  });
  const line = (head: string, cells: readonly string[], fill = ' ') =>
    `${padToWidth(head, left, fill)}${cells.map((c, i) => padToWidth(c, (widths[i] ?? 0) + GAP, fill)).join('')}`.trimEnd();
  const header = [columns.map((c) => c.name), columns.map((c) => c.kind), columns.map(() => '│')];
  const lines = header.map((cells) => line('', cells));
  rows.forEach((row, r) => {
    const continues = columns.map((_, i) => rows.slice(r + 1).some(({ cells }) => cells[i]));
    const crossings = continues.map((hasStem) => (hasStem ? '┼' : '─'));
    const junctions = crossings.map((crossing, i) => (row.cells[i] ? '●' : crossing));
    lines.push(line(`${row.segment} `, junctions, '─'));
    const height = Math.max(row.subnets.length, ...row.cells.map((e) => e?.length ?? 0), 1);
    for (let k = 0; k < height; k++) {
      const cells = continues.map((hasStem, i) => `${hasStem ? '│' : ' '} ${row.cells[i]?.[k] ?? ''}`);
      lines.push(line(row.subnets[k] ?? '', cells));
    }
  });
  return lines.join('\n');
}

/** Quotes a label, replacing Mermaid's special characters (quotes, Markdown, directives, tags) with entities. */
function quoteLabel(lines: readonly string[]): string {
  const escaped = lines.map((l) => l.replaceAll(/["#%&<>`{}\\]/g, (c) => `#${c.charCodeAt(0)};`));
  return `"${escaped.join('<br>')}"`;
}

/** Mermaid interprets directives even inside comments. */
function sanitizeComment(text: string): string {
  return text.replaceAll(/[{}%]/g, ' ');
}

/** Renders a Mermaid flowchart with rounded segments, rectangular nodes and addresses on the edges. */
export function renderGraphMermaid(raw: Graph): string {
  const graph = mapStrings(raw, escapeToSingleLine);
  const lines = ['flowchart LR'];
  for (const row of graph.rows)
    lines.push(`  segment_${toIdentifier(row.segment)}([${quoteLabel([row.segment, ...row.subnets])}])`);
  for (const c of graph.columns)
    lines.push(`  node_${toIdentifier(c.name)}[${quoteLabel([c.name, c.kind, ...c.notes])}]`);
  for (const row of graph.rows)
    row.cells.forEach((labels, i) => {
      const column = graph.columns[i];
      if (!labels || !column) return;
      const label = labels.length > 0 ? `|${quoteLabel(labels)}|` : '';
      lines.push(`  segment_${toIdentifier(row.segment)} ---${label} node_${toIdentifier(column.name)}`);
    });
  for (const p of graph.paths) lines.push(`  %% ${sanitizeComment(`${p.title}: ${p.request}; back ${p.reply}`)}`);
  return lines.join('\n');
}

function toIdentifier(name: string): string {
  return name.replaceAll(/[^A-Za-z0-9]/g, '_');
}
