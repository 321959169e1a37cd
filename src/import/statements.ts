import { type Address, parseAddress, parseSubnet } from '../net/cidr.ts';
import type { ConfiguredAddress } from './conf.ts';
import type { ImportNotes } from './notes.ts';
import type { ConfigStatement } from './syntax-tree.ts';

/** Finds the last statement with one of these keywords, which is the one that takes effect. */
export function last(block: readonly ConfigStatement[], ...names: readonly string[]): ConfigStatement | undefined {
  return block.findLast((s) => names.includes(s.words[0] ?? ''));
}

/** Finds all statements with one of these keywords. */
export function all(block: readonly ConfigStatement[], ...names: readonly string[]): readonly ConfigStatement[] {
  return block.filter((s) => names.includes(s.words[0] ?? ''));
}

/** Returns a keyword's first argument. */
export function wordOf(block: readonly ConfigStatement[], ...names: readonly string[]): string | undefined {
  return last(block, ...names)?.words[1];
}

/** Returns a keyword's numeric argument, and warns if it is not a number. */
export function numberOf(
  block: readonly ConfigStatement[],
  notes: ImportNotes,
  ...names: readonly string[]
): number | undefined {
  const statement = last(block, ...names);
  if (!statement) return undefined;
  const [, word = ''] = statement.words;
  // keepalived treats non-ASCII whitespace as part of the token.
  if (/^[\x21-\x7e]+$/.test(word) && Number.isFinite(Number(word))) return Number(word);
  const text = `ignored "${statement.words.join(' ')}": expected a number (keepalived also warns about this)`;
  notes.lose(statement.place, text);
  notes.complaints.push({ at: statement, text });
  return undefined;
}

/** Reads an argument given in seconds and returns it in milliseconds. */
export function timeOf(
  block: readonly ConfigStatement[],
  notes: ImportNotes,
  ...names: readonly string[]
): number | undefined {
  const seconds = numberOf(block, notes, ...names);
  return seconds === undefined ? undefined : Math.round(seconds * 1000);
}

/** Returns whether a keyword is present and not followed by off, false or no. */
export function isSet(block: readonly ConfigStatement[], name: string): boolean {
  const said = last(block, name);
  return said !== undefined && !['off', 'false', 'no'].includes(said.words[1] ?? '');
}

/** Reads addresses with their devices: `ADDRESS[/PREFIX] [dev DEVICE] ...`, one on a line. */
export function heldIn(block: readonly ConfigStatement[], notes: ImportNotes): readonly ConfiguredAddress[] {
  return block.flatMap((statement): ConfiguredAddress[] => {
    const { words, place } = statement;
    const [first = ''] = words;
    const subnet = parseSubnet(first);
    const address = subnet?.address ?? addressIn(first, statement, notes);
    if (!address) return [];
    const said = (name: string) => (words.includes(name) ? words[words.indexOf(name) + 1] : undefined);
    const prefix = subnet?.prefix;
    // keepalived marks IPv6 /128 addresses as deprecated by default.
    const preferred = said('preferred_lft') ?? ((prefix ?? 128) === 128 ? '0' : 'forever');
    return [{ address, prefix, dev: said('dev'), sends: address.family === 4 || preferred !== '0', place }];
  });
}

/**
 * Parses an IP address, and warns if it is invalid. keepalived does not resolve host names and skips such statements.
 */
export function addressIn(
  word: string | undefined,
  statement: ConfigStatement,
  notes: ImportNotes,
): Address | undefined {
  const address = parseAddress(word ?? '');
  if (address) return address;
  const text = `"${word ?? ''}" is not an address and was ignored (keepalived also warns about this)`;
  notes.lose(statement.place, text);
  notes.complaints.push({ at: statement, text });
  return undefined;
}

/** Returns the program name or path at the start of a command line. */
export function programOf(command: string): string {
  return (
    /^\s*(?:'([^']*)'|(\S+))/
      .exec(command)
      ?.slice(1)
      .find((part) => part !== undefined) ?? ''
  );
}
