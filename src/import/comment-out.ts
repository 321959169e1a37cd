import { ok } from '../result.ts';
import type { ConfigFileSource } from './files.ts';
import type { ImportNotes } from './notes.ts';
import type { ConfigStatement, Omission } from './syntax-tree.ts';
import { tokensOf, withoutComment } from './words.ts';

/** Wraps a file source so that the given statements are commented out and reported. */
export function omitting(
  files: ConfigFileSource,
  omissions: readonly Omission[],
  notes: ImportNotes,
): ConfigFileSource {
  if (omissions.length === 0) return files;
  return {
    ...files,
    take: (file) => {
      const own = omissions.filter(({ at }) => at.place.file === file.local);
      const taken = files.take(file);
      return taken.ok && own.length > 0 ? ok(commented(taken.value, own, notes)) : taken;
    },
  };
}

function commented(bytes: Buffer, omissions: readonly Omission[], notes: ImportNotes): Buffer {
  // latin1 round-trips arbitrary bytes.
  const lines = bytes.toString('latin1').split('\n');
  const given = [...lines];
  /** Keyed by reason, then by line number. */
  const done = new Map<string, Map<number, ConfigStatement>>();
  for (const omission of omissions) {
    const { at, text } = omission;
    const all = [at, ...(omission.with ?? []).filter(({ place }) => place.file === at.place.file)];
    const tail = all.length === 1 ? tailOf(given[at.place.line - 1] ?? '', at) : undefined;
    if (tail !== undefined) lines[at.place.line - 1] = tail;
    else if (!all.every((each) => isAlone(given.slice(each.place.line - 1, each.until), each))) continue;
    else for (const { place, until } of all) for (let i = place.line - 1; i < until; i++) lines[i] = `#${given[i]}`;
    const same = done.get(text) ?? new Map<number, ConfigStatement>();
    done.set(text, same.set(at.place.line, at));
  }
  for (const [text, same] of done) {
    const [first] = same.values();
    const more = same.size === 1 ? '' : ` (and ${same.size - 1} more in this file)`;
    notes.lose(first?.place, `"${first?.words.join(' ')}"${more} is commented out in the lab's copy: ${text}`);
  }
  return Buffer.from(lines.join('\n'), 'latin1');
}

/**
 * Comments out a statement that follows an opening brace on a latin1 line, as in `authentication { // a C-style
 * comment`. Returns undefined if anything else follows the brace.
 */
function tailOf(line: string, { words, place, until, block }: ConfigStatement): string | undefined {
  const plain = withoutComment(line);
  const at = plain.lastIndexOf('{') + 1;
  if (at === 0 || block || until !== place.line || /["']/.test(plain.slice(at))) return undefined;
  const behind = tokensOf(plain.slice(at)).tokens.map((t) =>
    'word' in t ? Buffer.from(t.word, 'latin1').toString() : t.brace,
  );
  return behind.join(' ') === words.join(' ') ? `${line.slice(0, at)}#${line.slice(at)}` : undefined;
}

/** Returns whether these latin1 lines contain only the statement and its block. */
function isAlone(lines: readonly string[], { words }: ConfigStatement): boolean {
  const tokens = lines.flatMap((line) => tokensOf(withoutComment(line)).tokens);
  const [first] = tokens;
  if (words[0] === '}') return tokens.length === 1;
  let depth = 0;
  const closings = tokens.filter((token, i) => {
    if ('brace' in token) depth += token.brace === '{' ? 1 : -1;
    return 'brace' in token && depth === 0 && i < tokens.length - 1;
  });
  const begins = first !== undefined && 'word' in first && Buffer.from(first.word, 'latin1').toString() === words[0];
  return begins && depth === 0 && closings.length === 0;
}
