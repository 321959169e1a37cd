import type { Block, ConfigStatement } from '../common/statements.ts';
import type { SourceFile, Syntax } from '../common/syntax.ts';

/** The path of FRR's integrated configuration. */
const FRR_CONF = '/etc/frr/frr.conf';

const BLOCK = /^((router|interface|route-map|vrf|line|key chain) |(bfd|rpki|segment-routing)$)/;
const SUB_BLOCK = /^(address-family|profile|peer) /;

/** A statement whose block is still being read. */
interface OpenBlock extends ConfigStatement {
  readonly block: ConfigStatement[];
}

/** As in vtysh, keywords open and close blocks; indentation and `!` do not. */
function parseFile({ path, bytes }: SourceFile): Block {
  const tree: ConfigStatement[] = [];
  let outer: OpenBlock | undefined;
  let inner: OpenBlock | undefined;
  for (const [i, line] of bytes.toString().split('\n').entries()) {
    const text = line.trim().replaceAll(/\s+/g, ' ');
    if (/^([!#]|$)/.test(text)) continue;
    const statement = { tokens: text.split(' '), location: { file: path, line: i + 1 } };
    // Within a BFD peer, `profile` refers to one.
    const isReference = inner?.tokens[0] === 'peer' && text.startsWith('profile ');
    if (SUB_BLOCK.test(text) && !isReference) {
      inner = { ...statement, block: [] };
      (outer?.block ?? tree).push(inner);
    } else if (BLOCK.test(text)) {
      outer = { ...statement, tokens: text.replace(/ vrf default$/, '').split(' '), block: [] };
      inner = undefined;
      tree.push(outer);
    } else if (/^(exit|end$)/.test(text)) {
      if (!inner || text === 'end') outer = undefined;
      inner = undefined;
    } else (inner?.block ?? outer?.block ?? tree).push(statement);
  }
  return tree;
}

export const FRR_SYNTAX: Syntax = {
  name: 'frr',
  path: FRR_CONF,
  parse: (files) => [...files.find(FRR_CONF).values()].flatMap(parseFile),
};
