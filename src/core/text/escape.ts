/**
 * Characters that a terminal interprets or hides: C0, DEL and C1 controls (callers handle newline and tab), lone
 * surrogates, bidirectional marks, line separators and invisible characters.
 */
const UNPRINTABLE =
  /[\p{Cc}\p{Cs}\u00ad\u061c\u115f\u1160\u180e\u200b\u200e\u200f\u2028-\u202e\u2060-\u206f\u3164\ufeff\uffa0\ufff9-\ufffb\u{1d173}-\u{1d17a}\u{e0000}-\u{e0fff}]/gu;

function escapeCharacter(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  if (code < 0x100) return `\\x${code.toString(16).padStart(2, '0')}`;
  return code < 0x10000 ? `\\u${code.toString(16).padStart(4, '0')}` : `\\u{${code.toString(16)}}`;
}

/** Escapes unprintable characters, for example ESC as `\x1b`. Preserves newlines and tabs. */
export function escapeUnprintable(text: string): string {
  return text.replaceAll(UNPRINTABLE, (c) => (c === '\n' || c === '\t' ? c : escapeCharacter(c)));
}

/** Like `escapeUnprintable`, but also escapes newlines and replaces tabs with spaces. */
export function escapeToSingleLine(text: string): string {
  return escapeUnprintable(text).replaceAll('\t', ' ').replaceAll('\n', '\\n');
}

/** Serializes a value as JSON that is safe to print and parses back to the same value. */
export function toPrintableJson(value: unknown, indent?: number): string {
  const escapeCodeUnit = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  const json = JSON.stringify(value, null, indent);
  return json.replaceAll(UNPRINTABLE, (c) => (c === '\n' ? c : c.split('').map(escapeCodeUnit).join('')));
}

/** Recursively transforms every string in a value. */
export function mapStrings<T>(value: T, transform: (text: string) => string): T {
  if (typeof value === 'string') return transform(value) as T;
  if (Array.isArray(value)) return value.map((v: unknown) => mapStrings(v, transform)) as T;
  if (value === null || typeof value !== 'object') return value;
  const copy = { ...value };
  for (const key in copy) copy[key] = mapStrings(copy[key], transform);
  return copy;
}
