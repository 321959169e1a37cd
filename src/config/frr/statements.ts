/** A line of a frr.conf. */
export interface Statement {
  /** Starts at 1. */
  readonly lineNumber: number;
  /** Without indentation, and with one space between words. */
  readonly text: string;
  /** The enclosing block, such as `router bgp 64512`, and the one within it, such as an address family. Empty if none. */
  readonly block: string;
  readonly subBlock: string;
}

const BLOCK = /^((router|interface|route-map|vrf|line|key chain) |(bfd|rpki|segment-routing)$)/;
const SUB_BLOCK = /^(address-family|profile|peer) /;

/** Splits a frr.conf into statements. As in vtysh, keywords open and close blocks; indentation and `!` do not. */
export function parseStatements(conf: string): readonly Statement[] {
  let block = '';
  let subBlock = '';
  return conf.split('\n').flatMap((line, i) => {
    const text = line.trim().replaceAll(/\s+/g, ' ');
    if (/^([!#]|$)/.test(text)) return [];
    // Within a BFD peer, `profile` refers to one.
    const isReference = subBlock.startsWith('peer ') && text.startsWith('profile ');
    if (SUB_BLOCK.test(text) && !isReference) subBlock = text;
    else if (BLOCK.test(text) || /^(exit|end$)/.test(text)) {
      if (BLOCK.test(text)) block = text.replace(/ vrf default$/, '');
      else if (subBlock === '' || text === 'end') block = '';
      subBlock = '';
    }
    return { lineNumber: i + 1, text, block, subBlock };
  });
}

/** Returns the groups of the last statement that matches, which overrides earlier ones. Empty if none does. */
export function matchLast(statements: readonly Statement[], pattern: RegExp): readonly (string | undefined)[] {
  return pattern.exec(statements.findLast(({ text }) => pattern.test(text))?.text ?? '')?.slice(1) ?? [];
}

/** Returns the number in the first group of the last statement that matches. */
export function readNumber(statements: readonly Statement[], pattern: RegExp, defaultValue: number): number {
  return Number(matchLast(statements, pattern)[0] ?? defaultValue);
}

export function hasStatement(statements: readonly Statement[], pattern: RegExp): boolean {
  return statements.some(({ text }) => pattern.test(text));
}
