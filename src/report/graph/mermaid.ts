import { escapeToSingleLine, mapStrings } from '../../core/text/escape.ts';
import type { Graph } from './graph.ts';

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
