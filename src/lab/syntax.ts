import { type Document, isScalar, visit, type YAMLError } from 'yaml';

/** A YAML syntax error, with a message that avoids YAML jargon. */
export interface SyntaxMistake {
  readonly start: number;
  readonly end: number;
  readonly message: string;
}

/** Friendlier replacements for parser messages, by error code. */
const BY_CODE: Readonly<Record<string, string>> = {
  DUPLICATE_KEY: 'this key is given twice; remove one of them',
  TAB_AS_INDENT: 'a tab is used for indentation; YAML needs spaces',
  TAG_RESOLVE_FAILED: 'a lab file has no tags: leave out what begins with "!"',
  BAD_DIRECTIVE: 'a lab file has no directives: leave out this line',
  MULTILINE_IMPLICIT_KEY: 'this is no key with a value; between them stand a colon and a space: `kind: realserver`',
  MULTIPLE_DOCS: 'a second document starts here; a lab file has only one',
  BLOCK_IN_FLOW:
    'this is not YAML: between entries in { } or [ ] stands a comma; a text with a colon and a space needs quotation marks',
};

/** Replacements for error codes that cover several problems, matched by the parser's message. */
const BY_WORDS: readonly (readonly [RegExp, string])[] = [
  [/^Nested mappings/, 'this is not YAML: a text with a colon and a space needs quotation marks'],
  [/^A block sequence/, 'this is not YAML: a list and keys stand beside each other; indent the list below its key'],
  [/^All mapping items/, 'this is not YAML: this line is indented differently from the keys that it stands with'],
  [/^Unexpected flow-map-end/, 'this is not YAML: this } closes nothing'],
  [/^Unexpected flow-seq-end/, 'this is not YAML: this ] closes nothing'],
];

/**
 * Finds the offset of an unclosed brace, bracket or quote. The parser reports only where it expected the closing one.
 */
function openedAt(document: Document, text: string, { message, pos }: YAMLError): number | undefined {
  const quote = /^Missing closing (["'])/.exec(message)?.[1];
  const closing = /end with an? ([}\]])$/.exec(message)?.[1];
  let opened: number | undefined;
  visit(document, {
    Node: (_key, node) => {
      const [start, end] = node.range ?? [0, 0];
      if (start >= pos[0]) return;
      if (quote ? isScalar(node) && text[start] === quote : text[start] === (closing === '}' ? '{' : '['))
        if (quote || text[end - 1] !== closing) opened = start;
    },
  });
  return quote || closing ? opened : undefined;
}

function told(document: Document, text: string, error: YAMLError): SyntaxMistake {
  const opened = openedAt(document, text, error);
  if (opened !== undefined)
    return { start: opened, end: opened + 1, message: `this is not YAML: this ${text[opened]} is not closed` };
  const message =
    BY_CODE[error.code] ??
    BY_WORDS.find(([words]) => words.test(error.message))?.[1] ??
    `this is not YAML: ${error.message.charAt(0).toLowerCase()}${error.message.slice(1)}`;
  return { start: error.pos[0], end: Math.max(error.pos[1], error.pos[0] + 1), message };
}

/**
 * Returns a document's syntax errors, without the follow-on errors that the parser reports on the same line or after an
 * unmatched closing bracket.
 */
export function syntaxMistakes(document: Document, text: string): readonly SyntaxMistake[] {
  // The parser only warns about unknown tags and directives, then ignores them.
  const all: readonly YAMLError[] = [...document.errors, ...document.warnings];
  const surplus = all.find((e) => e.code === 'UNEXPECTED_TOKEN');
  const lineOf = (e: YAMLError) => text.lastIndexOf('\n', e.pos[0] - 1);
  const isFollowUp = (e: YAMLError) =>
    (surplus !== undefined && e.code === 'UNEXPECTED_TOKEN' && e !== surplus) ||
    (/^(MULTILINE_IMPLICIT_KEY|MISSING_CHAR)$/.test(e.code) &&
      all.some((o) => /^BLOCK_/.test(o.code) && lineOf(o) === lineOf(e)));
  return all.filter((e) => !isFollowUp(e)).map((e) => told(document, text, e));
}
