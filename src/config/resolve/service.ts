import type { Protocol, ServedProtocol } from '../../core/model/keywords.ts';
import {
  findRoute,
  findSubnetLink,
  getAddressFamily,
  getDirectors,
  getLinks,
  getNodeAddresses,
  getRealServerName,
  hasAddress,
  parseRealServerKey,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type {
  HealthCheck,
  HealthCheckPage,
  HealthMonitoring,
  HealthProbe,
  MultiPortEntry,
  Persistence,
  Quorum,
  RealServer,
  VirtualService,
} from '../../core/model/service.ts';
import { describeMatchingModes, modes } from '../../core/modes/index.ts';
import { type Address, formatEndpoint, isLinkLocal, parseAddress } from '../../core/net/cidr.ts';
import { durationToMs } from '../../core/net/duration.ts';
import { getDriversOrDefault } from '../../nodes/drivers/index.ts';
import { masqueradesClients } from '../../nodes/provision/kernel-requirements.ts';
import type { RawLab, RawRealServer, RawService } from '../schema/lab.ts';
import { LOOPBACK_ADDRESSES } from '../schema/primitives.ts';
import type { YamlPath } from '../source.ts';
import { validateAssignableAddress } from './address.ts';
import { resolveApp, resolveExchange, toServedProtocol, validateApp } from './app.ts';
import { resolveDpvsOptions } from './dpvs-options.ts';
import type { Resolver } from './resolver.ts';
import { resolveMultiPortEntry, resolveTablePort, validateOnePacketScheduling } from './table-entry.ts';

type RawHealth = NonNullable<RawService['health']>;
type RawPage = Exclude<NonNullable<RawHealth['http']>, readonly unknown[]>;
type RawRule = NonNullable<RawLab['snat']>[string];

/** Resolves the health check and quorum settings of a service or SNAT rule. */
export function resolveHealthMonitoring({ health, quorum, alpha, omega }: RawService | RawRule): HealthMonitoring {
  return {
    ...(health ? { health: resolveHealthCheck(health) } : {}),
    ...(quorum ? { quorum: resolveQuorum(quorum) } : {}),
    ...(alpha ? { alpha } : {}),
    ...(omega ? { omega } : {}),
  };
}

/** The targets of a health check. `totalWeight` is undefined if the check sets weights dynamically. */
interface MonitoredTargets {
  readonly noun: string;
  readonly totalWeight: number | undefined;
}

/** Reports health options that have no effect on their own, and a quorum that cannot be reached. */
export function validateHealthOptions(
  resolver: Resolver,
  raw: RawService | RawRule,
  path: YamlPath,
  { noun, totalWeight }: MonitoredTargets,
): void {
  if (raw.quorum && totalWeight !== undefined && raw.quorum.weight > totalWeight)
    resolver.reportError(
      [...path, 'quorum', 'weight'],
      `the ${noun} weights add up to ${totalWeight}, so this quorum can never be reached`,
    );
  if (raw.quorum && !raw.health)
    resolver.reportError(
      [...path, 'quorum'],
      `without a health check no ${noun} is ever removed, so the quorum never changes; add health:`,
      'key',
    );
  if (raw.alpha && !raw.health)
    resolver.reportError(
      [...path, 'alpha'],
      `alpha keeps each ${noun} down until its first health check, but none is configured; add health:`,
      'key',
    );
  if (raw.omega && raw.quorum?.down === undefined)
    resolver.reportError(
      [...path, 'omega'],
      'omega runs the quorum-down command when keepalived stops, but none is configured; add quorum: { weight: 1, down: COMMAND }',
      'key',
    );
}

const DEFAULT_TIMEOUT = '3s';
const DEFAULT_RETRY_DELAY = '1s';

function resolveHealthCheck(raw: RawHealth): HealthCheck {
  const customTimeout = typeof raw.custom === 'object' ? raw.custom.timeout : raw.custom;
  return {
    probe: resolveProbe(raw),
    timeoutMs: durationToMs(raw.tcp ?? raw.udp ?? raw.ping ?? customTimeout ?? raw.timeout ?? DEFAULT_TIMEOUT),
    intervalMs: durationToMs(raw.interval),
    ...(raw.port === undefined ? {} : { port: raw.port }),
    retry: raw.retry ?? 1,
    retryDelayMs: durationToMs(raw.retry_delay ?? DEFAULT_RETRY_DELAY),
    ...(raw.warmup === undefined ? {} : { warmupMs: durationToMs(raw.warmup) }),
    inhibit: raw.inhibit ?? false,
  };
}

function resolveProbe({ http, ssl, misc, dns, udp, ping, custom }: RawHealth): HealthProbe {
  const web = http ?? ssl;
  if (web !== undefined) {
    const pages = Array.isArray(web) ? web : [web];
    return { kind: http === undefined ? 'ssl' : 'http', pages: pages.map(resolvePage) };
  }
  if (misc !== undefined)
    return { kind: 'misc', ...(typeof misc === 'string' ? { script: misc, dynamic: false } : misc) };
  if (dns !== undefined) return { kind: 'dns', name: dns.name, type: dns.type ?? 'A' };
  if (ping !== undefined) return { kind: 'ping' };
  if (custom !== undefined) return { kind: 'custom', pages: typeof custom === 'object' ? custom.pages : 1 };
  return { kind: udp === undefined ? 'tcp' : 'udp' };
}

function resolvePage(raw: RawPage): HealthCheckPage {
  const page: HealthCheckPage = typeof raw === 'string' ? { path: raw } : raw;
  return page.digest === undefined ? { ...page, status: page.status ?? 200 } : page;
}

function resolveQuorum({ weight, up, down }: NonNullable<RawService['quorum']>): Quorum {
  return { weight, ...(up === undefined ? {} : { up }), ...(down === undefined ? {} : { down }) };
}

/** The lab's nodes, and the `serve` protocol that a sorry server must provide. */
interface SorryContext {
  readonly nodes: readonly LabNode[];
  readonly servedProtocol: ServedProtocol;
}

/** Resolves a sorry server that runs locally on each director. */
function resolveLocalSorryServer(
  resolver: Resolver,
  raw: RawService,
  address: string,
  path: YamlPath,
  { nodes, servedProtocol }: SorryContext,
): VirtualService['sorry'] {
  const notListening = getDirectors({ nodes }).find(
    (d) => !d.serve.some((p) => p.protocol === servedProtocol && p.port === raw.port),
  );
  if (getAddressFamily(address) !== getAddressFamily(raw.vip))
    resolver.reportError(path, `${address} does not match the VIP's address family`);
  // net/netfilter/ipvs/ip_vs_xmit.c, ip_vs_nat_xmit: "stopping DNAT to loopback address"
  if (modes[raw.mode].forwardingPath.target === 'real')
    resolver.reportError(
      path,
      `in ${raw.mode} mode a director cannot forward to ${address}; use ${describeMatchingModes((m) => m.forwardingPath.target === 'vip', 'or')}, or another node`,
    );
  if (notListening)
    resolver.reportError(
      path,
      `"${notListening.name}" does not serve port ${raw.port}; add serve: [${raw.port}/${servedProtocol}] to it`,
    );
  return { node: 'localhost', address, port: raw.port };
}

/** Returns a node's port as a real server of the service, or undefined if it is not one. */
function findRealServerPort({ reals: realServers, port }: RawService, node: string): number | undefined {
  if (!Object.hasOwn(realServers, node)) return undefined;
  const realServer = realServers[node];
  return (typeof realServer === 'object' ? realServer.port : undefined) ?? port;
}

/** Resolves the sorry server, using its address in the VIP's family. */
function resolveSorryServer(
  resolver: Resolver,
  name: string,
  raw: RawService,
  { nodes, servedProtocol }: SorryContext,
): VirtualService['sorry'] {
  if (raw.sorry === undefined) return undefined;
  const path = ['services', name, 'sorry'];
  if (LOOPBACK_ADDRESSES.includes(raw.sorry))
    return resolveLocalSorryServer(resolver, raw, raw.sorry, path, { nodes, servedProtocol });
  const node = resolver.resolveNodeName(nodes, raw.sorry, undefined, path);
  if (!node) return undefined;
  const address = getNodeAddresses(node).find((a) => getAddressFamily(a) === getAddressFamily(raw.vip));
  const served = node.serve.filter((p) => p.protocol === servedProtocol).map((p) => p.port);
  const port = findRealServerPort(raw, node.name) ?? served.find((p) => p === raw.port) ?? served[0];
  if (address === undefined) resolver.reportError(path, `"${node.name}" has no address in the VIP's address family`);
  if (port === undefined)
    resolver.reportError(
      path,
      `"${node.name}" serves no ${servedProtocol} port; add serve: [${raw.port}/${servedProtocol}] to it`,
    );
  else if (modes[raw.mode].forwardingPath.target === 'vip') {
    // Like the real servers, it receives client packets unmodified.
    if (node.kind === 'host' || node.kind === 'client')
      resolver.reportError(
        path,
        `in ${raw.mode} mode the sorry server must have the VIP; set kind: realserver on "${node.name}"`,
      );
    if (raw.port !== 0 && port !== raw.port)
      resolver.reportError(
        path,
        `${raw.mode} mode does not rewrite ports; "${node.name}" must serve ${raw.port}/${servedProtocol}, not ${port}`,
      );
  }
  return address === undefined || port === undefined ? undefined : { node: node.name, address, port };
}

/** Resolves one entry of the `services` section. Returns undefined if its VIP is invalid. */
export function resolveService(
  resolver: Resolver,
  name: string,
  nodes: readonly LabNode[],
): VirtualService | undefined {
  const raw = resolver.raw.services?.[name] as RawService;
  const path = ['services', name];
  const vip = parseAddress(raw.vip);
  if (!vip) return undefined;
  const protocol = raw.protocol ?? 'tcp';
  const duplicate = Object.entries(resolver.raw.services ?? {}).find(
    ([other, s]) =>
      other < name &&
      s.port === raw.port &&
      (s.protocol ?? 'tcp') === protocol &&
      // Only IPv6 addresses have more than one spelling.
      (s.vip === raw.vip || (vip.family === 6 && parseAddress(s.vip)?.text === vip.text)),
  );
  if (duplicate) {
    resolver.reportError(
      [...path, 'port'],
      `service "${duplicate[0]}" already uses ${raw.vip} port ${raw.port}`,
      'value',
      {
        message: `"${duplicate[0]}" is declared here`,
        path: ['services', duplicate[0]],
      },
    );
  }
  validateVipAvailable(resolver, raw, vip, [...path, 'vip'], nodes);
  validateAssignableAddress(resolver, vip, [...path, 'vip']);
  if (isLinkLocal(vip))
    resolver.reportError(
      [...path, 'vip'],
      `${vip.text} is link-local, so clients cannot reach it without specifying an interface; use another VIP`,
    );
  const isRouted = nodes.some((n) => findRoute(n, vip.text) !== undefined);
  if (!resolver.isIncomplete('segments') && !resolver.isIncomplete('nodes') && !resolver.findSubnet(vip) && !isRouted) {
    resolver.reportError(
      [...path, 'vip'],
      `${vip.text} is outside every segment, and no node has a route to it; no client can reach it`,
    );
  }
  const entry = resolveMultiPortEntry(resolver, name, raw, nodes);
  const port = entry?.kind === 'ports' ? (entry.requestPorts[0] ?? raw.port) : raw.port;
  const realServers = Object.entries(raw.reals).flatMap(
    ([key, realServer]) =>
      resolveRealServer(resolver, { service: name, raw, entry, port, key, value: realServer }, nodes) ?? [],
  );
  for (const [i, realServer] of realServers.entries())
    if (realServers.findIndex((o) => o.address === realServer.address && o.port === realServer.port) < i)
      resolver.reportError(
        [...path, 'reals', getRealServerName(realServer)],
        `${formatEndpoint(realServer.address, realServer.port)} is already a real server of this service`,
        'key',
      );
  if (Object.keys(raw.reals).length === 0)
    resolver.reportError([...path, 'reals'], `service "${name}" has no real servers`, 'key');
  validateOptions(resolver, name, raw, protocol);
  if (raw.suspend === 'table' && getDirectors({ nodes }).some((d) => !d.manual && d.keepalived === undefined))
    resolver.reportError(
      [...path, 'suspend'],
      'lvslab loads the IPVS table on every director it configures, including backups; set keepalived: or manual: true on each director',
      'key',
    );
  validateApp(resolver, name, raw, protocol, nodes);
  validateOnePacketScheduling(resolver, name, raw);
  const app = resolveApp(raw, realServers, nodes, Object.values(resolver.raw.services ?? {}));
  const sorry = resolveSorryServer(resolver, name, raw, { nodes, servedProtocol: toServedProtocol(app, protocol) });
  const persistence = raw.persistence === undefined ? undefined : resolvePersistence(raw.persistence, vip.family);
  const bits = vip.family === 4 ? 32 : 128;
  if (persistence && persistence.mask > bits)
    resolver.reportError([...path, 'persistence', 'mask'], `an IPv${vip.family} address has ${bits} bits`);
  if (raw.servers)
    resolver.reportError([...path, 'servers'], '"servers" applies only to a service without a mode; use reals', 'key');
  return {
    ...resolveExchange(resolver, { name, vip: vip.text, port, protocol, app }, raw),
    name,
    vip: vip.text,
    port,
    protocol,
    mode: raw.mode,
    scheduler: raw.scheduler ?? 'rr',
    hashesPort: raw.hash === 'port',
    ...(raw.fallback ? { fallsBack: true } : {}),
    realServers,
    ...(raw.lips === undefined ? {} : { lips: raw.lips.map((lip) => parseAddress(lip)?.text ?? lip) }),
    app,
    ...(entry ? { entry } : {}),
    ...(raw.ops ? { ops: true } : {}),
    ...resolveTunnel(resolver, name, raw),
    ...(resolveMasquerade(resolver, name, raw, nodes) ? { masquerades: true } : {}),
    ...resolveHealthMonitoring(raw),
    ...(raw.suspend ? { suspends: raw.suspend === 'table' ? raw.suspend : 'checks' } : {}),
    ...(persistence ? { persistence } : {}),
    ...(sorry ? { sorry } : {}),
    ...resolveDpvsOptions(resolver, name, raw),
  };
}

/**
 * Reports a VIP that is already assigned to a node. A single director may use its own address as the VIP, unless the
 * real servers also have the VIP: they would ignore ARP requests that come from it.
 */
function validateVipAvailable(
  resolver: Resolver,
  raw: RawService,
  vip: Address,
  path: YamlPath,
  nodes: readonly LabNode[],
): void {
  const [director, ...others] = getDirectors({ nodes });
  if (!director || others.length > 0 || !hasAddress(director, vip.text)) {
    resolver.checkUnclaimed(vip, path);
    return;
  }
  const usedModes = Object.entries(raw.reals).map(([key, realServer]) =>
    parseRealServerKey(key).node === director.name
      ? undefined
      : ((typeof realServer === 'number' ? undefined : realServer.mode) ?? raw.mode),
  );
  const sharedVipMode = usedModes.find((mode) => mode !== undefined && modes[mode].forwardingPath.target === 'vip');
  if (sharedVipMode !== undefined)
    resolver.reportError(
      path,
      `${vip.text} is the address of "${director.name}": in ${sharedVipMode} mode the real servers also have the VIP and cannot reply to a director that sends from it; use a dedicated VIP`,
    );
}

/**
 * Returns whether the directors masquerade clients, according to the lab file or else a director's setup script. This
 * requires a mode in which replies pass through the director.
 */
function resolveMasquerade(resolver: Resolver, name: string, raw: RawService, nodes: readonly LabNode[]): boolean {
  const { replySender, source } = modes[raw.mode].forwardingPath;
  const canMasquerade = replySender === 'director' && source === 'client';
  if (raw.masquerade && !canMasquerade)
    resolver.reportError(
      ['services', name, 'masquerade'],
      source === 'lip'
        ? `in ${raw.mode} mode the real servers already see a LIP instead of the client address`
        : `in ${raw.mode} mode replies bypass the director, so it cannot reverse the translation; use ${describeMatchingModes((m) => m.forwardingPath.replySender === 'director', 'or')}`,
    );
  return canMasquerade && (raw.masquerade ?? getDirectors({ nodes }).some((d) => masqueradesClients(d, raw.vip)));
}

/** A real server as declared in the lab file. */
interface RealServerSpec {
  readonly service: string;
  readonly raw: RawService;
  readonly entry: MultiPortEntry | undefined;
  /** The service port, or the first tested port of a wildcard-port service. */
  readonly port: number;
  readonly key: string;
  readonly value: RawRealServer;
}

function resolveRealServer(
  resolver: Resolver,
  { service, raw, entry, port: servicePort, key, value }: RealServerSpec,
  nodes: readonly LabNode[],
): RealServer | undefined {
  const path = ['services', service, 'reals', key];
  const { node, port: keyPort } = parseRealServerKey(key);
  const realServer = resolver.resolveRealServerName(nodes, node, path, 'key');
  if (!realServer) return undefined;
  const {
    weight,
    port: explicitPort,
    address,
    mode,
    limit,
  }: Exclude<RawRealServer, number> = typeof value === 'number' ? { weight: value } : value;
  if (keyPort !== undefined && explicitPort !== undefined)
    resolver.reportError([...path, 'port'], `the name "${key}" already includes a port; specify it only once`, 'key');
  const port = keyPort ?? explicitPort;
  const family = getAddressFamily(raw.vip);
  const sameFamily = getNodeAddresses(realServer).filter((a) => getAddressFamily(a) === family);
  if (address !== undefined && !hasAddress(realServer, parseAddress(address)?.text ?? ''))
    resolver.reportError(
      [...path, 'address'],
      `"${node}" has no address ${address}; it has ${getNodeAddresses(realServer).join(', ')}`,
    );
  const sameFamilyReason = getDriversOrDefault(nodes).flatMap((d) => d.mixedFamilyError ?? [])[0];
  if (sameFamilyReason !== undefined && address !== undefined && getAddressFamily(address) !== family)
    resolver.reportError(
      [...path, 'address'],
      `${address} and VIP ${raw.vip} are in different address families: ${sameFamilyReason}`,
    );
  const adjacent = sameFamily.find((a) => nodes.some((n) => n.kind === 'director' && findSubnetLink(n, a)));
  const chosen =
    address ??
    adjacent ??
    sameFamily[0] ??
    (sameFamilyReason === undefined ? getNodeAddresses(realServer)[0] : undefined);
  if (chosen === undefined) {
    const other = family === 6 ? 4 : 6;
    if (sameFamilyReason !== undefined && getLinks(realServer).length > 0 && getNodeAddresses(realServer).length > 0)
      resolver.reportError(
        path,
        `real server "${node}" has only IPv${other} addresses and VIP ${raw.vip} is IPv${family}: ${sameFamilyReason}`,
        'key',
      );
    return undefined;
  }
  const effectiveMode = mode ?? raw.mode;
  if (effectiveMode !== raw.mode && [effectiveMode, raw.mode].some((m) => modes[m].needsLips))
    resolver.reportError(
      [...path, 'mode'],
      `Full-NAT cannot be mixed with other modes: "${service}" uses ${raw.mode}, so its real servers cannot use ${effectiveMode}; only ${describeMatchingModes((m) => !m.needsLips, 'and')} can be mixed`,
    );
  if (port !== undefined && port !== raw.port && raw.port !== 0 && !modes[effectiveMode].mapsPorts)
    resolver.reportError(
      keyPort === undefined ? [...path, 'port'] : path,
      `${effectiveMode} does not change the port (${raw.port}): only ${describeMatchingModes((m) => m.mapsPorts, 'and')} map ports`,
    );
  if (typeof limit === 'object' && limit.lower > limit.upper)
    resolver.reportError([...path, 'limit', 'lower'], `the lower limit cannot exceed the upper limit (${limit.upper})`);
  return {
    node,
    ...(keyPort === undefined ? {} : { name: key }),
    address: chosen,
    port: port ?? servicePort,
    weight,
    ...(limit === undefined ? {} : { limit: typeof limit === 'number' ? { upper: limit } : limit }),
    ...(effectiveMode === raw.mode ? {} : { mode: effectiveMode }),
    ...resolveTablePort(resolver, path, { raw, entry, port }),
  };
}

/** Reports combinations that have no effect, or that no director supports, with the reason. */
function validateOptions(resolver: Resolver, name: string, raw: RawService, protocol: Protocol): void {
  const path = ['services', name];
  if (raw.hash !== undefined && !['sh', 'mh'].includes(raw.scheduler ?? ''))
    resolver.reportError(
      [...path, 'hash'],
      `only the schedulers sh and mh can hash ports; service "${name}" has ${raw.scheduler ?? 'rr'}`,
    );
  if (raw.fallback && !['sh', 'mh'].includes(raw.scheduler ?? ''))
    resolver.reportError(
      [...path, 'fallback'],
      `fallback applies only to the sh and mh schedulers; ${raw.scheduler ?? 'rr'} already skips unavailable real servers`,
      'key',
    );
  const { health } = raw;
  const checksOverTcp = health && (health.tcp ?? health.http ?? health.ssl) !== undefined;
  if (checksOverTcp && health.port === undefined && protocol !== 'tcp')
    resolver.reportError(
      [...path, 'health'],
      `this check needs a TCP port, but the service is ${protocol.toUpperCase()}; add port: to the health check`,
      'key',
    );
  const inlineTimeoutKey = (['tcp', 'udp', 'ping', 'custom'] as const).find((kind) => health?.[kind] !== undefined);
  const inlineTimeout = inlineTimeoutKey && health?.[inlineTimeoutKey];
  if (health?.timeout !== undefined && inlineTimeout !== undefined)
    resolver.reportError(
      [...path, 'health', 'timeout'],
      `${inlineTimeoutKey}: ${typeof inlineTimeout === 'object' ? inlineTimeout.timeout : inlineTimeout} already sets the timeout; specify it only once`,
      'key',
    );
  const portless = (['ping', 'misc', 'custom'] as const).find((kind) => health?.[kind] !== undefined);
  if (health?.port !== undefined && portless !== undefined)
    resolver.reportError(
      [...path, 'health', 'port'],
      {
        ping: 'a ping check has no port; remove it',
        misc: "put the port in the command; {port} expands to the real server's port",
        custom: 'the custom keepalived.conf determines which ports are checked; remove the port',
      }[portless],
      'key',
    );
  const weights = Object.values(raw.reals).map((realServer) =>
    typeof realServer === 'number' ? realServer : realServer.weight,
  );
  const hasDynamicWeights = typeof health?.misc === 'object' && health.misc.dynamic;
  const totalWeight = hasDynamicWeights ? undefined : weights.reduce((sum, weight) => sum + weight, 0);
  validateHealthOptions(resolver, raw, path, { noun: 'real server', totalWeight });
  if (raw.suspend === true && !health)
    resolver.reportError(
      [...path, 'suspend'],
      'without a health check there is nothing to suspend; add health:',
      'key',
    );
  // See validate_check_config in keepalived's check/check_data.c.
  if (raw.suspend === true && raw.mark !== undefined)
    resolver.reportError(
      [...path, 'suspend'],
      'keepalived never suspends the checks of a firewall-mark service, because it has no address; remove suspend',
      'key',
    );
  if (raw.sorry !== undefined && !health)
    resolver.reportError(
      [...path, 'sorry'],
      'without a health check no real server is ever removed, so the sorry server is never used; add health:',
      'key',
    );
}

/** Resolves the tunnel options. Plain IP-in-IP is the default and is omitted. */
function resolveTunnel(
  resolver: Resolver,
  name: string,
  { tunnel, mode, reals: realServers }: RawService,
): Pick<VirtualService, 'tunnel'> {
  if (tunnel === undefined) return {};
  const path = ['services', name, 'tunnel'];
  const { kind, checksum = false } = typeof tunnel === 'string' ? { kind: tunnel } : tunnel;
  const usedModes = [
    mode,
    ...Object.values(realServers).flatMap((realServer) =>
      typeof realServer === 'number' ? [] : (realServer.mode ?? []),
    ),
  ];
  if (!usedModes.some((m) => modes[m].forwardingPath.outer !== 'none'))
    resolver.reportError(
      path,
      `${mode} mode does not encapsulate packets; use ${describeMatchingModes((m) => m.forwardingPath.outer !== 'none', 'or')}`,
      'key',
    );
  if (kind !== 'ipip') return { tunnel: { kind, checksum } };
  if (checksum) resolver.reportError(path, 'ipip does not support a payload checksum; use gre or gue');
  return {};
}

function resolvePersistence(raw: NonNullable<RawService['persistence']>, family: 4 | 6): Persistence {
  const hostPrefix = family === 4 ? 32 : 128;
  return typeof raw === 'string'
    ? { timeoutMs: durationToMs(raw), mask: hostPrefix }
    : { timeoutMs: durationToMs(raw.time), mask: raw.mask };
}
