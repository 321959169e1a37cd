import { type Address, parseAddress } from '../../core/net/cidr.ts';
import { drivers } from '../../nodes/drivers/index.ts';
import {
  type Block,
  type ConfigStatement,
  type DirectorConfig,
  includesAddress,
  listVips,
  type MailServerConfig,
  type ReferencedProgram,
} from './config-model.ts';
import { reportUnsupportedKeywords } from './keywords.ts';
import { ImportNotes } from './notes.ts';
import { parseConfigTree } from './parser.ts';
import type { PreprocessedConfig } from './preprocessor.ts';
import { readDpvsNetwork } from './read-dpvs.ts';
import type { FirewallMark } from './read-endpoints.ts';
import { findReferencedMarks, readVirtualServers } from './read-service.ts';
import { readSyncGroups, readTrackers, readVrrpGlobals, readVrrpInstance } from './read-vrrp.ts';
import {
  findLastStatement,
  findStatements,
  flattenTree,
  getScriptPath,
  isKeywordEnabled,
  listChildren,
  readAddressBlock,
  readOption,
  readStringArg,
} from './statements.ts';

/** Keywords whose argument is a program to run. `misc_path` is part of a health check. */
const PROGRAM_KEYWORDS =
  /^(notify(_(master|backup|fault|stop|deleted|up|down))?|script|misc_path|quorum_(up|down)|(startup|shutdown)_script|.*notify_fifo_script)$/;

/** The machine's name in `@host` conditionals, and its firewall marks. */
export interface HostContext {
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
  const globals = listChildren(tree, 'global_defs');
  reportUnsupportedKeywords('global_defs', globals, notes);
  const vrrp = readVrrpGlobals(globals, notes);
  const sync = readSyncGroups(tree, notes);
  const [file] = conf.files;
  const timeouts = findLastStatement(globals, 'lvs_timeouts')?.tokens ?? [];
  const readTimeoutMs = (name: string, defaultSeconds: number) => {
    const seconds = Number(readOption(timeouts, name));
    return 1000 * (Number.isFinite(seconds) ? seconds : defaultSeconds);
  };
  const instances = findStatements(tree, 'vrrp_instance').flatMap((s) => readVrrpInstance(s, vrrp, sync, notes) ?? []);
  const services = readVirtualServers(tree, marks, notes);
  const statements = flattenTree(tree);
  const driver = Object.values(drivers).find(({ keepalivedFork }) =>
    statements.some(({ tokens }) => keepalivedFork && isForkStatement(tokens.join(' '), keepalivedFork.statements)),
  )?.name;
  const daemon = findLastStatement(globals, 'lvs_sync_daemon');
  if (daemon && !instances.some((i) => i.syncDaemon))
    notes.warn(
      daemon.location,
      'lvs_sync_daemon was not imported: no vrrp_instance matches its interface or instance name',
    );
  return {
    file: file?.localPath ?? '',
    host,
    tree,
    instances,
    services,
    marks: findReferencedMarks(tree).filter((mark) => !services.some((s) => s.mark === mark)),
    trackers: readTrackers(tree, notes),
    staticAddresses: readAddressBlock(listChildren(tree, 'static_ipaddress'), notes),
    checkSources: findStatements(statements, 'bindto')
      .flatMap(({ tokens }) => parseAddress(tokens[1] ?? '') ?? [])
      .filter((source) => !includesAddress(listVips({ instances }), source)),
    gateways: findGateways([...tree, ...listChildren(tree, 'vrrp_instance')]),
    ...readDpvsNetwork(driver ? tree : [], notes),
    timeouts:
      timeouts.length > 0
        ? { tcpMs: readTimeoutMs('tcp', 900), finMs: readTimeoutMs('tcpfin', 120), udpMs: readTimeoutMs('udp', 300) }
        : undefined,
    programs: tree.flatMap((top) => flattenTree([top]).flatMap((s) => readReferencedProgram(s, top.tokens.join(' ')))),
    // A word after a notify command is a user too, but usually a misplaced argument, which the lab must not excuse.
    users: findStatements(statements, 'script_user', 'user').flatMap(({ tokens: [, user, group], location }) =>
      user === undefined || (user === 'root' && group === undefined) ? [] : { user, group, location },
    ),
    mailServer: readMailServer(globals),
    bfdSessions: findStatements(tree, 'bfd_instance').flatMap(({ tokens: [, name = ''], block = [] }) => {
      const [peer, source] = [['neighbor_ip', 'neighbour_ip'], ['source_ip']].map((k) =>
        parseAddress(readStringArg(block, ...k) ?? ''),
      );
      const minRxMs = Number(readStringArg(block, 'min_rx')) || 10;
      return peer ? { name, peer, source, minRxMs, isMultihop: isKeywordEnabled(block, 'multihop') } : [];
    }),
    driver,
  };
}

function readMailServer(globals: Block): MailServerConfig | undefined {
  const statement = findLastStatement(globals, 'smtp_server');
  const [, host, port] = statement?.tokens ?? [];
  if (!statement || host === undefined) return undefined;
  const hasRecipients = findStatements(globals, 'notification_email').some(({ block = [] }) => block.length > 0);
  return { host, port: Number(port) || 25, hasRecipients, location: statement.location };
}

/** Returns the gateways of routes in blocks: `DESTINATION via [inet] GATEWAY ...`, or `gw` as in keepalived 1. */
function findGateways(block: Block): readonly Address[] {
  return listChildren(block, 'static_routes', 'virtual_routes')
    .flatMap(({ tokens }) => [...tokens.join(' ').matchAll(/(?<!\S)(?:via|gw) (?:inet6? )?(\S+)/g)])
    .flatMap(([, gateway = '']) => parseAddress(gateway) ?? []);
}

function readReferencedProgram(statement: ConfigStatement, owner: string): readonly ReferencedProgram[] {
  const [keyword = '', ...words] = statement.tokens;
  const path = PROGRAM_KEYWORDS.test(keyword) ? getScriptPath(words.join(' ')) : '';
  return path === '' ? [] : [{ path, statement, owner }];
}

/** Returns whether a statement starts with one of a fork's own, or runs DPVS's dpip. */
function isForkStatement(text: string, starts: readonly string[]): boolean {
  return starts.some((start) => `${text} `.startsWith(`${start} `)) || /[\s/]dpip\s/.test(text);
}

/** Returns the configuration of a director that has no keepalived.conf. */
export function createEmptyConfig(file: string): DirectorConfig {
  const conf = { lines: [], files: [], hosts: [], environmentUses: new Map() };
  return { ...readDirectorConfig(conf, { host: undefined, marks: [] }, new ImportNotes()), file };
}
