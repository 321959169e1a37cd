import { isDeepStrictEqual } from 'node:util';
import { type Mode, SCHEDULERS, type Scheduler } from '../../core/model/keywords.ts';
import { requireDefined } from '../../core/model/lookup.ts';
import type { ConnectionLimit } from '../../core/model/service.ts';
import { modes } from '../../core/modes/index.ts';
import { isLoopback, parseAddress, toPrefixLength } from '../../core/net/cidr.ts';
import { GUE_PORT, TUNNEL_KINDS } from '../../core/net/packet.ts';
import { findClosestMatch } from '../../core/text/suggest.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { describeImportLimit, IMPORT_LIMITS } from '../common/files.ts';
import type { ImportNotes } from '../common/notes.ts';
import {
  type Block,
  type ConfigStatement,
  findLastStatement,
  findStatements,
  isKeywordEnabled,
  listChildren,
  mentionsKeyword,
  readAddressArg,
  readDurationArgMs,
  readNumberArg,
  readOption,
  readStringArg,
} from '../common/statements.ts';
import { findModeByMethodName } from '../drivers/methods.ts';
import type { ImportBlocker, ImportedTunnel, RealServerConfig, VirtualServerConfig } from './config-model.ts';
import { isBlockedByEngine } from './config-model.ts';
import { reportUnsupportedKeywords } from './keywords.ts';
import { CHECKER_DEFAULTS, readCheckerSettings, readCheckers } from './read-checker.ts';
import { readDpvsOptions } from './read-dpvs.ts';
import { readEndpoints, type ServiceScope } from './read-endpoints.ts';

/** Parses a real server's tunnel options. `checksum` is csum, nocsum or remcsum. */
export function parseTunnelOptions(type = 'ipip', port?: string, checksum?: string): ImportedTunnel {
  const kind = TUNNEL_KINDS.find((k) => k === type);
  if (kind === undefined || checksum === 'remcsum' || (kind === 'gue' && port !== String(GUE_PORT))) return 'unknown';
  return kind === 'ipip' ? undefined : { kind, checksum: checksum === 'csum' };
}

/** Returns the tunnel shared by a service's real servers, or `unknown` if they differ or it is unsupported. */
export function getCommonTunnel({ realServers }: Pick<VirtualServerConfig, 'realServers'>): ImportedTunnel {
  const tunnels = realServers.filter((r) => modes[r.mode].forwardingPath.outer !== 'none').map((r) => r.tunnel);
  return tunnels.every((tunnel) => isDeepStrictEqual(tunnel, tunnels[0])) ? tunnels[0] : 'unknown';
}

/** The keywords that set the forwarding method (keepalived.conf(5)). */
const METHOD_KEYWORDS = ['lvs_method', 'lb_kind'];
const DEFAULT_MODE = requireDefined(findModeByMethodName('NAT'), 'mode of lvs_method NAT');
/** Used when the scheduler is missing or unknown (lbalgo_handler in check/check_parser.c). */
const DEFAULT_SCHEDULER: Scheduler = 'wlc';
/** Used when persistence_timeout has no value. */
const DEFAULT_PERSISTENCE_MS = 360_000;

/** Reads all virtual servers, expanding groups and firewall marks into one service per endpoint. */
export function readVirtualServers(scope: ServiceScope): readonly VirtualServerConfig[] {
  const { tree, notes } = scope;
  const services = mergeServices(findStatements(tree, 'virtual_server').flatMap((s) => readVirtualServer(s, scope)));
  const serverAddresses = new Set<string>();
  const firstOverLimit = services.find(({ realServers: servers }) => {
    for (const { address } of servers) serverAddresses.add(address.text);
    return serverAddresses.size > IMPORT_LIMITS.realServers;
  });
  if (firstOverLimit)
    notes.addError(firstOverLimit.location, describeImportLimit(IMPORT_LIMITS.realServers, 'real servers'));
  const [first] = services.slice(IMPORT_LIMITS.services);
  if (first) {
    const limit = describeImportLimit(IMPORT_LIMITS.services, 'services');
    notes.omit(first.location, `this service and the following ones were not imported: ${limit}`);
  }
  return services.slice(0, IMPORT_LIMITS.services);
}

/** Merges blocks for the same service. The kernel keeps the first one's settings, and gets the real servers of all. */
function mergeServices(services: readonly VirtualServerConfig[]): readonly VirtualServerConfig[] {
  const merged = new Map<string, VirtualServerConfig>();
  for (const service of services) {
    const key = `${service.protocol} ${service.vip.text} ${service.port} ${service.mark}`;
    const first = merged.get(key);
    const servers = [...(first?.realServers ?? []), ...service.realServers];
    const realServers = uniqueBy(servers, ({ address, port }) => `${address.text} ${port}`);
    const importBlocker = first?.importBlocker ?? service.importBlocker;
    merged.set(key, { ...(first ?? service), realServers, importBlocker });
  }
  return [...merged.values()];
}

/** Returns the firewall marks used by virtual servers and their groups. */
export function findReferencedMarks(tree: Block): readonly number[] {
  const direct = findStatements(tree, 'virtual_server').map(({ tokens }) => tokens.slice(1));
  const grouped = listChildren(tree, 'virtual_server_group').map(({ tokens }) => tokens);
  const marks = [...direct, ...grouped].map(([keyword, mark]) => (keyword === 'fwmark' ? Number(mark) : 0));
  return [...new Set(marks)].filter((mark) => mark > 0);
}

function readVirtualServer(statement: ConfigStatement, scope: ServiceScope): readonly VirtualServerConfig[] {
  const { tree, notes } = scope;
  const { location, block = [] } = statement;
  const endpoints = readEndpoints(statement, scope);
  if (endpoints.length === 0) return [];
  reportUnsupportedKeywords('virtual_server', block, notes);
  const servicePorts = endpoints.flatMap(({ mark, port }) => (mark === undefined && port !== 0 ? port : []));
  const defaults = { mode: DEFAULT_MODE, tunnel: undefined, servicePorts };
  const { mode, tunnel } = readForwardingMethod(statement, defaults, notes);
  const scheduler = readScheduler(block, notes);
  const engine = findLastStatement(block, 'persistence_engine');
  const hysteresis = findLastStatement(block, 'hysteresis');
  const unmarked = endpoints.filter(({ mark }) => mark === undefined);
  const text =
    'this virtual_server has no protocol, so keepalived defaults to UDP; add protocol TCP if it is a TCP service';
  if (!mentionsKeyword(block, 'protocol') && unmarked[0]) notes.remark(location, text);
  const [up, down] = [readStringArg(block, 'quorum_up'), readStringArg(block, 'quorum_down')];
  const sorry = findLastStatement(block, 'sorry_server');
  const sorryAddress = sorry && readAddressArg(sorry, 1, notes);
  const addresses = findStatements(block, 'real_server').flatMap(({ tokens }) => tokens[1] ?? []);
  const checks = readCheckerSettings(block, CHECKER_DEFAULTS, notes);
  // Only in a real_server does this keyword take a value.
  const inhibit = findLastStatement(block, 'inhibit_on_failure') !== undefined;
  const weight = readNumberArg(block, notes, 'weight') || 1;
  const inherited = { checks, addresses, inhibit, weight, mode, tunnel, servicePorts };
  const realServers = findStatements(block, 'real_server').flatMap((s) => readRealServer(s, inherited, notes) ?? []);
  // keepalived caps the quorum (validate_check_config in check/check_data.c).
  const totalWeight = realServers.reduce((sum, { weight }) => sum + weight, 0);
  const quorum = Math.max(1, Math.min(readNumberArg(block, notes, 'quorum') ?? 1, totalWeight));
  for (const server of realServers) reportLoopbackTranslation(server.statement, server.mode, notes);
  if (sorry) reportLoopbackTranslation(sorry, mode, notes);
  // keepalived makes a service for all ports persistent, as the kernel requires (validate_check_config).
  const coversAllPorts = unmarked.some(({ port }) => port === 0);
  const persistence =
    readPersistence(block, notes) ??
    (coversAllPorts ? { timeoutMs: DEFAULT_PERSISTENCE_MS, mask: undefined } : undefined);
  // In modes that do not map ports, keepalived uses the service port for the sorry server.
  const sorryPort = modes[mode].mapsPorts ? sorry?.tokens[2] : undefined;
  const flags = block.flatMap(({ tokens: [keyword = ''] }) => (isKeywordEnabled(block, keyword) ? keyword : []));
  const commands = { ...(up !== undefined && { up }), ...(down !== undefined && { down }) };
  const margin = readNumberArg(block, notes, 'hysteresis') ?? 0;
  const { dpvs, lips, importBlocker } = readDpvsOptions(statement, tree, notes);
  return endpoints.map((endpoint) => ({
    location,
    ...endpoint,
    mode,
    scheduler,
    ...readHashFlags(scheduler, flags),
    persistence,
    persistenceEngine: engine && { name: engine.tokens[1] ?? '', location: engine.location },
    ops: flags.includes('ops'),
    dpvs,
    lips,
    realServers: realServers.map((realServer) => applyServicePort(realServer, endpoint.port)),
    intervalMs: checks.intervalMs,
    quorum: quorum > 1 || (up ?? down) !== undefined ? { weight: quorum, ...commands } : undefined,
    hysteresis: hysteresis && { weight: margin, location: hysteresis.location },
    alpha: flags.includes('alpha'),
    omega: flags.includes('omega'),
    // ha_suspend does not apply to fwmark services (validate_check_config in check/check_data.c).
    haSuspendLocation:
      unmarked.length < endpoints.length ? undefined : findLastStatement(block, 'ha_suspend')?.location,
    sorry: sorryAddress && {
      address: sorryAddress,
      port: Number(sorryPort ?? endpoint.port),
      location: sorry.location,
    },
    importBlocker: findImportBlocker(realServers) ?? importBlocker,
  }));
}

/** net/netfilter/ipvs/ip_vs_xmit.c, ip_vs_nat_xmit: "stopping DNAT to loopback address" */
function reportLoopbackTranslation({ tokens, location }: ConfigStatement, mode: Mode, notes: ImportNotes): void {
  const address = parseAddress(tokens[1] ?? '');
  const text = `${tokens[0]} ${address?.text}: in ${mode.toUpperCase()} mode the kernel does not forward to a loopback address, so clients get no response`;
  if (address && isLoopback(address) && modes[mode].forwardingPath.target === 'real') notes.remark(location, text);
}

/**
 * In a mode that does not map ports, and in a service for all ports, the port of a `real_server` is only the default of its
 * health checks (ip_vs_sched_persist in the kernel's ip_vs_core.c).
 */
function applyServicePort(server: DeclaredServer, port: number): RealServerConfig {
  const { declaredPort, mode, checkers } = server;
  const isTranslated = modes[mode].mapsPorts && port !== 0;
  if (!declaredPort || declaredPort === port || isTranslated) return { ...server, port: declaredPort || port };
  return { ...server, port, checkers: checkers.map((checker) => ({ ...checker, port: checker.port ?? declaredPort })) };
}

/** Reads the flags of sh and mh from their names. The numbered names stand for the same bits (linux/ip_vs.h). */
export function readHashFlags(scheduler: string, flags: readonly string[]) {
  const has = (name: string, bit: number) =>
    flags.some((f) => f === `sh-${name}` || f === `mh-${name}` || (f === `flag-${bit}` && /^[sm]h$/.test(scheduler)));
  return { hashesPort: has('port', 2), fallsBack: has('fallback', 1) };
}

/** Either keyword turns persistence on (pto_handler and pgr_handler in keepalived's check/check_parser.c). */
function readPersistence(block: Block, notes: ImportNotes): VirtualServerConfig['persistence'] {
  const granularity = readStringArg(block, 'persistence_granularity');
  if (!findLastStatement(block, 'persistence_timeout') && granularity === undefined) return undefined;
  const timeoutMs =
    readStringArg(block, 'persistence_timeout') === undefined
      ? DEFAULT_PERSISTENCE_MS
      : readDurationArgMs(block, notes, 'persistence_timeout');
  return timeoutMs ? { timeoutMs, mask: toPrefixLength(granularity) } : undefined;
}

/** Returns the scheduler that keepalived would use. It only recognizes lower-case names. */
function readScheduler(block: Block, notes: ImportNotes): string {
  let scheduler: string = DEFAULT_SCHEDULER;
  for (const { tokens, location } of findStatements(block, 'lvs_sched', 'lb_algo')) {
    const [, name = scheduler] = tokens;
    if (SCHEDULERS.some((s) => s === name)) scheduler = name;
    else {
      const suggestion = findClosestMatch(name.toLowerCase(), SCHEDULERS);
      const hint = suggestion === undefined ? '' : `; did you mean "${suggestion}"?`;
      const text = `unknown scheduler "${name}", so keepalived uses ${scheduler} instead${hint}`;
      notes.rejectKeyword('unknown', location, text);
    }
  }
  return scheduler;
}

/** Finds a real server that is the director under an address that the lab does not know. */
function findImportBlocker(realServers: readonly DeclaredServer[]): ImportBlocker | undefined {
  const local = realServers.find((r) => isLoopback(r.address));
  const text = `real_server ${local?.address.text} is the director itself, whose address is unknown; give the director's folder with its network files, or read it with \`lab import ssh://HOST\``;
  return local && { location: local.statement.location, text };
}

/** Tests would hit a lower limit: they open thousands of connections, and closed ones still count for two minutes. */
const MIN_CONNECTION_LIMIT = 10_000;
export const LIMIT_TOO_LOW_REASON = `closed connections still count for two minutes, so the lab's tests would exceed a limit below ${MIN_CONNECTION_LIMIT}`;

/** Converts thresholds to a lab connection limit. Returns undefined if the upper one is 0 (unlimited) or too low. */
export function toConnectionLimit(upper = 0, lower = 0): ConnectionLimit | undefined {
  if (upper < MIN_CONNECTION_LIMIT) return undefined;
  return lower === 0 ? { upper } : { upper, lower };
}

/** Finds a setting with which the requests of a lab would fail, although the table is as configured. */
export function findTrafficBlocker(service: VirtualServerConfig): ImportBlocker | undefined {
  const { persistenceEngine } = service;
  // ip_vs_sip_fill_param in the kernel's ip_vs_pe_sip.c: a datagram without a Call-ID has no real server.
  const text = `persistence_engine ${persistenceEngine?.name}: the director would forward only SIP messages, which the lab's clients do not send`;
  // If SIP messages would fail too, the failure of the lab's requests is the true result.
  if (persistenceEngine && !isBlockedByEngine(service)) return { location: persistenceEngine.location, text };
  return undefined;
}

type DeclaredServer = Omit<RealServerConfig, 'port'>;
type ForwardingSettings = Pick<RealServerConfig, 'mode' | 'tunnel'>;

interface ForwardingContext extends ForwardingSettings {
  /** Empty for a service that has a firewall mark or covers all ports. */
  readonly servicePorts: readonly number[];
}

/** Settings that a real server inherits from its service. */
interface InheritedSettings extends ForwardingContext, Pick<RealServerConfig, 'inhibit' | 'weight'> {
  readonly checks: typeof CHECKER_DEFAULTS;
  readonly addresses: string[];
}

/** Returns advice for a method in lower case. It does not suggest one that would send the traffic to another port. */
function suggestMethod(method: string, statement: ConfigStatement, servicePorts: readonly number[]): string {
  const name = method.toUpperCase();
  const mode = findModeByMethodName(name);
  if (!mode) return '';
  const servers =
    statement.tokens[0] === 'real_server' ? [statement] : findStatements(statement.block ?? [], 'real_server');
  const serverPorts = servers.map(({ tokens }) => Number(tokens[2])).filter((port) => port > 0);
  const otherPort = serverPorts.find((port) => servicePorts.length > 0 && !servicePorts.includes(port));
  if (modes[mode].mapsPorts || otherPort === undefined) return `; did you mean "${name}"?`;
  return `; write "NAT", because ${name} cannot translate port ${servicePorts[0]} to ${otherPort}`;
}

/**
 * Returns the forwarding method and tunnel that keepalived would use (keepalived.conf(5), lvs_method). It only
 * recognizes upper-case names.
 */
function readForwardingMethod(
  statement: ConfigStatement,
  inherited: ForwardingContext,
  notes: ImportNotes,
): ForwardingSettings {
  let settings: ForwardingSettings = { mode: inherited.mode, tunnel: inherited.tunnel };
  for (const { tokens, location } of findStatements(statement.block ?? [], ...METHOD_KEYWORDS)) {
    const [, method = '', ...options] = tokens;
    const mode = findModeByMethodName(method);
    const valueAfter = (word: string) => readOption(options, word);
    const checksum = options.find((word) => word.endsWith('csum'));
    const suggestion = suggestMethod(method, statement, inherited.servicePorts);
    const text = `unknown forwarding method "${method}", so keepalived uses ${settings.mode.toUpperCase()} instead${suggestion}`;
    if (mode) settings = { mode, tunnel: parseTunnelOptions(valueAfter('type'), valueAfter('port'), checksum) };
    else notes.rejectKeyword('unknown', location, text);
  }
  return settings;
}

function readRealServer(statement: ConfigStatement, inherited: InheritedSettings, notes: ImportNotes) {
  const { checks, addresses, inhibit, weight } = inherited;
  const { block = [] } = statement;
  const address = readAddressArg(statement, 1, notes);
  if (!address) return undefined;
  reportUnsupportedKeywords('real_server', block, notes);
  return {
    statement,
    address,
    declaredPort: statement.tokens[2] === undefined ? undefined : Number(statement.tokens[2]),
    ...readForwardingMethod(statement, inherited, notes),
    weight: readNumberArg(block, notes, 'weight') ?? weight,
    limit: toConnectionLimit(readNumberArg(block, notes, 'uthreshold'), readNumberArg(block, notes, 'lthreshold')),
    inhibit: findLastStatement(block, 'inhibit_on_failure') ? isKeywordEnabled(block, 'inhibit_on_failure') : inhibit,
    checkers: readCheckers(block, checks, addresses, notes),
  };
}
