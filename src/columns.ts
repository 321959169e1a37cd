import stringWidth from 'fast-string-width';
import { visibleLine } from './visible.ts';

/** Pads text with blanks, or `fill`, to a width in terminal columns. */
export function padded(text: string, width: number, fill = ' '): string {
  return text + fill.repeat(Math.max(0, width - stringWidth(text)));
}

/** Formats rows as aligned columns. Each cell is escaped to a single line. */
export function table(rows: readonly (readonly string[])[]): string {
  const shown = rows.map((row) => row.map(visibleLine));
  const widths = (shown[0] ?? []).map((_, i) => Math.max(...shown.map((r) => stringWidth(r[i] ?? ''))));
  return shown
    .map((row) =>
      row
        .map((cell, i) => (i === row.length - 1 ? cell : padded(cell, widths[i] ?? 0)))
        .join('  ')
        .trimEnd(),
    )
    .join('\n');
}
