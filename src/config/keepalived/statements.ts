import { type Address, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import type { ConfigStatement, ConfiguredAddress } from './config-model.ts';
import type { ImportNotes } from './notes.ts';

/** Finds the last statement with one of these keywords, which is the one that takes effect. */
export function findLastStatement(
  block: readonly ConfigStatement[],
  ...keywords: readonly string[]
): ConfigStatement | undefined {
  return block.findLast((s) => keywords.includes(s.tokens[0] ?? ''));
}

/** Finds all statements with one of these keywords. */
export function findStatements(
  block: readonly ConfigStatement[],
  ...keywords: readonly string[]
): readonly ConfigStatement[] {
  return block.filter((s) => keywords.includes(s.tokens[0] ?? ''));
}

/** Returns whether a no-break space (U+00A0) has become part of a statement's keyword, which keepalived then rejects. */
export function hasNoBreakSpace({ tokens: [keyword = ''] }: ConfigStatement): boolean {
  return keyword.includes('\u00a0');
}

/** Returns whether a block has one of these keywords as a reader sees it, even if a no-break space hides it from keepalived. */
export function mentionsKeyword(block: readonly ConfigStatement[], ...keywords: readonly string[]): boolean {
  return block.some(({ tokens }) => keywords.includes(tokens.join(' ').trim().split(/\s/)[0] ?? ''));
}

/** Returns a keyword's first argument. */
export function readStringArg(block: readonly ConfigStatement[], ...keywords: readonly string[]): string | undefined {
  return findLastStatement(block, ...keywords)?.tokens[1];
}

/** Returns a keyword's numeric argument, and warns if it is not a number. */
export function readNumberArg(
  block: readonly ConfigStatement[],
  notes: ImportNotes,
  ...keywords: readonly string[]
): number | undefined {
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
export function readDurationArgMs(
  block: readonly ConfigStatement[],
  notes: ImportNotes,
  ...keywords: readonly string[]
): number | undefined {
  const seconds = readNumberArg(block, notes, ...keywords);
  return seconds === undefined ? undefined : Math.round(seconds * 1000);
}

/** Returns whether a keyword is present and not followed by off, false or no. */
export function isKeywordEnabled(block: readonly ConfigStatement[], name: string): boolean {
  const statement = findLastStatement(block, name);
  return statement !== undefined && !['off', 'false', 'no'].includes(statement.tokens[1] ?? '');
}

/** Reads addresses with their devices: `ADDRESS[/PREFIX] [dev DEVICE] ...`, one on a line. */
export function readAddressBlock(block: readonly ConfigStatement[], notes: ImportNotes): readonly ConfiguredAddress[] {
  return block.flatMap((statement): ConfiguredAddress[] => {
    const { tokens, location } = statement;
    const [first = ''] = tokens;
    const subnet = parseSubnet(first);
    const address = subnet?.address ?? readAddressArg(first, statement, notes);
    if (!address) return [];
    const getOption = (name: string) => (tokens.includes(name) ? tokens[tokens.indexOf(name) + 1] : undefined);
    const prefix = subnet?.prefix;
    // keepalived marks IPv6 /128 addresses as deprecated by default.
    const preferred = getOption('preferred_lft') ?? ((prefix ?? 128) === 128 ? '0' : 'forever');
    return [
      {
        address,
        prefix,
        dev: getOption('dev'),
        usableAsSource: address.family === 4 || preferred !== '0',
        isTracked: !tokens.includes('no_track'),
        location,
      },
    ];
  });
}

/**
 * Parses an IP address, and warns if it is invalid. keepalived ignores a prefix length, and skips a statement with a
 * host name.
 */
export function readAddressArg(
  token: string | undefined,
  statement: ConfigStatement,
  notes: ImportNotes,
): Address | undefined {
  const address = parseAddress(token?.replace(/\/\d+$/, '') ?? '');
  if (address) return address;
  const text = `"${token ?? ''}" is not an address and was ignored (keepalived also warns about this)`;
  notes.remark(statement.location, text);
  return undefined;
}

/** Returns the program name or path at the start of a command line. */
export function getCommandProgram(command: string): string {
  return (
    /^\s*(?:'([^']*)'|(\S+))/
      .exec(command)
      ?.slice(1)
      .find((part) => part !== undefined) ?? ''
  );
}

/** Removes the shell from a command such as `bash /opt/check.sh`, so that it starts with the script. */
export function stripShell(command: string): string {
  return command.replace(/^\s*(?:\/[\w/]+\/)?(?:ba|da)?sh\s+(?=\/)/, '');
}

/** Lists the statements at every depth. */
export function flattenTree(tree: readonly ConfigStatement[]): readonly ConfigStatement[] {
  return tree.flatMap((statement) => [statement, ...flattenTree(statement.block ?? [])]);
}

/** Formats a duration for a lab file, such as `2s` or `500ms`. */
export function formatLabDuration(ms: number): string {
  return ms % 1000 === 0 ? `${ms / 1000}s` : `${ms}ms`;
}

/** Converts an alias such as eth0:1 to its device name. */
export function stripDeviceAlias(name: string): string {
  return name.replace(/:.*$/, '');
}

/** The fallback device of the ipip module. Tutorials for TUN mode often put the director's VIP on it. */
export const TUNNEL_DEVICE = 'tunl0';
