import { type Address, isLinkLocal, parseAddress, parseDestination, toNetworkCidr } from '../../core/net/cidr.ts';
import type { ImportNotes } from '../common/notes.ts';
import {
  type Block,
  type ConfigStatement,
  type ConfiguredAddress,
  findLastStatement,
  findStatements,
  flattenTree,
  getScriptPath,
  isKeywordEnabled,
  listBoundDevices,
  listChildren,
  readAddressBlock,
  readOption,
  readStringArg,
} from '../common/statements.ts';

/** Keywords whose argument is a program to run. `misc_path` is part of a health check. */
const PROGRAM_KEYWORDS =
  /^(notify(_(master|backup|fault|stop|deleted|up|down))?|script|misc_path|quorum_(up|down)|(startup|shutdown)_script|.*notify_fifo_script)$/;

/** Reads what a configuration needs from its machine, apart from VRRP instances and services. */
export function readHostSettings(tree: Block, vips: readonly ConfiguredAddress[], notes: ImportNotes) {
  const statements = flattenTree(tree);
  const globals = listChildren(tree, 'global_defs');
  return {
    staticAddresses: readAddressBlock(listChildren(tree, 'static_ipaddress'), notes),
    /** The addresses that health checks are sent from (`bindto`), other than VIPs. */
    checkSources: findStatements(statements, 'bindto')
      .flatMap(({ tokens }) => parseAddress(tokens[1] ?? '') ?? [])
      .filter(({ text }) => !vips.some(({ address }) => address.text === text)),
    /** Gateways of the routes that keepalived sets. */
    gateways: listChildren(statements, 'static_routes', 'virtual_routes').flatMap(readGateways),
    /** Those in the main table. One with a metric is left out, because it can stand beside a route of the machine. */
    routes: [
      ...listChildren(statements, 'static_routes').flatMap((route) => readRoute(route, false)),
      ...listChildren(statements, 'virtual_routes').flatMap((route) => readRoute(route, true)),
    ],
    /** The routing tables that routes and rules refer to by name. */
    tableNames: listChildren(statements, 'static_routes', 'virtual_routes', 'static_rules', 'virtual_rules')
      .flatMap(({ tokens }) => readOption(tokens, 'table') ?? readOption(tokens, 'lookup') ?? [])
      .filter((name) => !/^\d/.test(name)),
    linkUses: listLinkUses(statements),
    /** The devices that keepalived creates itself. */
    ownDevices: findStatements(tree, 'vrrp_instance').flatMap(({ block = [] }) => {
      const [keyword, name] = findLastStatement(block, 'use_vmac', 'use_ipvlan')?.tokens ?? [];
      return keyword ? [name ?? [], `vrrp.${readStringArg(block, 'virtual_router_id')}`].flat() : [];
    }),
    timeouts: readTimeouts(findLastStatement(globals, 'lvs_timeouts')?.tokens),
    /** One entry for each reference to a program. */
    programs: tree.flatMap(readReferencedPrograms),
    /**
     * The accounts under which programs run. A word after a notify command is a user too, but usually a misplaced
     * argument, which the lab must not excuse.
     */
    users: findStatements(statements, 'script_user', 'user').flatMap(({ tokens: [, user, group], location }) =>
      user === undefined || (user === 'root' && group === undefined) ? [] : { user, group, location },
    ),
    mailServer: readMailServer(globals),
    /** The BFD sessions, with the settings that their peer must match. */
    bfdSessions: findStatements(tree, 'bfd_instance').flatMap(readBfdSession),
  };
}

function readTimeouts(tokens: readonly string[] | undefined) {
  const readMs = (name: string, defaultSeconds: number) => {
    const seconds = Number(readOption(tokens ?? [], name));
    // 0 keeps the kernel's value.
    return 1000 * (seconds || defaultSeconds);
  };
  return tokens && { tcpMs: readMs('tcp', 900), finMs: readMs('tcpfin', 120), udpMs: readMs('udp', 300) };
}

/** Its `host` is a name or an address. */
function readMailServer(globals: Block) {
  const statement = findLastStatement(globals, 'smtp_server');
  const [, host, port] = statement?.tokens ?? [];
  if (!statement || host === undefined) return undefined;
  const hasRecipients = listChildren(globals, 'notification_email').length > 0;
  return { host, port: Number(port) || 25, hasRecipients, location: statement.location };
}

/** `minRxMs` is the shortest interval at which the session accepts packets. */
function readBfdSession({ tokens: [, name = ''], block = [] }: ConfigStatement) {
  const peer = parseAddress(readStringArg(block, 'neighbor_ip', 'neighbour_ip') ?? '');
  const source = parseAddress(readStringArg(block, 'source_ip') ?? '');
  const minRxMs = Number(readStringArg(block, 'min_rx')) || 10;
  return peer ? [{ name, peer, source, minRxMs, isMultihop: isKeywordEnabled(block, 'multihop') }] : [];
}

/** Lists the devices that routes, rules, health checks and the sync daemon name, each with the gateway that must be there. */
function listLinkUses(statements: Block): readonly { dev: string; gateway?: Address | undefined }[] {
  const routes = listChildren(statements, 'static_routes', 'virtual_routes', 'static_rules', 'virtual_rules').flatMap(
    (route) => {
      const [gateway] = readGateways(route);
      const dev = ['dev', 'oif', 'iif'].map((option) => readOption(route.tokens, option)).find(Boolean);
      return dev ? { dev, gateway: gateway && !isLinkLocal(gateway) ? gateway : undefined } : [];
    },
  );
  const others = findStatements(statements, 'lvs_sync_daemon', 'lvs_sync_daemon_interface', 'bind_if');
  const bound = findStatements(statements, 'script').flatMap(({ tokens }) => listBoundDevices(tokens.join(' ')));
  return [
    ...routes,
    ...others.flatMap(({ tokens: [, dev] }) => (dev ? { dev } : [])),
    ...bound.map((dev) => ({ dev })),
  ];
}

function readRoute(statement: ConfigStatement, isFloating: boolean) {
  const { tokens, location } = statement;
  const table = readOption(tokens, 'table') ?? 'main';
  if (!['main', '254'].includes(table) || tokens.includes('metric')) return [];
  const text = readOption(tokens, 'to') ?? tokens[tokens[0] === 'src' ? 2 : 0] ?? '';
  const destination = parseDestination(text, readGateways(statement)[0]?.family ?? 4);
  if (!destination) return [];
  const network = toNetworkCidr(destination.address.text, destination.prefix);
  return [{ to: network === '0.0.0.0/0' ? 'default' : network, isFloating, location }];
}

/** Reads `DESTINATION via [inet] GATEWAY ...`, or `gw` as in keepalived 1. */
function readGateways({ tokens }: ConfigStatement): readonly Address[] {
  const matches = tokens.join(' ').matchAll(/(?<!\S)(?:via|gw) (?:inet6? )?(\S+)/g);
  return [...matches].flatMap(([, gateway = '']) => parseAddress(gateway) ?? []);
}

/**
 * Lists the programs in a top-level block, whose title is their `owner`, such as `vrrp_instance VI_1`. `path` is the name
 * or path on the original machine.
 */
function readReferencedPrograms(top: ConfigStatement) {
  return flattenTree([top]).flatMap((statement) => {
    const [keyword = '', ...words] = statement.tokens;
    const path = PROGRAM_KEYWORDS.test(keyword) ? getScriptPath(words.join(' ')) : '';
    return path === '' ? [] : { path, statement, owner: top.tokens.join(' ') };
  });
}
