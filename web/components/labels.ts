export const CHAR_WIDTH = 6.6;
const MIN_SHORTENED_LENGTH = 12;

/** Shortens a text to a width in pixels, or drops it if too little would remain. */
export function fitText(text: string, width: number): string {
  const length = Math.floor(width / CHAR_WIDTH);
  if (text.length <= length) return text;
  return length < MIN_SHORTENED_LENGTH ? '' : `${text.slice(0, length - 1)}…`;
}

/** Returns the first label that fits whole, or an empty string. */
export function chooseLabel(labels: readonly string[], width: number): string {
  return labels.find((label) => fitsWidth(label, width)) ?? '';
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
