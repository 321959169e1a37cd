// The programs that ExaBGP starts. Each line that one prints is a command, such as `announce route ...`.
// The options and defaults of the bundled health check are those of application/healthcheck.py in ExaBGP 4.2.25.

import { posix } from 'node:path';
import { getHostPrefix, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { quoteArgument } from '../../core/util/shell.ts';
import type { MissingInclude } from '../common/notes.ts';
import type { RouteHelper } from '../common/routing-hints.ts';
import {
  type Block,
  type ConfigStatement,
  findStatements,
  formatStatement,
  listChildren,
} from '../common/statements.ts';
import { listProcesses } from './neighbours.ts';
import { GIVEN_FILE, INTERPRETER, quoteWord, resolveProgram } from './parser.ts';

/** A route that a file or a process announces. */
export interface Announcement {
  /** In CIDR notation. */
  readonly network: string;
  /** Its attributes in the syntax of ExaBGP, such as `next-hop self med 100`. */
  readonly attributes: string;
  /** Set if the process puts the address on `lo`. */
  readonly isAssigned?: boolean;
}

export interface ExabgpProcess {
  readonly helper: RouteHelper;
  readonly announcements: readonly Announcement[];
  /** The time from its start to its first announcement. */
  readonly startDelayMs: number;
  /** The programs and scripts that it needs and the user has not given. */
  readonly missingFiles: readonly MissingInclude[];
}

/** Where a node has `STAND_IN_SCRIPT`. */
export const STAND_IN_PROCESS = '/usr/local/lib/exabgp-stand-in';

/** Announces the networks in its arguments, or else the addresses on `lo`. ExaBGP restarts a process that ends. */
export const STAND_IN_SCRIPT = `#!/bin/sh
case $1 in [0-9a-f]*/[0-9]*) ;; *) set -- $(ip -o address show dev lo scope global | awk '{ print $4 }') ;; esac
for network; do echo "announce route $network next-hop self"; done
while read -r reply; do :; done
`;

const HEALTHCHECK_PROGRAM = /(^|[/.-])healthcheck(\.py)?$/;

/** Adds the prefix length that ExaBGP assumes. Empty if the word is no network. */
export function toNetworks(word: string): readonly string[] {
  const address = parseAddress(word);
  if (address) return [`${address.text}/${getHostPrefix(address.family)}`];
  const subnet = parseSubnet(word);
  return subnet ? [`${subnet.address.text}/${subnet.prefix}`] : [];
}

function listLines(files: Block): readonly string[] {
  return listChildren(files, GIVEN_FILE).map(formatStatement);
}

/** Returns the options of ExaBGP's own health check, after those of its `--config`. Undefined for any other program. */
export function findHealthcheckOptions({ tokens, block = [] }: ConfigStatement): readonly string[] | undefined {
  const index = tokens.findIndex((word) => HEALTHCHECK_PROGRAM.test(word));
  if (index < 0) return undefined;
  const splitOption = (word: string) => /^(--[\w-]+)\s*=\s*(.*)/.exec(word)?.slice(1) ?? [word];
  const options = tokens.slice(index + 1).flatMap(splitOption);
  const isBundled = tokens.slice(1, index + 1).some((word) => /(^|\/)exabgp([.-]\w+)*$/.test(word));
  if (!isBundled && !options.some((word) => /^--(cmd|command|config)$/.test(word))) return undefined;
  const [path] = listOptionValues(options, '--config', '-F');
  const lines = listLines(block.filter((file) => file.tokens[1] === path));
  return [...lines.flatMap((line) => splitOption(`--${line}`)), ...options];
}

function listOptionValues(options: readonly string[], ...names: string[]): readonly string[] {
  return options.filter((_, i) => names.includes(options[i - 1] ?? ''));
}

/** Returns a function that gives a `run` another command in the text of its file. */
function createCommandReplacer({ location }: ConfigStatement, words: readonly string[]) {
  // A comment or a name may have the word too.
  const statement = /(?<=^(?:[^#\n]*[{;])?[ \t]*)run\s(?:"[^"\n]*"|'[^'\n]*'|[^;"'])*;/gm;
  return (text: string) =>
    text.replaceAll(statement, (old: string, offset: number) => {
      const lastLine = text.slice(0, offset + old.length).split('\n').length;
      const lineBreaks = old.replaceAll(/[^\n]/g, '');
      return lastLine === location.line ? `run ${words.map(quoteWord).join(' ')};${lineBreaks}` : old;
    });
}

function describeMissingFile({ location }: ConfigStatement, path: string, standIn: string): MissingInclude {
  const text = `${path}: file not found; copy it next to the configuration, or give it as an argument`;
  return { location, pattern: path, path, text, standIn };
}

function isGiven({ block = [] }: ConfigStatement, path: string): boolean {
  return block.some(({ tokens }) => tokens[1] === path);
}

function readHealthcheck(name: string, run: ConfigStatement, options: readonly string[]): ExabgpProcess {
  const readValue = (...names: string[]) => listOptionValues(options, ...names).at(-1);
  const readNumber = (defaultValue: number, ...names: string[]) => Number(readValue(...names) ?? defaultValue);
  const networks = listOptionValues(options, '--ip').flatMap(toNetworks);
  const announcements = networks.map((network, i) => {
    const rank = (i + networks.length - (readNumber(0, '--start-ip') % networks.length)) % networks.length;
    const attributes = [
      `next-hop ${readValue('--next-hop', '-N') ?? 'self'}`,
      `med ${readNumber(100, '--up-metric') + rank * readNumber(1, '--increase')}`,
      `local-preference ${readNumber(100, '--local-preference')}`,
      `as-path [ ${readValue('--up-as-path') ?? readValue('--as-path') ?? ''} ]`,
    ];
    const isAssigned = !options.includes('--no-ip-setup') || options.includes('--dynamic-ip-setup');
    return { network, attributes: attributes.join(' '), isAssigned };
  });
  const fastSeconds = readNumber(1, '--fast-interval', '-f');
  const checkCount = Math.max(readNumber(3, '--rise'), readNumber(3, '--fall'));
  const [configPath] = listOptionValues(options, '--config', '-F');
  const lacksConfig = configPath !== undefined && !isGiven(run, configPath);
  return {
    helper: {
      name,
      location: run.location,
      script: readValue('--command', '--cmd', '-c') ?? 'true',
      networks,
      pauseSeconds: readNumber(5, '--interval', '-i') + checkCount * fastSeconds,
      skipCheck: createCommandReplacer(run, [...run.tokens.slice(1), '--command', 'true']),
    },
    announcements,
    startDelayMs: 1000 * readNumber(3, '--rise') * fastSeconds,
    missingFiles: lacksConfig ? [describeMissingFile(run, configPath, '')] : [],
  };
}

/** Lists the routes that a script spells out. Failing those, any network in its text or its arguments may be one. */
function listScriptAnnouncements(lines: readonly string[]): readonly Announcement[] {
  const literal = lines.flatMap((line) =>
    [...line.matchAll(/\bannounce (?:route|ipv[46] unicast) ([\da-f.:/]+)([\w .:[\]-]*)/gi)].flatMap(
      ([, word = '', attributes = '']) => toNetworks(word).map((network) => ({ network, attributes })),
    ),
  );
  if (literal.length > 0) return literal;
  const findNetworks = (pattern: RegExp) => lines.flatMap((line) => line.match(pattern) ?? []).flatMap(toNetworks);
  const networks = findNetworks(/[\da-f.:]+\/\d+\b/gi);
  const variables = findNetworks(/(?<=(?:vip|anycast|service_?ip|prefix|route)\w*\s*=\s*["']?)[\da-f.:]+/gi);
  return [...networks, ...variables].map((network) => ({ network, attributes: '' }));
}

/** A script usually waits for a few seconds before its first check. */
const SCRIPT_START_DELAY_MS = 10_000;

/**
 * Takes the place of ExaBGP: it acknowledges commands, and passes each to `echo`, so that a trace has it. A search for `echo` in
 * PATH would look like a program that the process lacks.
 */
const REHEARSAL_STREAMS = String.raw`< <(while echo done; do /bin/sleep 0.2; done) > >(xargs -r -d '\n' -n 1 /bin/echo)`;

function readScript(name: string, run: ConfigStatement): ExabgpProcess {
  const [, program = '', ...args] = run.tokens;
  const command = [resolveProgram(program), ...args];
  const announcements = listScriptAnnouncements([command.join(' '), ...listLines(run.block ?? [])]);
  const networks = [...new Set(announcements.map(({ network }) => network))];
  const path = command.find((word) => !INTERPRETER.test(posix.basename(word)));
  const isMissing = path?.startsWith('/') && !/^(\/usr)?\/s?bin\//.test(path) && !isGiven(run, path);
  const script = `bash -c ${quoteArgument(`exec ${command.map(quoteArgument).join(' ')} ${REHEARSAL_STREAMS}`)}`;
  return {
    helper: {
      name,
      location: run.location,
      script,
      ...(isMissing && { error: `${path} was not given` }),
      skipCheck: createCommandReplacer(run, [STAND_IN_PROCESS, ...networks]),
    },
    announcements,
    startDelayMs: SCRIPT_START_DELAY_MS,
    missingFiles: [],
  };
}

export function readProcesses(tree: Block): readonly ExabgpProcess[] {
  return listProcesses(tree).flatMap(({ tokens: [, name = 'process'], block = [] }) =>
    findStatements(block, 'run').map((run) => {
      const options = findHealthcheckOptions(run);
      return options ? readHealthcheck(name, run, options) : readScript(name, run);
    }),
  );
}
