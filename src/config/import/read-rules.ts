import { formatKniName } from '../../core/model/kni.ts';
import { requireDefined } from '../../core/model/lookup.ts';
import { modes } from '../../core/modes/index.ts';
import { type Address, parseAddress, parseSubnet } from '../../core/net/cidr.ts';
import { pluralize } from '../../core/text/pluralize.ts';
import { CUSTOM_BUILD_DRIVER } from '../../nodes/drivers/index.ts';
import { findModeByMethodName } from '../../nodes/drivers/methods.ts';
import type {
  ConfiguredAddress,
  DirectorConfig,
  ImportBlocker,
  RealServerConfig,
  VirtualServerConfig,
} from '../keepalived/config-model.ts';
import { resolveConfigFolder } from '../keepalived/files.ts';
import { IMPORT_LIMITS } from '../keepalived/limits.ts';
import {
  ALL_PORTS_MARK_REASON,
  type FirewallMark,
  resolveMarkedPorts,
  UNKNOWN_MARK_REASON,
} from '../keepalived/marks.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { explainUntestableOptions, toDpvsOptions, toPortAddress, toSnatConfig } from '../keepalived/read-dpvs.ts';
import { LIMIT_TOO_LOW_REASON, readHashFlags, toConnectionLimit, toPrefixLength } from '../keepalived/read-service.ts';
import type { ConfigLocation } from '../keepalived/source-location.ts';
import { stripConfigComment, tokenizeConfigLine } from '../keepalived/tokenizer.ts';
import { parseTunnelOptions } from '../keepalived/tunnels.ts';
import { readFileSafely } from '../safe-read.ts';
import { resolvePortName } from './port-names.ts';
import { type DpipSetup, parseDpipCommand, readDpipCommands } from './read-dpip.ts';
import { isShellScript, normalizeRuleLines } from './rule-lines.ts';
import { findUsageError, parseRuleOptions, type RuleOptions, usesDpvsOption } from './rule-options.ts';

/** The arguments of an ipvsadm command, in a script or in `ipvsadm-save` output. */
const COMMAND = /^(?:\S*ipvsadm\s+)?(-.*)$/;
/** ipvsadm(8) defaults to direct routing (-g). */
const DEFAULT_MODE = requireDefined(findModeByMethodName('-g'), 'mode of ipvsadm -g');
const SERVICE_OPTIONS = [
  ['tcp', 'tcp-service'],
  ['udp', 'udp-service'],
  ['sctp', 'sctp-service'],
  ['mark', 'fwmark-service'],
  ['match', 'match'],
] as const;

/** An ipvsadm command. `service` is the value of `-t`, `-u` or `-f`. */
interface Rule {
  readonly text: string;
  readonly location: ConfigLocation;
  readonly options: RuleOptions;
  readonly service: { readonly protocol: string; readonly target: string } | undefined;
}

/** The last rules for a service and for each of its real servers. */
interface TableEntry {
  rule: Rule;
  readonly servers: Map<string, Rule>;
  /** The rules that added its LIPs and the entries of its access lists, by option and value. */
  readonly lists: Map<string, Rule>;
}

/** The DPVS options that name a LIP, a denied client and an allowed one. */
const LIST_OPTIONS = ['laddr', 'blklst', 'whtlst'] as const;

function parseRules(file: string, text: string): readonly Rule[] {
  return normalizeRuleLines(text).flatMap(({ line, text: command }) => {
    const code = stripConfigComment(command).trim();
    const { tokens } = tokenizeConfigLine(COMMAND.exec(code)?.[1] ?? '');
    const options = parseRuleOptions(tokens.flatMap((t) => ('word' in t ? t.word : [])));
    const [service] = SERVICE_OPTIONS.flatMap(([protocol, name]) => {
      const target = options[name];
      return target === undefined ? [] : { protocol, target: resolvePortName(target) };
    });
    return code === '' ? [] : { text: code, location: { file, line }, options, service };
  });
}

/** Distinguishes ipvsadm rules from a keepalived.conf. */
export function containsIpvsadmRules(text: string): boolean {
  const rules = parseRules('', text.split('\n', 200).join('\n'));
  return (
    rules.some((rule) => rule.service) &&
    !rules.some((r) => /^(virtual_server|vrrp_instance|global_defs)\b/.test(r.text))
  );
}

/** Returns undefined if the file is unreadable. The error is reported later, when the file is parsed. */
export function tryReadConfigText(
  file: string,
  { allowOutside }: { readonly allowOutside: boolean },
): string | undefined {
  const result = readFileSafely(file, {
    rootDir: allowOutside ? undefined : resolveConfigFolder(file),
    maxBytes: IMPORT_LIMITS.bytes,
  });
  return result.ok ? result.value.bytes.toString('utf8') : undefined;
}

/**
 * Reads a director from `ipvsadm-save -n`, `ipvsadm -Sn` or `ipvsadm -Ln` output, or from a list or script of ipvsadm
 * commands.
 */
export function readIpvsadmRules(
  file: string,
  text: string,
  marks: readonly FirewallMark[],
  notes: ImportNotes,
): DirectorConfig {
  const rules = parseRules(file, text);
  const needsDpvs = rules.some((rule) => usesDpvsOption(rule.options) || parseDpipCommand(rule.text));
  // A transcript runs without its prompts and output. The output of ipvsadm-save has no commands.
  const commands = rules.filter((rule) => /^(\S*\/)?(ipvsadm|dpip) /.test(rule.text));
  const script = needsDpvs && (isShellScript(text) ? text : joinCommands(commands));
  const isRun = Boolean(script);
  const table = new Map<string, TableEntry>();
  // An init script removes the table again in its `stop` branch.
  const hasStopBranch = /^\s*(function\s+)?["']?\w*stop\w*["']?\s*[(){|]/m.test(text);
  for (const rule of rules) {
    const usageError = findUsageError(rule.options);
    if (usageError !== undefined) notes.addError(rule.location, usageError);
    const error =
      hasStopBranch && isDeletion(rule) ? 'deletions in an init script are ignored' : applyRule(table, rule, needsDpvs);
    if (error !== undefined) notes.warn(rule.location, `${rule.text}: ${error}`);
  }
  const [first, ...more] = rules.filter((rule) => !rule.service && !isDeletion(rule) && !isRun);
  if (first)
    notes.warn(
      first.location,
      more.length === 0
        ? `ignored "${first.text.slice(0, 60)}": it does not add a service or real server`
        : `ignored "${first.text.slice(0, 60)}" and ${pluralize(more.length, 'more line')}: they do not add a service or real server`,
    );
  const { addresses, networks, gateways, ipsets } = readDpipCommands(rules);
  const isSnat = ({ rule }: TableEntry) => rule.service?.protocol === 'match';
  const entries = [...table.values()];
  const services = entries
    .filter((entry) => !isSnat(entry))
    .flatMap((entry) => readServices(entry, marks, ipsets, notes));
  const lips = entries.flatMap(readLips);
  const isVip = ({ address }: ConfiguredAddress) => services.some(({ vip }) => vip.text === address.text);
  return {
    file,
    tree: [],
    instances: [],
    marks: [],
    services,
    trackers: new Map(),
    staticAddresses: addresses.filter((address) => !isVip(address)),
    checkSources: [],
    gateways,
    lips: [...new Map(lips.map(({ address }) => [address.text, address])).values()],
    portAddresses: [...addresses.filter(isVip), ...networks, ...(isRun ? lips : [])],
    ports: new Map(),
    snat: entries.filter(isSnat).flatMap((entry) => readSnat(entry, notes)),
    programs: [],
    users: [],
    mailServer: undefined,
    bfdSessions: [],
    script: script || undefined,
    driver: needsDpvs ? CUSTOM_BUILD_DRIVER : undefined,
  };
}

/** Joins commands to a script in which each keeps its line number, so that messages about the script fit the user's file. */
function joinCommands(commands: readonly Rule[]): string {
  const lines: string[] = [];
  for (const { text, location } of commands) lines[Math.max(lines.length, location.line - 1)] = text;
  return Array.from(lines, (line = '') => `${line}\n`).join('');
}

function readLips({ lists }: TableEntry): readonly ConfiguredAddress[] {
  return [...lists.values()].flatMap(({ options: { laddr = '', ifname = 'dpdk0' }, location }) => {
    const address = parseEndpoint(laddr)?.address;
    return address ? toPortAddress(address, formatKniName(ifname), location) : [];
  });
}

function readSnat({ rule, servers }: TableEntry, notes: ImportNotes) {
  const fields = new Map((rule.options.match ?? '').split(',').map((field) => field.split('=') as [string, string]));
  const targets = [...servers.values()].map((server) => parseServerEndpoint(server, 0)?.address.text ?? '');
  return toSnatConfig((key) => fields.get(key), targets, rule.location, notes);
}

function readDpvsOptions({ rule: { options }, lists }: TableEntry, ipsets: DpipSetup['ipsets']) {
  const readList = (name: 'blklst' | 'whtlst') =>
    [...lists.values()]
      .flatMap((rule) => rule.options[name] ?? [])
      .flatMap((entry) => (entry.startsWith('ipset:') ? (ipsets.get(entry.slice('ipset:'.length)) ?? []) : entry));
  return toDpvsOptions({
    synproxy: options.synproxy === 'enable',
    expiresQuiescent: 'expire-quiescent' in options,
    passiveHealth: options['dest-check'] === 'default',
    timeoutSeconds: options['conn-timeout'],
    proxyProtocol: options['proxy-protocol'],
    deny: readList('blklst'),
    allow: readList('whtlst'),
  });
}

/** Finds an option or access list of a service that a lab file cannot state. */
function findImportBlocker({ rule, lists }: TableEntry, ipsets: DpipSetup['ipsets']): ImportBlocker | undefined {
  for (const { options, location } of lists.values()) {
    const [, name] = /^ipset:(.*)/.exec(options.blklst ?? options.whtlst ?? '') ?? [];
    if (name !== undefined && !ipsets.get(name)?.every((entry) => parseSubnet(entry) ?? parseAddress(entry)))
      return { location, text: `this file does not define the ipset ${name} as a list of addresses and subnets` };
  }
  const {
    'dest-check': check = 'default',
    'proxy-protocol': proxyProtocol,
    'hash-target': hashTarget,
    scheduler,
  } = rule.options;
  const text = ['default', 'disable'].includes(check)
    ? explainUntestableOptions({
        protocol: rule.service?.protocol,
        scheduler,
        proxyProtocol,
        hashTarget,
        quic: 'quic' in rule.options,
      })
    : `the lab tests --dest-check default, not ${check}`;
  return text === undefined ? undefined : { location: rule.location, text };
}

/** Unlike that of kernel LVS, DPVS's `ipvsadm -E` keeps the options that it does not name, except for two. */
function mergeDpvsEdit({ options: { 'conn-timeout': _, 'proxy-protocol': __, ...kept } }: Rule, edit: Rule): Rule {
  return { ...edit, options: { ...kept, ...edit.options } };
}

function isDeletion({ options }: Rule): boolean {
  return ['clear', 'delete-service', 'delete-server'].some((name) => name in options);
}

/** Changes the table as ipvsadm would, and returns the error if it would refuse. */
function applyRule(table: Map<string, TableEntry>, rule: Rule, isDpvs: boolean): string | undefined {
  const { options, service } = rule;
  if ('clear' in options) table.clear();
  if (!service) return undefined;
  const variable = Object.values(options).find((value) => value.includes('$'));
  if (variable !== undefined) return `the value of ${variable} is not known`;
  const key = `${service.protocol} ${service.target}${service.protocol === 'mark' && 'ipv6' in options ? ' IPv6' : ''}`;
  const entry = table.get(key);
  if ('add-service' in options) {
    if (entry) return 'the service already exists';
    table.set(key, { rule, servers: new Map(), lists: new Map() });
  } else if (!entry) return 'there is no such service';
  else if ('delete-service' in options) table.delete(key);
  else if ('edit-service' in options) entry.rule = isDpvs ? mergeDpvsEdit(entry.rule, rule) : rule;
  else if (options['real-server'] !== undefined) {
    const endpoint = parseServerEndpoint(rule, parseEndpoint(service.target)?.port ?? 0);
    if (!endpoint) return 'the real server is not an IP address';
    const serverKey = `${endpoint.address.text} ${endpoint.port}`;
    if (entry.servers.has(serverKey) === 'add-server' in options)
      return entry.servers.has(serverKey) ? 'the real server already exists' : 'there is no such real server';
    if ('delete-server' in options) entry.servers.delete(serverKey);
    else entry.servers.set(serverKey, rule);
  } else
    for (const name of LIST_OPTIONS)
      if (`add-${name}` in options) entry.lists.set(`${name} ${options[name]}`, rule);
      else entry.lists.delete(`${name} ${options[name]}`);
  return undefined;
}

function parseEndpoint(text: string): { readonly address: Address; readonly port: number } | undefined {
  const [, ipv6, ipv4, port] = /^(?:\[([^\]]+)\]|([^:]+)|[0-9a-f:]+)(?::(\d+))?$/i.exec(text) ?? [];
  const address = parseAddress(ipv6 ?? ipv4 ?? text);
  return address && { address, port: Number(port ?? 0) };
}

function readMode({ options }: Rule) {
  return Object.keys(options).flatMap((name) => findModeByMethodName(`--${name}`) ?? [])[0] ?? DEFAULT_MODE;
}

/** Returns a real server as the table lists it. In a mode that does not map ports, it has the service's port. */
function parseServerEndpoint(rule: Rule, servicePort: number) {
  const endpoint = parseEndpoint(resolvePortName(rule.options['real-server'] ?? ''));
  if (!endpoint) return undefined;
  const port = modes[readMode(rule)].mapsPorts || isDeletion(rule) ? endpoint.port || servicePort : servicePort;
  return { address: endpoint.address, port, declaredPort: endpoint.port };
}

/** Returns a service's address and port, or the endpoints that its firewall mark covers. */
function resolveEndpoints(
  { service, options }: Rule,
  marks: readonly FirewallMark[],
): readonly Pick<VirtualServerConfig, 'vip' | 'port' | 'protocol' | 'mark'>[] {
  const { target = '', protocol = '' } = service ?? {};
  if (protocol === 'mark') {
    const ownFamily = marks.filter(({ vip }) => (vip.family === 6) === 'ipv6' in options);
    return resolveMarkedPorts(ownFamily, Number(target), { port: undefined, protocol: undefined });
  }
  const endpoint = parseEndpoint(target);
  return endpoint ? [{ vip: endpoint.address, port: endpoint.port, protocol, mark: undefined }] : [];
}

/** Reads a table entry as one service for each of its endpoints. */
function readServices(
  entry: TableEntry,
  marks: readonly FirewallMark[],
  ipsets: DpipSetup['ipsets'],
  notes: ImportNotes,
): readonly VirtualServerConfig[] {
  const { rule, servers } = entry;
  const { options, location, service } = rule;
  const endpoints = resolveEndpoints(rule, marks);
  if (endpoints.length === 0) {
    const markReason = marks.some((m) => m.mark === Number(service?.target))
      ? ALL_PORTS_MARK_REASON
      : UNKNOWN_MARK_REASON;
    const reason =
      service?.protocol === 'mark' ? markReason : 'expected a numeric -t ADDRESS:PORT (use ipvsadm-save -n)';
    notes.warn(location, `${rule.text} was not imported: ${reason}`);
  }
  if (options.pe !== undefined)
    notes.warn(location, '--pe was not imported: the lab identifies connections by address');
  const { scheduler = 'wlc', persistent, netmask } = options;
  return endpoints.map(({ vip, port, protocol, mark }) => {
    const realServers = [...servers.values()].map((server) => readRealServer(server, port, notes));
    return {
      location,
      vip,
      port,
      protocol,
      mark,
      // IPVS stores the method per real server.
      mode: realServers[0]?.mode ?? DEFAULT_MODE,
      scheduler,
      ...readHashFlags(scheduler, options['sched-flags']?.split(',') ?? []),
      persistence: persistent ? { timeoutMs: 1000 * Number(persistent), mask: toPrefixLength(netmask) } : undefined,
      ops: 'ops' in options,
      dpvs: readDpvsOptions(entry, ipsets),
      lips: readLips(entry).map(({ address }) => address),
      realServers,
      intervalMs: 0,
      quorum: undefined,
      hysteresis: undefined,
      alpha: false,
      haSuspendLocation: undefined,
      omega: false,
      sorry: undefined,
      importBlocker: findImportBlocker(entry, ipsets),
    };
  });
}

function readRealServer(rule: Rule, servicePort: number, notes: ImportNotes): RealServerConfig {
  const { options, location } = rule;
  const endpoint = requireDefined(parseServerEndpoint(rule, servicePort), 'real server');
  const mode = readMode(rule);
  if (![0, endpoint.port].includes(endpoint.declaredPort))
    notes.remark(
      location,
      `${mode.toUpperCase()} does not rewrite ports, so ipvsadm replaces port ${endpoint.declaredPort} with ${endpoint.port} (mapped-port)`,
    );
  const upper = Number(options['u-threshold'] ?? 0);
  const limit = toConnectionLimit(upper, Number(options['l-threshold'] ?? 0));
  if (upper && !limit) notes.warn(location, `-x ${upper} was not imported: ${LIMIT_TOO_LOW_REASON}`);
  const checksum = ['csum', 'remcsum'].find((name) => `tun-${name}` in options);
  return {
    ...endpoint,
    statement: { tokens: [], location },
    weight: Number(options.weight ?? 1),
    limit,
    inhibit: false,
    checkers: [],
    tunnel: parseTunnelOptions(options['tun-type'], options['tun-port'], checksum),
    mode,
  };
}
