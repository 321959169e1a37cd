import { type Document, isScalar, visit, type YAMLError } from 'yaml';

/** A YAML syntax error, with a message that avoids YAML jargon. */
export interface YamlSyntaxError {
  readonly start: number;
  readonly end: number;
  readonly message: string;
}

/** Friendlier replacements for parser messages, by error code. */
const MESSAGES_BY_CODE: Readonly<Record<string, string>> = {
  DUPLICATE_KEY: 'duplicate key; remove one of them',
  TAB_AS_INDENT: 'a tab is used for indentation; YAML needs spaces',
  TAG_RESOLVE_FAILED: 'YAML tags are not supported; remove the part that begins with "!"',
  BAD_DIRECTIVE: 'YAML directives are not supported; remove this line',
  MULTILINE_IMPLICIT_KEY: 'expected a key and a value separated by a colon and a space: `kind: realserver`',
  MULTIPLE_DOCS: 'a second YAML document starts here; a lab file must contain only one',
  BLOCK_IN_FLOW: 'invalid YAML: separate entries in { } or [ ] with commas, and quote any value that contains ": "',
};

/** Replacements for error codes that cover several problems, matched by the parser's message. */
const MESSAGES_BY_PATTERN: readonly (readonly [RegExp, string])[] = [
  [/^Nested mappings/, 'invalid YAML: a value that contains ": " must be quoted'],
  [/^A block sequence/, 'invalid YAML: list items and keys are mixed at the same level; indent the list below its key'],
  [/^All mapping items/, 'invalid YAML: this line is indented differently from its sibling keys'],
  [/^Unexpected flow-map-end/, 'invalid YAML: unmatched }'],
  [/^Unexpected flow-seq-end/, 'invalid YAML: unmatched ]'],
];

/**
 * Finds the offset of an unclosed brace, bracket or quote. The parser reports only where it expected the closing one.
 */
function findUnclosedDelimiter(document: Document, text: string, { message, pos }: YAMLError): number | undefined {
  const quote = /^Missing closing (["'])/.exec(message)?.[1];
  const closing = /end with an? ([}\]])$/.exec(message)?.[1];
  let openingOffset: number | undefined;
  visit(document, {
    Node: (_key, node) => {
      const [start, end] = node.range ?? [0, 0];
      if (start >= pos[0]) return;
      if (quote ? isScalar(node) && text[start] === quote : text[start] === (closing === '}' ? '{' : '['))
        if (quote || text[end - 1] !== closing) openingOffset = start;
    },
  });
  return quote || closing ? openingOffset : undefined;
}

function translateError(document: Document, text: string, error: YAMLError): YamlSyntaxError {
  const openingOffset = findUnclosedDelimiter(document, text, error);
  if (openingOffset !== undefined)
    return {
      start: openingOffset,
      end: openingOffset + 1,
      message: `invalid YAML: this ${text[openingOffset]} is not closed`,
    };
  const message =
    MESSAGES_BY_CODE[error.code] ??
    MESSAGES_BY_PATTERN.find(([pattern]) => pattern.test(error.message))?.[1] ??
    `invalid YAML: ${error.message.charAt(0).toLowerCase()}${error.message.slice(1)}`;
  return { start: error.pos[0], end: Math.max(error.pos[1], error.pos[0] + 1), message };
}

/**
 * Returns a document's syntax errors, without the follow-on errors that the parser reports on the same line or after an
 * unmatched closing bracket.
 */
export function getSyntaxErrors(document: Document, text: string): readonly YamlSyntaxError[] {
  // The parser only warns about unknown tags and directives, then ignores them.
  const errors: readonly YAMLError[] = [...document.errors, ...document.warnings];
  const firstUnexpected = errors.find((e) => e.code === 'UNEXPECTED_TOKEN');
  const getLineStart = (e: YAMLError) => text.lastIndexOf('\n', e.pos[0] - 1);
  const isFollowUp = (e: YAMLError) =>
    (firstUnexpected !== undefined && e.code === 'UNEXPECTED_TOKEN' && e !== firstUnexpected) ||
    (/^(MULTILINE_IMPLICIT_KEY|MISSING_CHAR)$/.test(e.code) &&
      errors.some((o) => /^BLOCK_/.test(o.code) && getLineStart(o) === getLineStart(e)));
  return errors.filter((e) => !isFollowUp(e)).map((e) => translateError(document, text, e));
}
