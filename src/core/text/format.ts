import stringWidth from 'fast-string-width';
import { escapeToSingleLine } from './escape.ts';

/** Formats items as "a", "a and b" or "a, b and c". */
export function formatList(items: readonly string[], conjunction: 'and' | 'or' = 'and'): string {
  return items.length > 1 ? `${items.slice(0, -1).join(', ')} ${conjunction} ${items.at(-1)}` : items.join();
}

/** Lists the first `max` items and counts the rest: `a, b and 3 more`. */
export function formatFirstItems(items: readonly string[], max: number): string {
  return `${items.slice(0, max).join(', ')}${items.length > max ? ` and ${items.length - max} more` : ''}`;
}

/** Formats a count with its noun: `1 node`, `5 nodes`, `1,200 nodes`. */
export function pluralize(count: number, noun: string): string {
  // Skip toLocaleString for small numbers, because locale data is slow to load.
  const number = count < 1000 ? count : count.toLocaleString('en');
  return `${number} ${noun}${count === 1 ? '' : 's'}`.replace(/([^aeiou])ys$/, '$1ies');
}

/** Pads text with spaces, or `fill`, to a width in terminal columns. */
export function padToWidth(text: string, width: number, fill = ' '): string {
  return text + fill.repeat(Math.max(0, width - stringWidth(text)));
}

/** Formats rows as aligned columns. Each cell is escaped to a single line. */
export function formatColumns(rows: readonly (readonly string[])[]): string {
  const escapedRows = rows.map((row) => row.map(escapeToSingleLine));
  const widths = (escapedRows[0] ?? []).map((_, i) => Math.max(...escapedRows.map((r) => stringWidth(r[i] ?? ''))));
  const padCells = (row: readonly string[]) => row.map((cell, i) => padToWidth(cell, widths[i] ?? 0));
  return escapedRows.map((row) => padCells(row).join('  ').trimEnd()).join('\n');
}

/** Breaks a line at spaces so that it fits `columns`, and indents the continuations. A longer word stays whole. */
export function wrapLine(line: string, columns: number, indent: number): string {
  const [first = '', ...words] = line.split(/(?<=\S)(?= )/);
  const lines: string[] = [];
  let current = first;
  for (const word of words) {
    const fits = stringWidth(current + word) <= columns;
    if (!fits) lines.push(current);
    current = fits ? current + word : ' '.repeat(indent) + word.trimStart();
  }
  return [...lines, current].join('\n');
}

/** Formats a part of a total as a percentage with at most one decimal. */
export function formatPercentOf(count: number, total: number): string {
  return `${Math.round((1000 * count) / Math.max(1, total)) / 10}%`;
}
