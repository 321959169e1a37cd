export const CHAR_WIDTH = 6.6;

/**
 * Shortens a text to a width in pixels, or drops it if too little would remain. If one of `others` would be cut to the
 * same words, the part that differs is kept instead of the start.
 */
export function fitText(text: string, width: number, others: readonly string[] = []): string {
  const length = Math.floor(width / CHAR_WIDTH);
  if (text.length <= length) return text;
  if (length < 3) return '';
  const shared = Math.max(0, ...others.map((other) => (other === text ? 0 : measureCommonPrefix(text, other))));
  if (shared < length - 1) return `${text.slice(0, length - 1)}…`;
  const wordStart = text.slice(0, shared).search(/\w*$/);
  const start = Math.max(wordStart, Math.min(shared - length + 3, text.length - length + 1));
  return fitText(`…${text.slice(start)}`, width);
}

function measureCommonPrefix(a: string, b: string): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return length;
}

export function fitsWidth(text: string, width: number): boolean {
  return text.length * CHAR_WIDTH <= width;
}

const MIN_LABEL_WIDTH = 220;
const MAX_LABEL_SHARE = 0.4;

/** The name of a row is bold. */
export function measureName(name: string): number {
  return 8 * name.length;
}

/** Returns the width of a timeline's labels. They end with the node that tells rows apart, so the longest should fit. */
export function chooseLabelWidth(rows: readonly { name: string; details: string }[], totalWidth: number): number {
  const widths = rows.map(({ name, details }) => measureName(name) + (details.length + 1) * CHAR_WIDTH);
  return Math.round(Math.min(MAX_LABEL_SHARE * totalWidth, Math.max(MIN_LABEL_WIDTH, ...widths)));
}
