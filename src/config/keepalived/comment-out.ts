import { ok } from '../../core/errors/result.ts';
import type { ConfigFileSource } from './files.ts';
import type { ImportNotes } from './notes.ts';
import type { ConfigStatement, Omission } from './syntax-tree.ts';
import { stripConfigComment, tokenizeConfigLine } from './tokenizer.ts';

/** Wraps a file source so that the given statements are commented out and reported. */
export function withOmissions(
  files: ConfigFileSource,
  omissions: readonly Omission[],
  notes: ImportNotes,
): ConfigFileSource {
  if (omissions.length === 0) return files;
  return {
    ...files,
    read: (file) => {
      const fileOmissions = omissions.filter(({ statement }) => statement.location.file === file.localPath);
      const result = files.read(file);
      return result.ok && fileOmissions.length > 0 ? ok(commentOut(result.value, fileOmissions, notes)) : result;
    },
  };
}

function commentOut(bytes: Buffer, omissions: readonly Omission[], notes: ImportNotes): Buffer {
  // latin1 round-trips arbitrary bytes.
  const lines = bytes.toString('latin1').split('\n');
  const originalLines = [...lines];
  /** Keyed by reason, then by line number. */
  const commentedByReason = new Map<string, Map<number, ConfigStatement>>();
  for (const omission of omissions) {
    const { statement, text } = omission;
    const statements = [
      statement,
      ...(omission.related ?? []).filter(({ location }) => location.file === statement.location.file),
    ];
    const editedLine =
      statements.length === 1
        ? commentOutAfterBrace(originalLines[statement.location.line - 1] ?? '', statement)
        : undefined;
    if (editedLine !== undefined) lines[statement.location.line - 1] = editedLine;
    else if (
      !statements.every((current) =>
        occupiesEntireLines(originalLines.slice(current.location.line - 1, current.endLine), current),
      )
    )
      continue;
    else
      for (const { location, endLine } of statements)
        for (let i = location.line - 1; i < endLine; i++) lines[i] = `#${originalLines[i]}`;
    const byLine = commentedByReason.get(text) ?? new Map<number, ConfigStatement>();
    commentedByReason.set(text, byLine.set(statement.location.line, statement));
  }
  for (const [text, byLine] of commentedByReason) {
    const [first] = byLine.values();
    const countSuffix = byLine.size === 1 ? '' : ` (and ${byLine.size - 1} more in this file)`;
    notes.warn(
      first?.location,
      `"${first?.tokens.join(' ')}"${countSuffix} is commented out in the lab's copy: ${text}`,
    );
  }
  return Buffer.from(lines.join('\n'), 'latin1');
}

/**
 * Comments out a statement that follows an opening brace on a latin1 line, as in `authentication { // a C-style
 * comment`. Returns undefined if anything else follows the brace.
 */
function commentOutAfterBrace(line: string, { tokens, location, endLine, block }: ConfigStatement): string | undefined {
  const code = stripConfigComment(line);
  const start = code.lastIndexOf('{') + 1;
  if (start === 0 || block || endLine !== location.line || /["']/.test(code.slice(start))) return undefined;
  const trailingTokens = tokenizeConfigLine(code.slice(start)).tokens.map((t) =>
    'word' in t ? Buffer.from(t.word, 'latin1').toString() : t.brace,
  );
  return trailingTokens.join(' ') === tokens.join(' ') ? `${line.slice(0, start)}#${line.slice(start)}` : undefined;
}

/** Returns whether these latin1 lines contain only the statement and its block. */
function occupiesEntireLines(lines: readonly string[], statement: ConfigStatement): boolean {
  const tokens = lines.flatMap((line) => tokenizeConfigLine(stripConfigComment(line)).tokens);
  const [first] = tokens;
  if (statement.tokens[0] === '}') return tokens.length === 1;
  let depth = 0;
  const earlyClosings = tokens.filter((token, i) => {
    if ('brace' in token) depth += token.brace === '{' ? 1 : -1;
    return 'brace' in token && depth === 0 && i < tokens.length - 1;
  });
  const startsWithKeyword =
    first !== undefined && 'word' in first && Buffer.from(first.word, 'latin1').toString() === statement.tokens[0];
  return startsWithKeyword && depth === 0 && earlyClosings.length === 0;
}
