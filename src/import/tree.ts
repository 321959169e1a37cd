import { beyond, IMPORT_LIMITS } from './limits.ts';
import type { ImportNotes } from './notes.ts';
import type { ConfigLine } from './reader.ts';
import type { ConfigStatement } from './syntax-tree.ts';
import { type ConfigToken, tokensOf } from './words.ts';

interface MutableStatement extends ConfigStatement {
  until: number;
  block?: MutableStatement[];
}

/** Detects the start of an unquoted template tag: {{ or {%. */
function isTag(token: ConfigToken, next: ConfigToken | undefined): boolean {
  if (!next || !('brace' in token) || token.brace !== '{') return false;
  return 'brace' in next ? next.brace === '{' : next.word.startsWith('%');
}

/**
 * Parses lines into nested statements. An unclosed block, an unnamed block and excessive nesting are errors. As in
 * keepalived, an unmatched closing brace is only a warning.
 */
export function treeOf(lines: readonly ConfigLine[], notes: ImportNotes): readonly ConfigStatement[] {
  const top: MutableStatement[] = [];
  const open: MutableStatement[] = [];
  for (const { text, place } of lines) {
    const { tokens, open: unquoted } = tokensOf(text);
    if (unquoted) notes.lose(place, 'unterminated quote (keepalived also warns about this)');
    if (tokens.some((token, i) => isTag(token, tokens[i + 1]))) {
      notes.wrong(place, 'this is a template, not a configuration; import the rendered file instead', text);
      return [];
    }
    let words: string[] = [];
    const into = () => open.at(-1)?.block ?? top;
    const end = () => {
      if (words.length > 0) into().push({ words, place, until: place.line });
      words = [];
    };
    for (const token of tokens) {
      if ('word' in token) words.push(token.word);
      else if (token.brace === '}') {
        end();
        const closed = open.pop();
        if (closed) closed.until = place.line;
        else {
          const text = 'unmatched }: either an earlier { is missing or this brace is extra';
          notes.lose(place, `${text} (keepalived also warns about this)`);
          notes.complaints.push({ at: { words: ['}'], place, until: place.line }, text });
        }
      } else {
        end();
        const owner = into().at(-1);
        if (!owner || owner.block) {
          notes.wrong(place, 'expected a block name before {', text);
          return [];
        }
        owner.block = [];
        open.push(owner);
        if (open.length > IMPORT_LIMITS.depth) {
          notes.wrong(place, beyond(IMPORT_LIMITS.depth, 'nested blocks'), text);
          return [];
        }
      }
    }
    end();
  }
  for (const { words, place } of open)
    notes.wrong(place, `the block "${words.join(' ')}" is not closed; a } is missing`, words.join(' '));
  return top;
}
