import { requireDefined } from '../../core/model/lookup.ts';
import { type Address, parseAddress } from '../../core/net/cidr.ts';
import { pluralize } from '../../core/text/pluralize.ts';
import { findModeByMethodName } from '../../nodes/drivers/methods.ts';
import type { DirectorConfig, RealServerConfig, VirtualServerConfig } from '../keepalived/config-model.ts';
import { resolveConfigFolder } from '../keepalived/files.ts';
import { IMPORT_LIMITS } from '../keepalived/limits.ts';
import {
  ALL_PORTS_MARK_REASON,
  type FirewallMark,
  resolveMarkedPorts,
  UNKNOWN_MARK_REASON,
} from '../keepalived/marks.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { LIMIT_TOO_LOW_REASON, toConnectionLimit } from '../keepalived/read-service.ts';
import type { ConfigLocation } from '../keepalived/source-location.ts';
import { stripConfigComment, tokenizeConfigLine } from '../keepalived/tokenizer.ts';
import { parseTunnelOptions } from '../keepalived/tunnels.ts';
import { readFileSafely } from '../safe-read.ts';
import { DUPLICATE_SERVER_REASON, isDuplicateServer } from './omissions.ts';
import { normalizeRuleLines } from './rule-lines.ts';

/** Matches a rule that adds a service or real server, in `ipvsadm-save` output or a script. */
const RULE = /^(?:\S*ipvsadm\s+)?(-A|--add-service|-a|--add-server|--add-laddr)\s/;
/** ipvsadm(8) defaults to direct routing (-g). */
const DEFAULT_MODE = requireDefined(findModeByMethodName('-g'), 'mode of ipvsadm -g');

/** Distinguishes ipvsadm rules from a keepalived.conf. */
export function containsIpvsadmRules(text: string): boolean {
  const lines = normalizeRuleLines(text.split('\n', 200).join('\n'));
  return (
    lines.some((line) => RULE.test(line.text)) &&
    !lines.some((line) => /^(virtual_server|vrrp_instance|global_defs)\b/.test(line.text))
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

interface PendingService extends Omit<VirtualServerConfig, 'realServers' | 'mode'> {
  readonly realServers: RealServerConfig[];
}

/** A key maps to several services if it is a firewall mark that covers several endpoints. */
type ServicesByKey = Map<string, readonly PendingService[]>;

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
  const services: ServicesByKey = new Map();
  const lips: Address[] = [];
  const ignoredLines: { readonly location: ConfigLocation; readonly line: string }[] = [];
  for (const { line: number, text: command } of normalizeRuleLines(text)) {
    const location = { file, line: number };
    const line = stripConfigComment(command).trim();
    const [, action] = RULE.exec(line) ?? [];
    const tokens = tokenizeConfigLine(line).tokens.flatMap((t) => ('word' in t ? [t.word] : []));
    if (action === undefined) {
      if (line !== '') ignoredLines.push({ location, line });
    } else if (action === '-A' || action === '--add-service') addService(tokens, location, { services, marks }, notes);
    else if (action === '--add-laddr') {
      const lip = parseAddress(getOptionValue(tokens, '-z', '--laddr') ?? '');
      if (lip && !lips.some((l) => l.text === lip.text)) lips.push(lip);
    } else addRealServer(tokens, location, services, notes);
  }
  const [first, ...more] = ignoredLines;
  if (first)
    notes.warn(
      first.location,
      more.length === 0
        ? `ignored "${first.line.slice(0, 60)}": it does not add a service or real server`
        : `ignored "${first.line.slice(0, 60)}" and ${pluralize(more.length, 'more line')}: they do not add a service or real server`,
    );
  return {
    file,
    instances: [],
    marks: [],
    // IPVS stores the method per real server, so use the first server's method for the service.
    services: [...services.values()]
      .flat()
      .map((service) => ({ ...service, mode: service.realServers[0]?.mode ?? DEFAULT_MODE })),
    scripts: new Map(),
    staticAddresses: [],
    gateways: [],
    lips,
    programs: [],
    requiredFork: undefined,
  };
}

function getOptionValue(tokens: readonly string[], ...options: readonly string[]): string | undefined {
  const index = tokens.findIndex((w) => options.includes(w));
  return index < 0 ? undefined : tokens[index + 1];
}

function parseEndpoint(text: string): { readonly address: Address; readonly port: number } | undefined {
  const [, ipv6, ipv4, port] = /^(?:\[([^\]]+)\]|([^:]+)|[0-9a-f:]+)(?::(\d+))?$/i.exec(text) ?? [];
  const address = parseAddress(ipv6 ?? ipv4 ?? text);
  return address && { address, port: Number(port ?? 0) };
}

/** Extracts the key that links a service to its real server rules. */
function parseServiceKey(
  tokens: readonly string[],
): { readonly key: string; readonly target: string; readonly protocol: string } | undefined {
  for (const [protocol, options] of [
    ['tcp', ['-t', '--tcp-service']],
    ['udp', ['-u', '--udp-service']],
    ['sctp', ['--sctp-service']],
    ['mark', ['-f', '--fwmark-service']],
  ] as const) {
    const target = getOptionValue(tokens, ...options);
    if (target !== undefined) return { key: `${protocol} ${target}`, target, protocol };
  }
  return undefined;
}

/** Returns a service's address and port, or the endpoints that its firewall mark covers. */
function resolveEndpoints(
  { target, protocol }: NonNullable<ReturnType<typeof parseServiceKey>>,
  marks: readonly FirewallMark[],
): readonly Pick<PendingService, 'vip' | 'port' | 'protocol' | 'mark'>[] {
  if (protocol === 'mark') return resolveMarkedPorts(marks, Number(target), { port: undefined, protocol: undefined });
  const endpoint = parseEndpoint(target);
  return endpoint ? [{ vip: endpoint.address, port: endpoint.port, protocol, mark: undefined }] : [];
}

function addService(
  tokens: readonly string[],
  location: ConfigLocation,
  { services, marks }: { readonly services: ServicesByKey; readonly marks: readonly FirewallMark[] },
  notes: ImportNotes,
): void {
  const serviceKey = parseServiceKey(tokens);
  const endpoints = serviceKey ? resolveEndpoints(serviceKey, marks) : [];
  if (!serviceKey || endpoints.length === 0) {
    const markReason = marks.some((m) => m.mark === Number(serviceKey?.target))
      ? ALL_PORTS_MARK_REASON
      : UNKNOWN_MARK_REASON;
    const reason =
      serviceKey?.protocol === 'mark' ? markReason : 'expected a numeric -t ADDRESS:PORT (use ipvsadm-save -n)';
    notes.warn(location, `${tokens.join(' ')} was not imported: ${reason}`);
    return;
  }
  const persistentIndex = tokens.findIndex((w) => w === '-p' || w === '--persistent');
  const timeoutSeconds = Number(tokens[persistentIndex + 1]);
  const mask = parseAddress(getOptionValue(tokens, '-M', '--netmask') ?? '');
  const flags = (getOptionValue(tokens, '-b', '--sched-flags') ?? '').split(',').filter((f) => f !== '');
  const hasFlag = (flag: string) => flags.some((f) => f === `sh-${flag}` || f === `mh-${flag}`);
  const unsupportedFlag = flags.find((f) => !/^[sm]h-(port|fallback)$/.test(f));
  if (unsupportedFlag !== undefined)
    notes.warn(location, `${unsupportedFlag} was not imported: lab files do not support this flag yet`);
  if (tokens.includes('--pe')) notes.warn(location, '--pe was not imported: the lab identifies connections by address');
  const common = {
    location,
    scheduler: getOptionValue(tokens, '-s', '--scheduler') ?? 'wlc',
    hashesPort: hasFlag('port'),
    fallsBack: hasFlag('fallback'),
    persistence:
      persistentIndex < 0
        ? undefined
        : {
            timeoutMs: 1000 * (Number.isInteger(timeoutSeconds) ? timeoutSeconds : 360),
            mask: mask?.value.toString(2).replaceAll('0', '').length,
          },
    ops: tokens.includes('-o') || tokens.includes('--ops'),
    intervalMs: 0,
    quorum: undefined,
    hysteresis: undefined,
    alpha: false,
    haSuspendLocation: undefined,
    omega: false,
    sorry: undefined,
    unsupported: [],
    importBlocker: undefined,
  };
  services.set(
    serviceKey.key,
    endpoints.map(({ vip, port, protocol, mark }) => ({ ...common, vip, port, protocol, mark, realServers: [] })),
  );
}

function addRealServer(
  tokens: readonly string[],
  location: ConfigLocation,
  services: ServicesByKey,
  notes: ImportNotes,
): void {
  const serviceKey = parseServiceKey(tokens);
  const matchingServices = services.get(serviceKey?.key ?? '');
  const endpoint = parseEndpoint(getOptionValue(tokens, '-r', '--real-server') ?? '');
  if (!matchingServices || !endpoint) {
    notes.warn(
      location,
      `${tokens.join(' ')}: ${matchingServices ? 'the real server is not an IP address' : 'its service was not imported'}`,
    );
    return;
  }
  const weight = Number(getOptionValue(tokens, '-w', '--weight') ?? 1);
  const [upper, lower] = [
    getOptionValue(tokens, '-x', '--u-threshold'),
    getOptionValue(tokens, '-y', '--l-threshold'),
  ].map((w) => Number(w ?? 0));
  const limit = toConnectionLimit(upper, lower);
  if (upper && !limit) notes.warn(location, `-x ${upper} was not imported: ${LIMIT_TOO_LOW_REASON}`);
  const realServer = {
    statement: { tokens, location, endLine: location.line },
    address: endpoint.address,
    declaredPort: endpoint.port,
    weight: Number.isInteger(weight) ? weight : 1,
    limit,
    inhibit: false,
    checkers: [],
    tunnel: parseTunnelOptions(
      getOptionValue(tokens, '--tun-type'),
      getOptionValue(tokens, '--tun-port'),
      tokens.find((w) => w.endsWith('csum'))?.replace('--tun-', ''),
    ),
    mode: tokens.map(findModeByMethodName).find((m) => m !== undefined) ?? DEFAULT_MODE,
  };
  const getServerPort = (service: { readonly port: number }) => (endpoint.port === 0 ? service.port : endpoint.port);
  if (
    matchingServices.some((service) =>
      service.realServers.some((r) => isDuplicateServer(r, { ...realServer, port: getServerPort(service) })),
    )
  ) {
    notes.warn(location, `${tokens.join(' ')} was not imported: ${DUPLICATE_SERVER_REASON} (${endpoint.address.text})`);
    return;
  }
  for (const service of matchingServices) service.realServers.push({ ...realServer, port: getServerPort(service) });
}
