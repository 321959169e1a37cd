import { IMPORT_LIMITS } from '../keepalived/limits.ts';

/** One command of a script or transcript. */
export interface ScriptLine {
  /** The line number, starting at 1. */
  readonly line: number;
  readonly text: string;
}

/** An assignment of a literal, which has spaces only if it is quoted. */
const ASSIGNMENT = /^(?:export\s+|local\s+)?([A-Za-z_]\w*)=(?:"([^"$`]*)"|'([^']*)'|([^"'\s$`]*))$/;
const FOR_LOOP = /^for\s+(\w+)\s+in\s+(.*)$/;
const LOOP_START = /^(for|while|until)\b/;
const NUMBER_RANGE = /^(?:\{(\d+)\.\.(\d+)\}|\$\(seq (\d+) (\d+)\)|`seq (\d+) (\d+)`)$/;

/** Returns the values of a `for` loop, or undefined if only a shell can tell. */
function listLoopValues(words: string): readonly string[] | undefined {
  const [first, last] = (NUMBER_RANGE.exec(words) ?? []).slice(1).flatMap((bound) => (bound ? Number(bound) : []));
  if (first === undefined || last === undefined) return /^[\w\s.:/[\]-]+$/.test(words) ? words.split(/\s+/) : undefined;
  const length = last - first + 1;
  return length > IMPORT_LIMITS.range ? undefined : Array.from({ length }, (_, i) => String(first + i));
}

/** Returns the index of the `done` that ends the loop at `start`, or -1. */
function findLoopEnd(lines: readonly ScriptLine[], start: number): number {
  let depth = 0;
  for (let i = start; i < lines.length; i++) {
    const text = lines[i]?.text ?? '';
    depth += Number(LOOP_START.test(text)) - Number(/^done\b/.test(text));
    if (depth === 0) return i;
  }
  return -1;
}

/** Expands the variables and `for` loops that have literal values, and drops their assignments. */
export function expandScript(script: readonly ScriptLine[]): readonly ScriptLine[] {
  const values = new Map<string, string>();
  const commands: ScriptLine[] = [];
  let remainingLines: number = IMPORT_LIMITS.lines;
  const substitute = (text: string) =>
    text.replace(/\$(?:(\w+)|\{(\w+)\})/g, (match, a, b) => values.get(a ?? b) ?? match).slice(0, IMPORT_LIMITS.line);
  const expand = (lines: readonly ScriptLine[], depth: number) => {
    for (let i = 0; i < lines.length; i++) {
      const { line = 0, text: original = '' } = lines[i] ?? {};
      const text = substitute(original);
      const [, name, ...value] = ASSIGNMENT.exec(text) ?? [];
      const [, variable = '', words = ''] = FOR_LOOP.exec(text) ?? [];
      const items = depth < IMPORT_LIMITS.depth && remainingLines > 0 ? listLoopValues(words) : undefined;
      const end = items ? findLoopEnd(lines, i) : -1;
      if (name !== undefined) values.set(name, value.join(''));
      else if (items && end > i && remainingLines >= items.length * (end - i)) {
        remainingLines -= items.length * (end - i);
        for (const item of items) {
          values.set(variable, item);
          expand(lines.slice(i + 1, end), depth + 1);
        }
        i = end;
      } else {
        values.delete(variable || (/^(\w+)=/.exec(text)?.[1] ?? ''));
        // Searching for the end of each further loop would take quadratic time.
        if (items) remainingLines = 0;
        commands.push({ line, text });
      }
    }
  };
  expand(
    script.map(({ line, text }) => ({ line, text: text.replace(/^do\b\s*/, '') })),
    0,
  );
  return commands;
}
