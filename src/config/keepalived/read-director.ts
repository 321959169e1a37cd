import { basename } from 'node:path';
import { type Address, parseAddress } from '../../core/net/cidr.ts';
import { drivers } from '../../nodes/drivers/index.ts';
import type { DirectorConfig, ReferencedProgram } from './config-model.ts';
import { reportUnsupportedKeywords } from './keywords.ts';
import type { FirewallMark } from './marks.ts';
import type { ImportNotes } from './notes.ts';
import type { PreprocessedConfig } from './preprocessor.ts';
import { findReferencedMarks, readVirtualServers } from './read-service.ts';
import { readLips, readSyncGroups, readVrrpGlobals, readVrrpInstance, readVrrpScripts } from './read-vrrp.ts';
import { findLastStatement, findStatements, getCommandProgram, readAddressBlock, readStringArg } from './statements.ts';
import type { ConfigStatement } from './syntax-tree.ts';
import { parseConfigTree } from './tree.ts';

/** Keywords whose argument is a program to run. `misc_path` is part of a health check. */
const PROGRAM_KEYWORDS =
  /^(notify(_(master|backup|fault|stop|deleted|up|down))?|script|misc_path|quorum_(up|down)|(startup|shutdown)_script|.*notify_fifo_script)$/;

/** Keywords that make keepalived enter a network namespace. */
const NAMESPACE_KEYWORDS = ['net_namespace', 'net_namespace_ipvs', 'namespace_with_ipsets'] as const;

/** The machine's name in `@host` conditionals, and its firewall marks. */
interface HostContext {
  readonly host: string | undefined;
  readonly marks: readonly FirewallMark[];
}

/** Reads a director's configuration. */
export function readDirectorConfig(
  conf: PreprocessedConfig,
  { host, marks }: HostContext,
  notes: ImportNotes,
): DirectorConfig {
  const tree = parseConfigTree(conf.lines, notes);
  reportUnsupportedKeywords('the_configuration', tree, notes);
  const globals = findStatements(tree, 'global_defs').flatMap((s) => s.block ?? []);
  reportUnsupportedKeywords('global_defs', globals, notes);
  // Distributions ship a sample file that sets these to 0, which keepalived no longer accepts (global_parser.c).
  for (const statement of findStatements(globals, 'vrrp_garp_interval', 'vrrp_gna_interval'))
    if (Number(statement.tokens[1]) === 0)
      notes.invalidStatements.push({
        statement,
        text: 'keepalived does not accept 0 here; omitting the line disables the interval',
      });
  for (const statement of [
    ...findStatements(tree, ...NAMESPACE_KEYWORDS),
    ...findStatements(globals, ...NAMESPACE_KEYWORDS),
  ])
    notes.invalidStatements.push({
      statement,
      text: 'a lab node already runs in its own network namespace and has no others',
    });
  const strict = findLastStatement(globals, 'vrrp_strict');
  const violatesStrictMode = findStatements(tree, 'vrrp_instance').some(
    ({ block = [] }) => findLastStatement(block, 'authentication') || readStringArg(block, 'state') === 'MASTER',
  );
  if (strict && violatesStrictMode)
    notes.invalidStatements.push({
      statement: strict,
      text: 'strict mode forbids authentication and state MASTER, but an instance uses one of them',
    });
  const vrrp = readVrrpGlobals(globals, notes);
  const sync = readSyncGroups(tree, notes);
  const [file] = conf.files;
  const timeouts = findLastStatement(globals, 'lvs_timeouts')?.tokens ?? [];
  const readTimeoutMs = (name: string, defaultSeconds: number) => {
    const configuredSeconds = Number(timeouts[timeouts.indexOf(name) + 1]);
    return 1000 * (timeouts.includes(name) && Number.isFinite(configuredSeconds) ? configuredSeconds : defaultSeconds);
  };
  const instances = findStatements(tree, 'vrrp_instance').flatMap((s) => readVrrpInstance(s, vrrp, sync, notes) ?? []);
  const services = readVirtualServers(tree, marks, notes);
  const daemon = findLastStatement(globals, 'lvs_sync_daemon');
  if (daemon && !instances.some((i) => i.syncDaemon))
    notes.warn(
      daemon.location,
      'lvs_sync_daemon was not imported: no vrrp_instance matches its interface or instance name',
    );
  return {
    file: file?.localPath ?? '',
    host,
    instances,
    services,
    marks: findReferencedMarks(tree).filter((mark) => !services.some((s) => s.mark === mark)),
    scripts: readVrrpScripts(tree, notes),
    staticAddresses: findStatements(tree, 'static_ipaddress').flatMap((s) => readAddressBlock(s.block ?? [], notes)),
    gateways: findGateways([tree, ...findStatements(tree, 'vrrp_instance').map((s) => s.block ?? [])]),
    lips: readLips(tree),
    timeouts:
      timeouts.length > 0
        ? { tcpMs: readTimeoutMs('tcp', 900), finMs: readTimeoutMs('tcpfin', 120), udpMs: readTimeoutMs('udp', 300) }
        : undefined,
    programs: findReferencedPrograms(tree),
    requiredFork: Object.values(drivers)
      .flatMap((driver) => driver.keepalivedFork ?? [])
      .find(({ statements }) => containsStatement(tree, statements))?.name,
  };
}

/** Returns the gateways of routes in blocks: `DESTINATION via [inet] GATEWAY ...`, or `gw` as in keepalived 1. */
function findGateways(blocks: readonly (readonly ConfigStatement[])[]): readonly Address[] {
  return blocks
    .flatMap((block) => findStatements(block, 'static_routes', 'virtual_routes'))
    .flatMap((routes) => routes.block ?? [])
    .flatMap(({ tokens }) =>
      tokens.flatMap((keyword, i) => {
        const next = tokens[i + 1] ?? '';
        const gateway = /^inet6?$/.test(next) ? tokens[i + 2] : next;
        return (keyword === 'via' || keyword === 'gw') && gateway ? (parseAddress(gateway) ?? []) : [];
      }),
    );
}

/** Returns whether any statement, at any depth, starts with one of the prefixes. */
function containsStatement(tree: readonly ConfigStatement[], prefixes: readonly string[]): boolean {
  return tree.some(
    ({ tokens, block = [] }) =>
      prefixes.some((b) => `${tokens.join(' ')} `.startsWith(`${b} `)) || containsStatement(block, prefixes),
  );
}

/** Common shell idioms for testing whether a process is running. */
const PROCESS_CHECK_PATTERNS = [
  /\b(?:killall(?= -(?:0|s 0)\b)|pidof|pgrep)(?: -\S+)*(?: 0)? ["']?([\w.-]*[A-Za-z][\w.-]*)/,
  /\bps\b[^|\n]* -C ?["']?([\w.-]+)/,
  /\bps\b[^|\n]*\|(?:[^|\n]*\|)*? *e?grep (?!-v)(?:-\S+ )*["']?\[?([\w.-]+)/,
];

/** Returns the name of the process that a command or script tests for. */
export function findWatchedProcess(text: string): string | undefined {
  return PROCESS_CHECK_PATTERNS.flatMap((pattern) => pattern.exec(text)?.[1] ?? [])[0];
}

/** Maps each kind of tracker definition to the block in which instances refer to it. */
const TRACK_BLOCKS: Readonly<Record<string, string>> = {
  vrrp_script: 'track_script',
  vrrp_track_process: 'track_process',
};

/** Finds every program that a configuration runs and every process that it tracks. */
function findReferencedPrograms(tree: readonly ConfigStatement[]): readonly ReferencedProgram[] {
  const programs: ReferencedProgram[] = [];
  const tracks = new Map<string, ConfigStatement[]>();
  const walk = (statements: readonly ConfigStatement[], parent: ConfigStatement | undefined) => {
    for (const statement of statements) {
      const { tokens, block } = statement;
      const [keyword = ''] = tokens;
      const process = keyword === 'vrrp_track_process' ? readStringArg(block ?? [], 'process') : undefined;
      if (process !== undefined) programs.push({ watchedProcess: basename(process), statement, references: [] });
      const command = PROGRAM_KEYWORDS.test(keyword) ? tokens.slice(1).join(' ') : '';
      const path = getCommandProgram(command);
      const script = parent?.tokens[0] === 'vrrp_script' ? parent : undefined;
      const watchedProcess = script && findWatchedProcess(command);
      if (path !== '')
        programs.push({
          path,
          ...(watchedProcess ? { watchedProcess } : {}),
          statement: script ?? statement,
          references: [],
        });
      if (Object.values(TRACK_BLOCKS).includes(keyword))
        tracks.set(keyword, [...(tracks.get(keyword) ?? []), ...(block ?? [])]);
      if (block) walk(block, statement);
    }
  };
  walk(tree, undefined);
  return programs.map((program) => {
    const [keyword = '', name] = program.statement.tokens;
    const references = tracks.get(TRACK_BLOCKS[keyword] ?? '')?.filter((t) => t.tokens[0] === name);
    return references ? { ...program, references } : program;
  });
}
