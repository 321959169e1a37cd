import { formatKniName } from '../../core/model/dpvs.ts';
import { requireDefined } from '../../core/model/lookup.ts';
import { modes } from '../../core/modes/index.ts';
import {
  type Address,
  describeSpecialAddress,
  parseAddress,
  parseSubnet,
  toPrefixLength,
} from '../../core/net/cidr.ts';
import { pluralize } from '../../core/text/format.ts';
import { maskCredentials } from '../../core/text/secrets.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import type { ConfigLocation, ImportNotes } from '../common/notes.ts';
import { resolvePortName } from '../common/port-names.ts';
import { type ConfiguredAddress, readOption } from '../common/statements.ts';
import { isKniCommand, listToolPaths, parseKniCommand, parseTunnelCommand, skipMachineSetup } from '../dpvs/script.ts';
import { CUSTOM_BUILD_DRIVER } from '../drivers/index.ts';
import { findModeByMethodName } from '../drivers/methods.ts';
import type { DirectorConfig, RealServerConfig, VirtualServerConfig } from '../keepalived/config-model.ts';
import { stripConfigComment, tokenizeConfigLine } from '../keepalived/parser.ts';
import { createEmptyConfig } from '../keepalived/read-director.ts';
import { toDpvsOptions, toPortAddress, toSnatConfig } from '../keepalived/read-dpvs.ts';
import {
  type Endpoint,
  type FirewallMark,
  listMarkedEndpoints,
  UNRESOLVED_MARK_REASON,
} from '../keepalived/read-endpoints.ts';
import {
  LIMIT_TOO_LOW_REASON,
  parseTunnelOptions,
  readHashFlags,
  toConnectionLimit,
} from '../keepalived/read-service.ts';
import type { TableContext } from '../program.ts';
import { isShellScript, normalizeRuleLines, splitCommands } from './commands.ts';
import { resolveServerName } from './host-names.ts';
import { findUsageError, parseRuleOptions, type RuleOptions, usesDpvsOption } from './options.ts';
import { findTypographicDash, noteCarriageReturns, reportSyntaxError } from './pasted-text.ts';
import { type FailedCommand, NO_SERVER_ADDRESS, NO_SUCH_SERVICE, noteFailedCommands, ZERO_PORT } from './refusals.ts';
import { callsOwnFunction, findUncalledFunction } from './script-functions.ts';
import { listEffectiveLines, readScriptSetup } from './script-setup.ts';
import { readTimeouts, setsTimeouts } from './timeouts.ts';
import { hasStopBranch, resolveArguments, type ScriptLine, TRACES } from './trace.ts';

/** Returns the words after `dpip`, without flags, or undefined for another command. */
function parseDpipCommand(command: string): readonly string[] | undefined {
  const [program = '', ...words] = command.replaceAll(/["']/g, '').split(/\s+/);
  return /(^|\/)dpip$/.test(program) ? words.filter((word) => !word.startsWith('-')) : undefined;
}

/** Reads what the dpip commands of a script set up. `networks` are directly connected, and `ipsets` has each one's entries. */
function readDpipCommands(commands: readonly Rule[]) {
  const addresses: ConfiguredAddress[] = [];
  const networks: ConfiguredAddress[] = [];
  const gateways: Address[] = [];
  const ipsets = new Map<string, string[]>();
  for (const { text, location } of commands) {
    const [object, action, target = '', ...words] = parseDpipCommand(text) ?? [];
    if (action !== 'add') continue;
    const getValue = (keyword: string) => readOption(words, keyword) ?? '';
    const subnet = parseSubnet(target);
    const address = subnet?.address ?? parseAddress(target);
    const gateway = parseAddress(getValue('via'));
    const onPort = (value: Address, prefix?: number) =>
      toPortAddress(value, formatKniName(getValue('dev')), location, prefix);
    const member = words.includes('nomatch') ? words.join(' ') : (words[0] ?? '');
    if (object === 'ipset') ipsets.set(target, [...(ipsets.get(target) ?? []), member]);
    else if (object === 'addr' && address) addresses.push(onPort(address, subnet?.prefix));
    else if (object === 'route' && gateway) {
      gateways.push(gateway);
      networks.push(onPort(gateway));
    } else if (object === 'route' && address) networks.push(onPort(address, subnet?.prefix));
  }
  const tunnels = commands.flatMap(({ text }) => parseTunnelCommand(parseDpipCommand(text) ?? [], addresses) ?? []);
  const isOnPort = ({ dev }: ConfiguredAddress) => !tunnels.some(({ name }) => formatKniName(name) === dev);
  return { addresses: addresses.filter(isOnPort), networks: networks.filter(isOnPort), gateways, ipsets, tunnels };
}

/** Lists the addresses that a script gives to KNI devices, and then those that it only routes to them. */
function readKniAddresses(commands: readonly Rule[]): NonNullable<DirectorConfig['kniAddresses']> {
  const assigned = commands.flatMap(({ text, location }) => {
    const { address, dev = '', netmask, prefix = toPrefixLength(netmask) } = parseKniCommand(text) ?? {};
    return address ? { ...toPortAddress(address, dev, location, prefix), isAssigned: true } : [];
  });
  const { networks } = readDpipCommands(commands.filter(({ text }) => text.includes('kni_host')));
  const routed = networks.map(({ dev = '', ...route }) => ({ ...route, dev, prefix: undefined, isAssigned: false }));
  const unicast = routed.filter(({ address }) => !describeSpecialAddress(address));
  return uniqueBy([...assigned, ...unicast], ({ address }) => address.text);
}

/** The arguments of an ipvsadm command, in a script or in `ipvsadm-save` output. */
const COMMAND = /^(?:\S*ipvsadm\s+|"?\$\S*ipv\S*\s+)?(-.*)$/i;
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

function parseRules(file: string, lines: readonly ScriptLine[]): readonly Rule[] {
  return lines.flatMap(({ line, text: command, isSyntaxError }) => {
    const code = isSyntaxError ? '' : stripConfigComment(command).trim();
    const [ownArguments = ''] = (COMMAND.exec(code)?.[1] ?? '').split('|');
    const { tokens } = tokenizeConfigLine(ownArguments);
    const options = parseRuleOptions(tokens.flatMap((t) => ('word' in t ? t.word : [])));
    const [service] = SERVICE_OPTIONS.flatMap(([protocol, name]) => {
      const target = options[name];
      return target === undefined ? [] : { protocol, target: resolvePortName(target) };
    });
    return code === '' ? [] : { text: code, location: { file, line }, options, service };
  });
}

/** A command that adds a service, as the argument of a function that runs it. */
const WRAPPED_RULE = /^\w+ +\S*ipvsadm\S* +(-A|--add-service)/i;

/** Returns whether only a shell can tell which rules a script has, and none has run it yet. */
export function needsTrace(text: string, args: readonly string[]): boolean {
  const isComputed = (rule: Rule) => (isAddition(rule) && /[$`]/.test(rule.text)) || WRAPPED_RULE.test(rule.text);
  const readsOptions = (rule: Rule) => /\bgetopts?\s/.test(rule.text);
  const rules = parseRules('', normalizeRuleLines(text));
  const needsShell = args.length > 0 || rules.some(isComputed) || rules.some(readsOptions);
  return needsShell && !TRACES.read([text, ...args]);
}

/** The rules of such a function are tested, because another script may call it. They prove nothing about this one. */
function noteUncalledFunctions(script: string, rules: readonly Rule[], notes: ImportNotes): void {
  if (!isShellScript(script)) return;
  const services = rules.filter(({ options }) => 'add-service' in options);
  const uncalled = services.flatMap(({ location }) => {
    const name = findUncalledFunction(script, location.line);
    return name === undefined ? [] : { name, location };
  });
  for (const { name, location } of uniqueBy(uncalled, (one) => one.name)) {
    const text = `the lab has the rules of the function ${name}, but the script never calls it`;
    notes.omit(location, text, undefined, `call ${name}, or give the files that the script leaves on a director`);
  }
}

/** Returns the commands that a script was seen to run, or else those that its text suggests. */
function readRules(file: string, text: string, args: readonly string[], notes: ImportNotes): readonly Rule[] {
  const written = parseRules(file, normalizeRuleLines(text));
  const trace = TRACES.read([text, ...args]);
  if (!trace) {
    if (args.length > 0)
      notes.addFileError(file, `this script has not run to its end with "${args.join(' ')}"; \`lab test\` runs it`);
    noteUncalledFunctions(text, written, notes);
    return written;
  }
  const traced = parseRules(file, trace);
  if (reportSyntaxError(file, text, trace, traced.some(isAddition), notes)) return [];
  if (!traced.some(isAddition) && /\bgetopts?\s|\$\{?[1@]/.test(text)) {
    const given = args.length > 0 ? `with "${args.join(' ')}"` : 'without arguments';
    notes.addFileError(
      file,
      `this script sets up no service ${given}; give its arguments with --args, or with \`arguments\` in a lab file`,
    );
  }
  const assumption = 'the script adds the same rules on your machine as in a container without its other files';
  notes.assume({ file, line: 1 }, assumption);
  // bash may report any line of a command that has several.
  const starts = [...new Set(splitCommands(text).map(({ line }) => line))];
  const reached = new Set(trace.map(({ line }) => starts.findLast((start) => start <= line)));
  for (const rule of written.filter((one) => isAddition(one) && !reached.has(one.location.line)))
    if (!isRepeated(rule, written)) notes.omit(rule.location, `${rule.text}: the script does not get here in the lab`);
  return traced;
}

/** Returns whether a text builds a table. The option of another program may look like `-t` or `-u`, and a check may only read it. */
export function containsIpvsadmRules(text: string): boolean {
  const rules = parseRules('', normalizeRuleLines(text.split('\n', 200).join('\n')));
  const addsEntry = ({ service, options }: Rule) => service && ('add-service' in options || 'add-server' in options);
  return (
    rules.some((rule) => addsEntry(rule) || (text.startsWith('#!') && WRAPPED_RULE.test(rule.text))) &&
    !rules.some((r) => /^(virtual_server|vrrp_instance|global_defs)\b/.test(r.text))
  );
}

/** How a director uses its script of ipvsadm commands. */
interface ScriptCall extends Pick<TableContext, 'resolveHost'> {
  readonly args: readonly string[];
  readonly runsWhole: boolean;
  /** Set if the director also runs its firewall commands. */
  readonly runsAsFirewall?: boolean;
}

const FIREWALL_COMMAND = /^(sudo )?(\S*\/)?(ip6?tables(-restore)?|nft) /;

/**
 * Reads a director from `ipvsadm-save -n`, `ipvsadm -Sn` or `ipvsadm -Ln` output, or from a list or script of ipvsadm
 * commands.
 */
export function readIpvsadmRules(
  file: string,
  text: string,
  marks: readonly FirewallMark[],
  notes: ImportNotes,
  { args, runsWhole, runsAsFirewall, resolveHost }: ScriptCall,
): DirectorConfig {
  const written = readRules(file, text, args, notes);
  const trace = TRACES.read([text, ...args]);
  const needsDpvs = written.some((rule) => usesDpvsOption(rule.options) || parseDpipCommand(rule.text));
  const rules = needsDpvs
    ? written
    : written.map((rule) => ({ ...rule, options: resolveServerName(rule.options, resolveHost) }));
  // A transcript runs without its prompts and output. The output of ipvsadm-save has no commands.
  const commands = rules.filter((rule) => /^(\S*\/)?(ipvsadm|dpip) /.test(rule.text) || isKniCommand(rule.text));
  const script = needsDpvs && (isShellScript(text) ? text : joinCommands(commands));
  const isRun = Boolean(script);
  const table = new Map<string, TableEntry>();
  // An init script removes the table again in its `stop` branch.
  const isInitScript = hasStopBranch(text);
  const applied: Rule[] = [];
  const effectiveLines = listEffectiveLines(trace ?? normalizeRuleLines(text));
  const mayHaveEffect = ({ location }: Rule) => effectiveLines.includes(location.line);
  const failures: FailedCommand[] = [];
  let isTableKnown = false;
  for (const rule of rules) {
    const setsTable = rule.service !== undefined || isAddition(rule);
    const usageError = findUsageError(rule.options) ?? (setsTable ? findTypographicDash(rule.text) : undefined);
    if (usageError !== undefined) notes.addError(rule.location, usageError);
    const isSkipped = isInitScript && isDeletion(rule);
    if (isSkipped && (table.size === 0 || !mayHaveEffect(rule))) continue;
    const error = isSkipped ? 'deletions in an init script are ignored' : applyRule(table, rule, needsDpvs);
    if (error === undefined) applied.push(rule);
    else if (isAddition(rule) && !isRepeated(rule, rules))
      failures.push({ ...rule, error, target: rule.service?.target ?? '', isTableKnown });
    else notes.warn(rule.location, `${rule.text}: ${error}`);
    // Only a trace has every command, in the order in which they run.
    if ('clear' in rule.options && !isSkipped) isTableKnown = trace !== undefined && !needsDpvs;
    else if (/restore|\s-R\b/.test(rule.text)) isTableKnown = false;
  }
  noteFailedCommands(failures, text, notes);
  // Only a lab can report a refusal, and it needs a VIP. The model rejects this service, so no director gets it.
  const refused = rules.find(({ location }) =>
    failures.some((one) => one.error === ZERO_PORT && one.location === location),
  );
  if (table.size === 0 && refused) table.set('', { rule: refused, servers: new Map(), lists: new Map() });
  if (!isRun && isShellScript(text)) noteCarriageReturns(file, text, notes);
  const setup = readScriptSetup(normalizeRuleLines(text), trace);
  const isSetup = ({ location }: Rule) =>
    [...setup.sysctls, ...setup.addresses, ...setup.helpers].some(({ line }) => line === location.line);
  const isApplied = (rule: Rule) => isRun || isSetup(rule) || (runsAsFirewall && FIREWALL_COMMAND.test(rule.text));
  const [first, ...more] = rules
    .filter((rule) => !rule.service && !isDeletion(rule) && !isApplied(rule) && !setsTimeouts(rule))
    .filter((rule) => mayHaveEffect(rule) && !(trace && callsOwnFunction(rule.text, text)));
  const subject = more[0] ? ` and ${pluralize(more.length, 'more line')}: they do` : ': it does';
  if (first && !runsWhole) {
    const command = maskCredentials(first.text).slice(0, 60);
    notes.warn(first.location, `ignored "${command}"${subject} not add a service or real server`);
  }
  const { addresses, networks, gateways, ipsets, tunnels } = readDpipCommands(rules);
  const isSnat = ({ rule }: TableEntry) => rule.service?.protocol === 'match';
  const entries = [...table.values()];
  const balanced = entries.filter((entry) => !isSnat(entry));
  const services = balanced.flatMap((entry) => readServices(entry, marks, ipsets, notes));
  const lips = entries.flatMap(readLips);
  const isVip = ({ address }: ConfiguredAddress) => services.some(({ vip }) => vip.text === address.text);
  const kniAddresses = readKniAddresses(rules);
  // Without an address to which a router could send them, the VIPs on a KNI device are found by ARP.
  const kniVips = kniAddresses.every(isVip) ? kniAddresses : [];
  return {
    ...createEmptyConfig(file),
    ...(!needsDpvs && readTimeouts(rules.filter(mayHaveEffect))),
    services,
    marks: balanced
      .flatMap(({ rule: { service } }) => (service?.protocol === 'mark' ? Number(service.target) : []))
      .filter((mark) => !services.some((service) => service.mark === mark)),
    otherCommands: rules.filter((rule) => !rule.service).map((rule) => rule.text),
    staticAddresses: addresses.filter((address) => !isVip(address)),
    gateways: [...gateways, ...rules.flatMap((rule) => parseKniCommand(rule.text)?.gateway ?? [])],
    kniAddresses,
    lips: uniqueBy(lips, ({ address }) => address.text).map(({ address }) => address),
    portAddresses: [...addresses.filter(isVip), ...kniVips, ...networks, ...(isRun ? lips : [])],
    snat: entries.filter(isSnat).flatMap((entry) => readSnat(entry, notes)),
    script: script ? skipMachineSetup(script, file, notes) : undefined,
    scriptArguments: resolveArguments(text, args),
    tunnels,
    rules: needsDpvs
      ? undefined
      : { ...setup, file, commands: applied.filter((rule) => rule.service ?? isDeletion(rule)).map(toCommand) },
    toolPaths: [isShellScript(text) ? normalizeRuleLines(text) : commands, trace ?? []].flatMap((lines) =>
      listToolPaths(lines.map((line) => line.text)),
    ),
    driver: needsDpvs ? CUSTOM_BUILD_DRIVER : undefined,
  };
}

function toCommand({ options }: Rule): readonly string[] {
  return ['ipvsadm', ...Object.entries(options).map(([name, text]) => (text ? `--${name}=${text}` : `--${name}`))];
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

/** Reads the DPVS options of a service, and finds an option or access list that a lab file cannot state. */
function readDpvsOptions({ rule: { options, service, location }, lists }: TableEntry, ipsets: Map<string, string[]>) {
  const readList = (name: 'blklst' | 'whtlst') =>
    [...lists.values()]
      .flatMap((rule) => rule.options[name] ?? [])
      .flatMap((entry) => (entry.startsWith('ipset:') ? (ipsets.get(entry.slice('ipset:'.length)) ?? []) : entry));
  const stated = { ...options, protocol: service?.protocol };
  const { dpvs, importBlocker } = toDpvsOptions(location, stated, readList('blklst'), readList('whtlst'));
  const blockers = [...lists.values()].flatMap(({ options, location }) => {
    const [, name] = /^ipset:(.*)/.exec(options.blklst ?? options.whtlst ?? '') ?? [];
    if (name === undefined || ipsets.get(name)?.every((entry) => parseSubnet(entry) ?? parseAddress(entry))) return [];
    return { location, text: `this file does not define the ipset ${name} as a list of addresses and subnets` };
  });
  const { 'dest-check': check = 'default' } = options;
  if (!['default', 'disable'].includes(check))
    blockers.push({ location, text: `the lab tests --dest-check default, not ${check}` });
  return { dpvs, importBlocker: blockers[0] ?? importBlocker };
}

/** Unlike that of kernel LVS, DPVS's `ipvsadm -E` keeps the options that it does not name, except for two. */
function mergeDpvsEdit({ options: { 'conn-timeout': _, 'proxy-protocol': __, ...kept } }: Rule, edit: Rule): Rule {
  return { ...edit, options: { ...kept, ...edit.options } };
}

function isAddition({ options }: Rule): boolean {
  return Object.keys(options).some((name) => /^(add|edit)-/.test(name));
}

/** An init script often has the same commands in its `start` and `restart` branches. */
function isRepeated(rule: Rule, rules: readonly Rule[]): boolean {
  return rules.find(({ text }) => text === rule.text) !== rule;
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
    const lacksPort = parseEndpoint(service.target.replace(/:$/, ''))?.port === 0 && service.protocol !== 'mark';
    if (lacksPort && !isDpvs && !('persistent' in options)) return ZERO_PORT;
    table.set(key, { rule, servers: new Map(), lists: new Map() });
  } else if (!entry) return NO_SUCH_SERVICE;
  else if ('delete-service' in options) table.delete(key);
  else if ('edit-service' in options) entry.rule = isDpvs ? mergeDpvsEdit(entry.rule, rule) : rule;
  else if (options['real-server'] !== undefined) {
    const endpoint = parseServerEndpoint(rule, parseEndpoint(service.target)?.port ?? 0);
    if (!endpoint) return NO_SERVER_ADDRESS;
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
function listEndpoints({ rule, servers }: TableEntry, marks: readonly FirewallMark[]): readonly Endpoint[] {
  const { service, options } = rule;
  const { target = '', protocol = '' } = service ?? {};
  if (protocol === 'mark') {
    const ownFamily = marks.filter(({ vip }) => (vip.family === 6) === 'ipv6' in options);
    const serverPorts = [...servers.values()].map((server) => parseServerEndpoint(server, 0)?.declaredPort);
    return listMarkedEndpoints(ownFamily, Number(target), { port: serverPorts.find(Boolean) });
  }
  const endpoint = parseEndpoint(target);
  return endpoint ? [{ vip: endpoint.address, port: endpoint.port, protocol, mark: undefined }] : [];
}

/** Reads a table entry as one service for each of its endpoints. */
function readServices(
  entry: TableEntry,
  marks: readonly FirewallMark[],
  ipsets: Map<string, string[]>,
  notes: ImportNotes,
): readonly VirtualServerConfig[] {
  const { rule, servers } = entry;
  const { options, location, service } = rule;
  const endpoints = listEndpoints(entry, marks);
  if (endpoints.length === 0) {
    const reason =
      service?.protocol === 'mark'
        ? UNRESOLVED_MARK_REASON
        : 'expected a numeric -t ADDRESS:PORT (use ipvsadm-save -n)';
    const subject = service?.protocol === 'mark' ? `fwm ${service.target}` : undefined;
    notes.omit(location, `${rule.text} was not imported: ${reason}`, subject);
  }
  if (options.pe !== undefined)
    notes.omit(location, `the lab does not test --pe ${options.pe}, with which only SIP over UDP is forwarded`);
  const { scheduler = 'wlc', persistent, netmask } = options;
  return endpoints.map((endpoint) => {
    const realServers = [...servers.values()].map((server) => readRealServer(server, endpoint.port, notes));
    return {
      location,
      ...endpoint,
      // IPVS stores the method per real server.
      mode: realServers[0]?.mode ?? DEFAULT_MODE,
      scheduler,
      ...readHashFlags(scheduler, options['sched-flags']?.split(',') ?? []),
      persistence: persistent ? { timeoutMs: 1000 * Number(persistent), mask: toPrefixLength(netmask) } : undefined,
      persistenceEngine: options.pe === undefined ? undefined : { name: options.pe, location },
      ops: 'ops' in options,
      ...readDpvsOptions(entry, ipsets),
      ...findUnknownMethod(entry),
      lips: readLips(entry).map(({ address }) => address),
      realServers,
      intervalMs: 0,
      alpha: false,
      omega: false,
    };
  });
}

/** Another method in its place could make a service work that does not. */
function findUnknownMethod({ servers }: TableEntry): Pick<VirtualServerConfig, 'importBlocker'> | undefined {
  const rule = [...servers.values()].find(({ options }) => options['listed-method'] !== undefined);
  if (!rule) return undefined;
  const method = rule.options['listed-method'];
  const effect = method === 'Local' ? ', with which the director never forwards to another machine' : '';
  return {
    importBlocker: { location: rule.location, text: `ipvsadm cannot set the forwarding method ${method}${effect}` },
  };
}

function readRealServer(rule: Rule, servicePort: number, notes: ImportNotes): RealServerConfig {
  const { options, location } = rule;
  const endpoint = requireDefined(parseServerEndpoint(rule, servicePort), 'real server');
  const mode = readMode(rule);
  const text = `${mode.toUpperCase()} does not rewrite ports, so ipvsadm replaces port ${endpoint.declaredPort} with ${endpoint.port}`;
  if (![0, endpoint.port].includes(endpoint.declaredPort)) notes.remark(location, text);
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
