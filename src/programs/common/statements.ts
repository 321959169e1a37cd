import { type Address, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { memoize } from '../../core/util/memoize.ts';
import type { ConfigLocation, ImportNotes } from './notes.ts';

/** A keyword with its arguments and optional block. */
export interface ConfigStatement {
  readonly tokens: readonly string[];
  readonly location: ConfigLocation;
  readonly block?: Block | undefined;
  /** That of the brace that closes the block, if it is in the same file. Only the parser of keepalived.conf sets it. */
  readonly closingLocation?: ConfigLocation;
}

/** The statements between two braces, or those of a whole file. */
export type Block = readonly ConfigStatement[];

/** Finds the last statement with one of these keywords, which is the one that takes effect. */
export function findLastStatement(block: Block, ...keywords: string[]): ConfigStatement | undefined {
  return block.findLast((s) => keywords.includes(s.tokens[0] ?? ''));
}

/** Finds all statements with one of these keywords. */
export function findStatements(block: Block, ...keywords: string[]): Block {
  return block.filter((s) => keywords.includes(s.tokens[0] ?? ''));
}

/** Lists the statements in all blocks with one of these keywords. */
export function listChildren(block: Block, ...keywords: string[]): Block {
  return findStatements(block, ...keywords).flatMap((statement) => statement.block ?? []);
}

/** Returns the words of a statement, without its block. */
export function formatStatement({ tokens }: ConfigStatement): string {
  return tokens.join(' ');
}

/** Finds the statements whose words, separated by single spaces, match a pattern. */
export function selectMatches(block: Block, pattern: RegExp): Block {
  return block.filter((statement) => pattern.test(formatStatement(statement)));
}

export function hasMatch(block: Block, pattern: RegExp): boolean {
  return selectMatches(block, pattern).length > 0;
}

/** Returns the first group of each statement that matches. */
export function matchAll(block: Block, pattern: RegExp): readonly string[] {
  return block.map((statement) => pattern.exec(formatStatement(statement))?.[1]).filter((group) => group !== undefined);
}

/** Returns the groups of the last statement that matches, which overrides earlier ones. Empty if none does. */
export function matchLast(block: Block, pattern: RegExp): readonly (string | undefined)[] {
  const text = block.map(formatStatement).findLast((line) => pattern.test(line));
  return text === undefined ? [] : (pattern.exec(text)?.slice(1) ?? []);
}

/** Returns the number in the first group of the last statement that matches. */
export function matchNumber(block: Block, pattern: RegExp, defaultValue: number): number {
  return Number(matchLast(block, pattern)[0] ?? defaultValue);
}

/** Returns the word that follows an option, as in `dev eth0`. */
export function readOption(tokens: readonly string[], name: string): string | undefined {
  return tokens.includes(name) ? tokens[tokens.indexOf(name) + 1] : undefined;
}

/** Returns whether a no-break space (U+00A0) has become part of a statement's keyword, which keepalived then rejects. */
export function hasNoBreakSpace({ tokens: [keyword = ''] }: ConfigStatement): boolean {
  return keyword.includes('\u00a0');
}

/** Returns whether a block has one of these keywords as a reader sees it, even if a no-break space hides it from keepalived. */
export function mentionsKeyword(block: Block, ...keywords: string[]): boolean {
  return block.some(({ tokens }) => keywords.includes(tokens.join(' ').trim().split(/\s/)[0] ?? ''));
}

/** Returns a keyword's first argument. */
export function readStringArg(block: Block, ...keywords: string[]): string | undefined {
  return findLastStatement(block, ...keywords)?.tokens[1];
}

/** Returns a keyword's numeric argument, and warns if it is not a number. */
export function readNumberArg(block: Block, notes: ImportNotes, ...keywords: string[]): number | undefined {
  const statement = findLastStatement(block, ...keywords);
  if (!statement) return undefined;
  const [, token = ''] = statement.tokens;
  // keepalived treats non-ASCII whitespace as part of the token.
  if (/^[\x21-\x7e]+$/.test(token) && Number.isFinite(Number(token))) return Number(token);
  const text = `ignored "${statement.tokens.join(' ')}": expected a number (keepalived also warns about this)`;
  notes.remark(statement.location, text);
  return undefined;
}

/** Reads an argument given in seconds and returns it in milliseconds. */
export function readDurationArgMs(block: Block, notes: ImportNotes, ...keywords: string[]): number | undefined {
  const seconds = readNumberArg(block, notes, ...keywords);
  return seconds === undefined ? undefined : Math.round(seconds * 1000);
}

/** Returns whether a keyword is present and not followed by off, false or no. */
export function isKeywordEnabled(block: Block, name: string): boolean {
  const statement = findLastStatement(block, name);
  return statement !== undefined && !['off', 'false', 'no'].includes(statement.tokens[1] ?? '');
}

/** An address that a configuration puts on a device. */
export interface ConfiguredAddress {
  readonly address: Address;
  /** Undefined for a host address written without a prefix. */
  readonly prefix: number | undefined;
  readonly dev: string | undefined;
  /** Whether the instance fails with the address's device. */
  readonly isTracked: boolean;
  readonly location: ConfigLocation;
}

/** Reads addresses with their devices: `ADDRESS[/PREFIX] [dev DEVICE] ...`, one on a line. */
export function readAddressBlock(block: Block, notes: ImportNotes): readonly ConfiguredAddress[] {
  return block.flatMap((statement) => {
    const { tokens, location } = statement;
    const { address = readAddressArg(statement, 0, notes), prefix } = parseSubnet(tokens[0] ?? '') ?? {};
    if (!address) return [];
    const isTracked = !tokens.includes('no_track');
    return { address, prefix, dev: readOption(tokens, 'dev'), isTracked, location };
  });
}

/**
 * Parses the IP address at an index of a statement, and warns if it is invalid. keepalived ignores a prefix length, and
 * skips a statement with a host name.
 */
export function readAddressArg(statement: ConfigStatement, index: number, notes: ImportNotes): Address | undefined {
  const token = statement.tokens[index] ?? '';
  const address = parseAddress(token.replace(/\/\d+$/, ''));
  const text = `"${token}" is not an address and was ignored (keepalived also warns about this)`;
  if (!address) notes.remark(statement.location, text);
  return address;
}

/** Returns the program name or path at the start of a command line. */
function getCommandProgram(command: string): string {
  const [, quoted, plain] = /^\s*(?:'([^']*)'|(\S+))/.exec(command) ?? [];
  return quoted ?? plain ?? '';
}

/** Removes the launchers from a command such as `timeout 2 bash /opt/check.sh`, so that it starts with the script. */
export function stripLaunchers(command: string): string {
  return command.replace(/^\s*(?:(?:\/[\w/]+\/)?(?:(?:ba|da)?sh|timeout(?:\s+-\S+)*\s+[\d.]+[smh]?)\s+)+(?=\/)/, '');
}

/** Returns the program that a command runs, or the script that it passes to a shell or to timeout(1). */
export function getScriptPath(command: string): string {
  return getCommandProgram(stripLaunchers(command));
}

/** Lists the statements at every depth. */
export function flattenTree(tree: Block): Block {
  const statements: ConfigStatement[] = [];
  const visit = (statement: ConfigStatement) => {
    statements.push(statement);
    statement.block?.forEach(visit);
  };
  tree.forEach(visit);
  return statements;
}

/** Converts an alias such as eth0:1 to its device name. */
export function stripDeviceAlias(name: string): string {
  return name.replace(/:.*$/, '');
}

/** The fallback device of the ipip module. Tutorials for TUN mode often put the director's VIP on it. */
export const TUNNEL_DEVICE = 'tunl0';

/** Matches a command that sends by one interface. The group is the name of that. */
const BOUND_COMMAND = /(?:ping[46]? (?:.* )?-I ?|curl (?:.* )?--interface )["']?([a-z][\w.-]{0,14})(?=[\s'"]|$)/;

/** Lists the interfaces by which shell code sends requests, if it spells their names out or assigns them to a variable. */
export function listBoundDevices(code: string): readonly string[] {
  const lines = code.split('\n').filter((line) => !/^\s*#/.test(line));
  const findValue = (name: string) =>
    lines.flatMap((line) => new RegExp(`^\\s*${name}=["']?([\\w.-]+)`).exec(line)?.[1] ?? [])[0];
  const expand = (line: string) =>
    line.replaceAll(/\$\{?(\w+)\}?/g, (reference, name: string) => findValue(name) ?? reference);
  return lines.flatMap((line) => BOUND_COMMAND.exec(expand(line))?.[1] ?? []);
}

const groupByKeyword = memoize((tree: Block) => Map.groupBy(tree, ({ tokens }) => tokens[0]));

/** Like `findStatements`, for a whole file's tree that is searched once for each of its blocks. It must not change. */
export function findTopStatements(tree: Block, keyword: string): Block {
  return groupByKeyword(tree).get(keyword) ?? [];
}
