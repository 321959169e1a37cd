import { counted } from '../counted.ts';

/**
 * Strips output that varies between runs, such as versions and counters. The patterns match lines with whitespace
 * collapsed.
 */
const VARIES: readonly (readonly [pattern: RegExp, replacement: string])[] = [
  // ipvsadm -ln: the version and the size of its hash table; open and closed connections of a real server
  [/^(IP Virtual Server) version \S+ \(size=\d+\)$/, '$1'],
  [/^(-> \S+ \S+ \d+) \d+ \d+$/, '$1'],
  // ipvsadm -G: conflicts and connections of a LIP
  [/^(?=[0-9a-f]*[.:])([0-9a-f.:]+) \d+ \d+$/, '$1'],
  // dpip -s addr show (in older releases without -s): ports of a LIP
  [/ ?\bsa_used \d+ sa_free \d+ sa_miss \d+$/, ''],
];
/** An address or a route of the link-local network (RFC 4291 §2.5.6), as ip and dpip print it. */
const LINK_LOCAL = /^inet6 fe[89ab][0-9a-f]:/;
/** Separates an indented line from its parent line. */
const BELOW = ' | ';
const SHOWN = 3;

/**
 * Normalizes a program's output for comparison. Each indented line is prefixed with its parent, so a real server stays
 * tied to its service. Ignores spacing, blank lines, counters and link-local addresses.
 */
export function printedLines(output: string): readonly string[] {
  const above: { indent: number; line: string; counts: boolean }[] = [];
  return output.split(/\r?\n/).flatMap((raw) => {
    const words = raw.trim();
    if (words === '') return [];
    const indent = raw.length - raw.trimStart().length;
    while ((above.at(-1)?.indent ?? -1) >= indent) above.pop();
    const own = VARIES.reduce((line, [printed, kept]) => line.replace(printed, kept), words.replace(/\s+/g, ' '));
    if (own === '') return [];
    const parent = above.at(-1);
    const counts = (parent?.counts ?? true) && !LINK_LOCAL.test(own);
    const line = parent ? `${parent.line}${BELOW}${own}` : own;
    above.push({ indent, line, counts });
    return counts ? [line] : [];
  });
}

/** Returns whether `other` was nested under `line`. */
export function isAbove(line: string, other: string): boolean {
  return other.startsWith(`${line}${BELOW}`);
}

/** Replaces names with their lab equivalents in a single pass, so two names can be swapped. */
export function renamed(text: string, names: Readonly<Record<string, string>>): string {
  const longest = Object.keys(names).sort((a, b) => b.length - a.length);
  if (longest.length === 0) return text;
  const any = longest.map((name) => name.replace(/[^\w]/g, '\\$&')).join('|');
  return text.replace(new RegExp(`(?<![\\w.-])(?:${any})(?![\\w.-])`, 'g'), (name) => names[name] ?? name);
}

/** Returns the multiset difference `lines` − `others`. */
export function missingFrom(lines: readonly string[], others: readonly string[]): readonly string[] {
  const left = new Map<string, number>();
  for (const line of others) left.set(line, (left.get(line) ?? 0) + 1);
  return lines.filter((line) => {
    const count = left.get(line) ?? 0;
    left.set(line, count - 1);
    return count <= 0;
  });
}

/** The difference between two outputs, ignoring line order. */
export interface OutputDiff {
  readonly same: boolean;
  readonly words: string;
  /** All lines, with `-` for missing and `+` for unexpected ones. */
  readonly diff: string;
}

/** Compares what a program printed with what was expected. */
export function differenceOf(expected: readonly string[], printed: readonly string[]): OutputDiff {
  const missing = missingFrom(expected, printed);
  const more = missingFrom(printed, expected);
  const both = missingFrom(expected, missing);
  const parts = [
    ...(missing.length > 0 ? [`missing: ${some(missing)}`] : []),
    ...(more.length > 0 ? [`not in the document: ${some(more)}`] : []),
  ];
  return {
    same: parts.length === 0,
    words: parts.length === 0 ? `${counted(printed.length, 'line')}, all matching the document` : parts.join('; '),
    diff: [...both.map((l) => `  ${l}`), ...missing.map((l) => `- ${l}`), ...more.map((l) => `+ ${l}`), ''].join('\n'),
  };
}

/** Lists the first few lines, omitting those whose parent is also listed. */
function some(lines: readonly string[]): string {
  const all = new Set(lines);
  const own = lines.filter((l) => !all.has(l.slice(0, Math.max(0, l.lastIndexOf(BELOW)))));
  const rest = own.length - SHOWN;
  const first = own.slice(0, SHOWN).map((l) => `"${l}"`);
  return `${first.join(', ')}${rest > 0 ? ` and ${counted(rest, 'more line')}` : ''}`;
}
