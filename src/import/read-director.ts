import { basename } from 'node:path';
import { drivers } from '../drivers/index.ts';
import { type Address, parseAddress } from '../net/cidr.ts';
import type { DirectorConfig, ReferencedProgram } from './conf.ts';
import { reportWords } from './keywords.ts';
import type { FirewallMark } from './marks.ts';
import type { ImportNotes } from './notes.ts';
import { marksNamed, readServices } from './read-service.ts';
import { readInstance, readLips, readScripts, readSyncGroups, readVrrpGlobals } from './read-vrrp.ts';
import type { PreprocessedConfig } from './reader.ts';
import { all, heldIn, last, programOf, wordOf } from './statements.ts';
import type { ConfigStatement } from './syntax-tree.ts';
import { treeOf } from './tree.ts';

/** Keywords whose argument is a program to run. `misc_path` is part of a health check. */
const RUNS =
  /^(notify(_(master|backup|fault|stop|deleted|up|down))?|script|misc_path|quorum_(up|down)|(startup|shutdown)_script|.*notify_fifo_script)$/;

/** Keywords that make keepalived enter a network namespace. */
const NAMESPACES = ['net_namespace', 'net_namespace_ipvs', 'namespace_with_ipsets'] as const;

/** The machine's name in `@host` conditionals, and its firewall marks. */
interface HostContext {
  readonly host: string | undefined;
  readonly marks: readonly FirewallMark[];
}

/** Reads a director's configuration. */
export function readDirector(
  conf: PreprocessedConfig,
  { host, marks }: HostContext,
  notes: ImportNotes,
): DirectorConfig {
  const tree = treeOf(conf.lines, notes);
  reportWords('the_configuration', tree, notes);
  const globals = all(tree, 'global_defs').flatMap((s) => s.block ?? []);
  reportWords('global_defs', globals, notes);
  // Distributions ship a sample file that sets these to 0, which keepalived no longer accepts (global_parser.c).
  for (const at of all(globals, 'vrrp_garp_interval', 'vrrp_gna_interval'))
    if (Number(at.words[1]) === 0)
      notes.complaints.push({ at, text: 'keepalived does not accept 0 here; omitting the line disables the interval' });
  for (const at of [...all(tree, ...NAMESPACES), ...all(globals, ...NAMESPACES)])
    notes.complaints.push({ at, text: 'a lab node already runs in its own network namespace and has no others' });
  const strict = last(globals, 'vrrp_strict');
  const loose = all(tree, 'vrrp_instance').some(
    ({ block = [] }) => last(block, 'authentication') || wordOf(block, 'state') === 'MASTER',
  );
  if (strict && loose)
    notes.complaints.push({
      at: strict,
      text: 'strict mode forbids authentication and state MASTER, but an instance uses one of them',
    });
  const vrrp = readVrrpGlobals(globals, notes);
  const sync = readSyncGroups(tree, notes);
  const [file] = conf.files;
  const timeouts = last(globals, 'lvs_timeouts')?.words ?? [];
  const seconds = (name: string, standard: number) => {
    const given = Number(timeouts[timeouts.indexOf(name) + 1]);
    return 1000 * (timeouts.includes(name) && Number.isFinite(given) ? given : standard);
  };
  const instances = all(tree, 'vrrp_instance').flatMap((s) => readInstance(s, vrrp, sync, notes) ?? []);
  const services = readServices(tree, marks, notes);
  const daemon = last(globals, 'lvs_sync_daemon');
  if (daemon && !instances.some((i) => i.syncDaemon))
    notes.lose(
      daemon.place,
      'lvs_sync_daemon was not imported: no vrrp_instance matches its interface or instance name',
    );
  return {
    file: file?.local ?? '',
    host,
    instances,
    services,
    marks: marksNamed(tree).filter((mark) => !services.some((s) => s.mark === mark)),
    scripts: readScripts(tree, notes),
    statics: all(tree, 'static_ipaddress').flatMap((s) => heldIn(s.block ?? [], notes)),
    gateways: gatewaysIn([tree, ...all(tree, 'vrrp_instance').map((s) => s.block ?? [])]),
    lips: readLips(tree),
    timeouts:
      timeouts.length > 0
        ? { tcp: seconds('tcp', 900), fin: seconds('tcpfin', 120), udp: seconds('udp', 300) }
        : undefined,
    programs: programsIn(tree),
    readBy: Object.values(drivers)
      .flatMap((driver) => driver.ownKeepalived ?? [])
      .find(({ statements }) => holds(tree, statements))?.name,
  };
}

/** Returns the gateways of routes in blocks: `DESTINATION via [inet] GATEWAY ...`, or `gw` as in keepalived 1. */
function gatewaysIn(blocks: readonly (readonly ConfigStatement[])[]): readonly Address[] {
  return blocks
    .flatMap((block) => all(block, 'static_routes', 'virtual_routes'))
    .flatMap((routes) => routes.block ?? [])
    .flatMap(({ words }) =>
      words.flatMap((word, i) => {
        const next = words[i + 1] ?? '';
        const gateway = /^inet6?$/.test(next) ? words[i + 2] : next;
        return (word === 'via' || word === 'gw') && gateway ? (parseAddress(gateway) ?? []) : [];
      }),
    );
}

/** Returns whether any statement, at any depth, starts with one of the prefixes. */
function holds(tree: readonly ConfigStatement[], beginnings: readonly string[]): boolean {
  return tree.some(
    ({ words, block = [] }) =>
      beginnings.some((b) => `${words.join(' ')} `.startsWith(`${b} `)) || holds(block, beginnings),
  );
}

/** Common shell idioms for testing whether a process is running. */
const SEEKS = [
  /\b(?:killall(?= -(?:0|s 0)\b)|pidof|pgrep)(?: -\S+)*(?: 0)? ["']?([\w.-]*[A-Za-z][\w.-]*)/,
  /\bps\b[^|\n]* -C ?["']?([\w.-]+)/,
  /\bps\b[^|\n]*\|(?:[^|\n]*\|)*? *e?grep (?!-v)(?:-\S+ )*["']?\[?([\w.-]+)/,
];

/** Returns the name of the process that a command or script tests for. */
export function soughtBy(text: string): string | undefined {
  return SEEKS.flatMap((seeks) => seeks.exec(text)?.[1] ?? [])[0];
}

/** Maps each kind of tracker definition to the block in which instances refer to it. */
const TRACKED: Readonly<Record<string, string>> = {
  vrrp_script: 'track_script',
  vrrp_track_process: 'track_process',
};

/** Finds every program that a configuration runs and every process that it tracks. */
function programsIn(tree: readonly ConfigStatement[]): readonly ReferencedProgram[] {
  const found: ReferencedProgram[] = [];
  const tracks = new Map<string, ConfigStatement[]>();
  const walk = (statements: readonly ConfigStatement[], parent: ConfigStatement | undefined) => {
    for (const statement of statements) {
      const { words, block } = statement;
      const [word = ''] = words;
      const process = word === 'vrrp_track_process' ? wordOf(block ?? [], 'process') : undefined;
      if (process !== undefined) found.push({ seeks: basename(process), at: statement, named: [] });
      const command = RUNS.test(word) ? words.slice(1).join(' ') : '';
      const path = programOf(command);
      const script = parent?.words[0] === 'vrrp_script' ? parent : undefined;
      const seeks = script && soughtBy(command);
      if (path !== '') found.push({ path, ...(seeks ? { seeks } : {}), at: script ?? statement, named: [] });
      if (Object.values(TRACKED).includes(word)) tracks.set(word, [...(tracks.get(word) ?? []), ...(block ?? [])]);
      if (block) walk(block, statement);
    }
  };
  walk(tree, undefined);
  return found.map((program) => {
    const [word = '', name] = program.at.words;
    const named = tracks.get(TRACKED[word] ?? '')?.filter((t) => t.words[0] === name);
    return named ? { ...program, named } : program;
  });
}
