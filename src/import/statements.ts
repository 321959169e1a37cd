import { type Address, parseAddress, parseSubnet } from '../net/cidr.ts';
import type { Held } from './conf.ts';
import type { Notes } from './notes.ts';
import type { Statement } from './syntax-tree.ts';

/** Returns the last statement of a block that begins with one of these words: the one that counts. */
export function last(block: readonly Statement[], ...names: readonly string[]): Statement | undefined {
  return block.findLast((s) => names.includes(s.words[0] ?? ''));
}

/** Returns all statements of a block that begin with one of these words. */
export function all(block: readonly Statement[], ...names: readonly string[]): readonly Statement[] {
  return block.filter((s) => names.includes(s.words[0] ?? ''));
}

/** Returns the word after a keyword. */
export function wordOf(block: readonly Statement[], ...names: readonly string[]): string | undefined {
  return last(block, ...names)?.words[1];
}

/** Returns the number after a keyword; reports one that is none. */
export function numberOf(block: readonly Statement[], notes: Notes, ...names: readonly string[]): number | undefined {
  const statement = last(block, ...names);
  if (!statement) return undefined;
  const [, word = ''] = statement.words;
  // keepalived takes other spaces than those of ASCII for a part of the word.
  if (/^[\x21-\x7e]+$/.test(word) && Number.isFinite(Number(word))) return Number(word);
  const text = `"${statement.words.join(' ')}" has no number, which keepalived complains of, too; it is passed over`;
  notes.lose(statement.place, text);
  notes.complaints.push({ at: statement, text });
  return undefined;
}

/** Returns the milliseconds of the seconds after a keyword. */
export function timeOf(block: readonly Statement[], notes: Notes, ...names: readonly string[]): number | undefined {
  const seconds = numberOf(block, notes, ...names);
  return seconds === undefined ? undefined : Math.round(seconds * 1000);
}

/** Returns whether a keyword stands in a block, and is not switched off by a word after it. */
export function isSet(block: readonly Statement[], name: string): boolean {
  const said = last(block, name);
  return said !== undefined && !['off', 'false', 'no'].includes(said.words[1] ?? '');
}

/** Reads addresses with their devices: `ADDRESS[/PREFIX] [dev DEVICE] ...`, one on a line. */
export function heldIn(block: readonly Statement[], notes: Notes): readonly Held[] {
  return block.flatMap((statement): Held[] => {
    const { words, place } = statement;
    const [first = ''] = words;
    const subnet = parseSubnet(first);
    const address = subnet?.address ?? addressIn(first, statement, notes);
    if (!address) return [];
    const said = (name: string) => (words.includes(name) ? words[words.indexOf(name) + 1] : undefined);
    const prefix = subnet?.prefix;
    // keepalived deprecates single addresses of IPv6 by itself.
    const preferred = said('preferred_lft') ?? ((prefix ?? 128) === 128 ? '0' : 'forever');
    return [{ address, prefix, dev: said('dev'), sends: address.family === 4 || preferred !== '0', place }];
  });
}

/** Returns the address in a word; reports it if it is none: keepalived takes no names, and leaves the statement out. */
export function addressIn(word: string | undefined, statement: Statement, notes: Notes): Address | undefined {
  const address = parseAddress(word ?? '');
  if (address) return address;
  const text = `"${word ?? ''}" is not an address, which keepalived complains of, too; it is passed over`;
  notes.lose(statement.place, text);
  notes.complaints.push({ at: statement, text });
  return undefined;
}

/** Returns the program of a command: what stands before its first argument. */
export function programOf(command: string): string {
  return (
    /^\s*(?:'([^']*)'|(\S+))/
      .exec(command)
      ?.slice(1)
      .find((part) => part !== undefined) ?? ''
  );
}
