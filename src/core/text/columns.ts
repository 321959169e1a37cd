import stringWidth from 'fast-string-width';
import { escapeToSingleLine } from './escape.ts';

/** Pads text with spaces, or `fill`, to a width in terminal columns. */
export function padToWidth(text: string, width: number, fill = ' '): string {
  return text + fill.repeat(Math.max(0, width - stringWidth(text)));
}

/** Formats rows as aligned columns. Each cell is escaped to a single line. */
export function formatColumns(rows: readonly (readonly string[])[]): string {
  const escapedRows = rows.map((row) => row.map(escapeToSingleLine));
  const widths = (escapedRows[0] ?? []).map((_, i) => Math.max(...escapedRows.map((r) => stringWidth(r[i] ?? ''))));
  return escapedRows
    .map((row) =>
      row
        .map((cell, i) => (i === row.length - 1 ? cell : padToWidth(cell, widths[i] ?? 0)))
        .join('  ')
        .trimEnd(),
    )
    .join('\n');
}
