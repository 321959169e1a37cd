import type { Block, ConfigStatement } from './config-model.ts';
import { describeImportLimit, IMPORT_LIMITS } from './files.ts';
import type { ImportNotes } from './notes.ts';
import type { ConfigLine } from './preprocessor.ts';
import { type ConfigToken, tokenizeConfigLine } from './tokenizer.ts';

interface MutableStatement extends ConfigStatement {
  block?: MutableStatement[];
}

/** Blocks that keepalived opens even without a { (process_stream in lib/parser.c). */
const IMPLICIT_BLOCKS = ['virtual_server', 'vrrp_instance', 'vrrp_script'];

function lacksOpeningBrace({ tokens, block }: ConfigStatement, next: ConfigToken | undefined): boolean {
  return !block && IMPLICIT_BLOCKS.includes(tokens[0] ?? '') && next !== undefined && 'word' in next;
}

/** Detects the start of an unquoted template tag: {{ or {%. */
function isTemplateTag(token: ConfigToken, next: ConfigToken | undefined): boolean {
  if (!next || !('brace' in token) || token.brace !== '{') return false;
  return 'brace' in next ? next.brace === '{' : next.word.startsWith('%');
}

/**
 * Parses lines into nested statements. An unclosed block, an unnamed block and excessive nesting are errors. As in
 * keepalived, an unmatched closing brace is only a warning, and so is the missing opening brace of an implicit block.
 */
export function parseConfigTree(lines: readonly ConfigLine[], notes: ImportNotes): Block {
  const top: MutableStatement[] = [];
  const openBlocks: MutableStatement[] = [];
  for (const { text, location } of lines) {
    const { tokens, hasUnclosedQuote } = tokenizeConfigLine(text);
    if (hasUnclosedQuote) notes.remark(location, 'unterminated quote (keepalived also warns about this)');
    if (tokens.some((token, i) => isTemplateTag(token, tokens[i + 1]))) {
      notes.addError(location, 'this is a template, not a configuration; import the rendered file instead', text);
      return [];
    }
    let pendingTokens: string[] = [];
    const currentBlock = () => openBlocks.at(-1)?.block ?? top;
    const finishStatement = () => {
      if (pendingTokens.length > 0) currentBlock().push({ tokens: pendingTokens, location });
      pendingTokens = [];
    };
    const previous = top.at(-1);
    if (previous && openBlocks.length === 0 && lacksOpeningBrace(previous, tokens[0])) {
      notes.rejectKeyword('unknown', previous.location, `a { is missing after "${previous.tokens.join(' ')}"`);
      previous.block = [];
      openBlocks.push(previous);
    }
    for (const token of tokens) {
      if ('word' in token) pendingTokens.push(token.word);
      else if (token.brace === '}') {
        finishStatement();
        const message = 'unmatched }: either an earlier { is missing or this brace is extra';
        if (!openBlocks.pop()) notes.rejectKeyword('unknown', location, message);
      } else {
        finishStatement();
        const owner = currentBlock().at(-1);
        if (!owner || owner.block) {
          notes.addError(location, 'expected a block name before {', text);
          return [];
        }
        owner.block = [];
        openBlocks.push(owner);
        if (openBlocks.length > IMPORT_LIMITS.depth) {
          notes.addError(location, describeImportLimit(IMPORT_LIMITS.depth, 'nested blocks'), text);
          return [];
        }
      }
    }
    finishStatement();
  }
  for (const { tokens, location } of openBlocks)
    notes.addError(location, `the block "${tokens.join(' ')}" is not closed; a } is missing`, tokens.join(' '));
  return top;
}
