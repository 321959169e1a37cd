import type { ServedProtocol } from '../../core/model/keywords.ts';
import {
  findRoute,
  findSubnetLink,
  getAddressFamily,
  getDirectors,
  getNodeAddresses,
  getRealServerName,
  getServicesWithSameMark,
  hasAddress,
  includesRealServerNode,
  parseRealServerKey,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type {
  DpvsServiceOptions,
  HealthCheck,
  HealthCheckPage,
  HealthMonitoring,
  HealthProbe,
  MultiPortEntry,
  RealServer,
  VirtualService,
} from '../../core/model/service.ts';
import { describeMatchingModes, modes } from '../../core/modes/index.ts';
import type { ModeDefinition } from '../../core/modes/mode.ts';
import {
  type Address,
  formatEndpoint,
  formatSubnet,
  getHostPrefix,
  isInNetwork,
  isLinkLocal,
  parseAddress,
} from '../../core/net/cidr.ts';
import { formatLabDuration } from '../../core/net/duration.ts';
import { memoize } from '../../core/util/memoize.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { getDriversOrDefault } from '../../programs/drivers/index.ts';
import type { RawEntry, RawHealth, RawService } from '../schema/lab.ts';
import { LOOPBACK_ADDRESSES } from '../schema/primitives.ts';
import { isSameEndpoint, resolveApp, resolveExchange, toServedProtocol, validateApp } from './app.ts';
import { pointToEntry, type Resolver, requireAddress } from './resolver.ts';

type RawPage = Exclude<NonNullable<RawHealth['http']>, readonly unknown[]>;
type RawRealServer = ReturnType<typeof listRawRealServers>[number];

/** Resolves one entry of the `services` section. */
export function resolveService(scope: Resolver, name: string, raw: RawService): VirtualService {
  const vip = requireAddress(raw.vip);
  const { protocol = 'tcp', scheduler = 'rr', mode } = raw;
  const [twin] = listServiceEntries(scope.raw.services).find(([n, s]) => n < name && isSameEndpoint(raw, s)) ?? [];
  if (twin)
    scope.reject('port', `service "${twin}" already uses ${raw.vip} port ${raw.port}`, pointToEntry('services', twin));
  validateVip(scope.at('vip'), raw, vip);
  const entry = resolveMultiPortEntry(scope, raw);
  const port = entry?.kind === 'ports' ? (entry.requestPorts[0] ?? raw.port) : raw.port;
  const realServers = listRawRealServers(raw).flatMap(
    (server) => resolveRealServer(scope.at('reals', server.key), server, raw, { name, port }) ?? [],
  );
  for (const [i, server] of realServers.entries()) {
    const message = `${formatEndpoint(server.address, server.port)} is already a real server of this service`;
    if (realServers.findIndex((o) => o.address === server.address && o.port === server.port) < i)
      scope.rejectKey(['reals', getRealServerName(server)], message);
  }
  if (Object.keys(raw.reals).length === 0) scope.rejectKey('reals', `service "${name}" has no real servers`);
  validateOptions(scope, name, raw);
  validateApp(scope, name, raw);
  if (raw.ops && protocol !== 'udp')
    scope.reject(
      'ops',
      `one-packet scheduling applies only to UDP, but service "${name}" is ${protocol.toUpperCase()}; set protocol: udp`,
    );
  const app = resolveApp(raw, realServers, scope);
  const sorry = resolveSorryServer(scope.at('sorry'), raw, toServedProtocol(app, protocol));
  const bits = getHostPrefix(vip.family);
  const persistence = typeof raw.persistence === 'number' ? { time: raw.persistence, mask: bits } : raw.persistence;
  if (persistence && persistence.mask > bits)
    scope.reject(['persistence', 'mask'], `an IPv${vip.family} address has ${bits} bits`);
  if (raw.servers) scope.rejectKey('servers', '"servers" applies only to a service without a mode; use reals');
  const endpoint = { name, vip: vip.text, port, protocol };
  return {
    ...resolveExchange(scope, { ...endpoint, app }, raw),
    ...endpoint,
    mode,
    scheduler,
    hashesPort: raw.hash === 'port',
    ...(raw.fallback && { fallsBack: true }),
    realServers,
    ...(raw.lips && { lips: raw.lips.map((lip) => requireAddress(lip).text) }),
    app,
    ...(entry && { entry }),
    ...(raw.ops && { ops: true }),
    ...resolveTunnel(scope.at('tunnel'), raw),
    ...resolveMasquerade(scope.at('masquerade'), raw),
    ...resolveHealthMonitoring(raw),
    ...(raw.suspend && { suspends: raw.suspend === 'table' ? raw.suspend : 'checks' }),
    ...(persistence && { persistence: { timeoutMs: persistence.time, mask: persistence.mask } }),
    ...(sorry && { sorry }),
    ...resolveDpvsOptions(scope, raw),
  };
}

/** Linux sends from the first IPv4 address of a subnet, and never from the others (IFA_F_SECONDARY in rtnetlink(7)). */
function isSecondaryAddress(node: LabNode, vip: Address): boolean {
  const addresses = findSubnetLink(node, vip.text)?.addresses ?? [];
  const primary = addresses.find(({ address, prefix }) => isInNetwork(vip.text, `${address}/${prefix}`));
  return vip.family === 4 && primary !== undefined && primary.address !== vip.text;
}

/**
 * Reports a VIP that clients cannot reach, or that is already assigned to a node. A single director may use its own
 * address as the VIP, unless the real servers also have the VIP: they would ignore ARP requests that come from it.
 */
function validateVip(scope: Resolver, raw: RawService, vip: Address): void {
  const [director, second] = getDirectors(scope);
  const sharedVipMode = listRawRealServers(raw)
    .flatMap(({ node, mode = raw.mode }) => (node === director?.name ? [] : mode))
    .find((mode) => modes[mode].forwardingPath.target === 'vip');
  if (!director || second || !hasAddress(director, vip.text)) scope.claimAddress(vip);
  else if (sharedVipMode && !isSecondaryAddress(director, vip))
    scope.reject(
      `${vip.text} is the address of "${director.name}": in ${sharedVipMode} mode the real servers also have the VIP and cannot reply to a director that sends from it; use a dedicated VIP`,
    );
  scope.validateAssignable(vip);
  if (isLinkLocal(vip))
    scope.reject(
      `${vip.text} is link-local, so clients cannot reach it without specifying an interface; use another VIP`,
    );
  if (!scope.isIncomplete('nodes') && !scope.findSubnet(vip) && !scope.nodes.some((n) => findRoute(n, vip.text)))
    scope.reject(`${vip.text} is outside every segment, and no node has a route to it; no client can reach it`);
}

/** @param service Its port is the first tested one if it matches every port. */
function resolveRealServer(
  scope: Resolver,
  { key, node, keyPort, port: explicitPort, weight, address, limit, ...server }: RawRealServer,
  raw: RawService,
  service: Pick<VirtualService, 'name' | 'port'>,
): RealServer | undefined {
  const host = scope.resolveRealServerName(node, 'key');
  if (!host) return undefined;
  if (keyPort && explicitPort)
    scope.rejectKey('port', `the name "${key}" already includes a port; specify it only once`);
  const port = keyPort ?? explicitPort;
  const family = getAddressFamily(raw.vip);
  const addresses = getNodeAddresses(host);
  const sameFamily = addresses.filter((a) => getAddressFamily(a) === family);
  if (address && !hasAddress(host, requireAddress(address).text))
    scope.reject('address', `"${node}" has no address ${address}; it has ${addresses.join(', ')}`);
  const [mixedFamilyError] = getDriversOrDefault(scope.nodes).flatMap((d) => d.mixedFamilyError ?? []);
  if (mixedFamilyError && address && getAddressFamily(address) !== family)
    scope.reject('address', `${address} and VIP ${raw.vip} are in different address families: ${mixedFamilyError}`);
  const adjacent = sameFamily.find((a) => getDirectors(scope).some((n) => findSubnetLink(n, a)));
  const chosen = address ?? adjacent ?? sameFamily[0] ?? addresses[0];
  if (chosen === undefined) return undefined;
  if (mixedFamilyError && !address && !sameFamily[0])
    return scope.rejectKey(
      `real server "${node}" has only IPv${getAddressFamily(chosen)} addresses and VIP ${raw.vip} is IPv${family}: ${mixedFamilyError}`,
    );
  const { mode = raw.mode } = server;
  if (mode !== raw.mode && [mode, raw.mode].some((m) => modes[m].needsLips))
    scope.reject(
      'mode',
      `Full-NAT cannot be mixed with other modes: "${service.name}" uses ${raw.mode}, so its real servers cannot use ${mode}; only ${describeMatchingModes((m) => !m.needsLips, 'and')} can be mixed`,
    );
  const isMapped = port && raw.port !== 0 && port !== raw.port;
  if (isMapped && !modes[mode].mapsPorts)
    scope.reject(
      keyPort ? [] : 'port',
      `${mode} does not change the port (${raw.port}): only ${describeMatchingModes((m) => m.mapsPorts, 'and')} map ports`,
    );
  if (typeof limit === 'object' && limit.lower > limit.upper)
    scope.reject(['limit', 'lower'], `the lower limit cannot exceed the upper limit (${limit.upper})`);
  if (isMapped && raw.mark && raw.persistence)
    scope.reject(
      'port',
      `with both a mark and persistence, IPVS does not rewrite the destination port (${raw.port}); remove one of them`,
    );
  return {
    node,
    ...(keyPort && { name: key }),
    address: chosen,
    port: port ?? service.port,
    weight,
    ...(limit && { limit: typeof limit === 'number' ? { upper: limit } : limit }),
    ...(mode !== raw.mode && { mode }),
    ...((raw.mark || raw.port === 0) && { tablePort: raw.port === 0 || raw.persistence ? 0 : (port ?? 0) }),
  };
}

/** Resolves the sorry server, using its address in the VIP's family. It must serve the app with `protocol`. */
function resolveSorryServer(scope: Resolver, raw: RawService, protocol: ServedProtocol): VirtualService['sorry'] {
  const { sorry, mode } = raw;
  if (sorry === undefined) return undefined;
  const isInFamily = (address: string) => getAddressFamily(address) === getAddressFamily(raw.vip);
  const listPorts = ({ serve }: LabNode) => serve.filter((p) => p.protocol === protocol).map((p) => p.port);
  const { target } = modes[mode].forwardingPath;
  const hint = `add serve: [${raw.port}/${protocol}] to it`;
  if (LOOPBACK_ADDRESSES.includes(sorry)) {
    if (!isInFamily(sorry)) scope.reject(`${sorry} does not match the VIP's address family`);
    // net/netfilter/ipvs/ip_vs_xmit.c, ip_vs_nat_xmit: "stopping DNAT to loopback address"
    if (target === 'real')
      scope.reject(
        `in ${mode} mode a director cannot forward to ${sorry}; use ${describeMatchingModes((m) => m.forwardingPath.target === 'vip', 'or')}, or another node`,
      );
    const notListening = getDirectors(scope).find((director) => !listPorts(director).includes(raw.port));
    if (notListening) scope.reject(`"${notListening.name}" does not serve port ${raw.port}; ${hint}`);
    return { node: 'localhost', address: sorry, port: raw.port };
  }
  const node = scope.resolveNodeName(sorry);
  if (!node) return undefined;
  const address = getNodeAddresses(node).find(isInFamily);
  const served = listPorts(node);
  const realServer = listRawRealServers(raw).find(({ key }) => key === sorry);
  const port = realServer ? (realServer.port ?? raw.port) : (served.find((p) => p === raw.port) ?? served[0]);
  if (address === undefined) scope.reject(`"${sorry}" has no address in the VIP's address family`);
  if (port === undefined) return scope.reject(`"${sorry}" serves no ${protocol} port; ${hint}`);
  // Like the real servers, it receives client packets unmodified.
  if (target === 'vip' && (node.kind === 'host' || node.kind === 'client'))
    scope.reject(`in ${mode} mode the sorry server must have the VIP; set kind: realserver on "${sorry}"`);
  if (target === 'vip' && raw.port !== 0 && port !== raw.port)
    scope.reject(`${mode} mode does not rewrite ports; "${sorry}" must serve ${raw.port}/${protocol}, not ${port}`);
  return address === undefined ? undefined : { node: sorry, address, port };
}

/** Resolves `masquerade`, which requires a mode in which replies pass through the director. */
function resolveMasquerade(scope: Resolver, { mode, masquerade }: RawService): Pick<VirtualService, 'masquerades'> {
  const { replySender, source } = modes[mode].forwardingPath;
  if (replySender === 'director' && source === 'client')
    return masquerade === undefined ? {} : { masquerades: masquerade };
  if (masquerade)
    scope.reject(
      source === 'lip'
        ? `in ${mode} mode the real servers already see a LIP instead of the client address`
        : `in ${mode} mode replies bypass the director, so it cannot reverse the translation; use ${describeMatchingModes((m) => m.forwardingPath.replySender === 'director', 'or')}`,
    );
  return {};
}

/** Resolves the tunnel options. Plain IP-in-IP is the default and is omitted. */
function resolveTunnel(scope: Resolver, raw: RawService): Pick<VirtualService, 'tunnel'> {
  if (raw.tunnel === undefined) return {};
  const { kind, checksum = false } = typeof raw.tunnel === 'string' ? { kind: raw.tunnel } : raw.tunnel;
  const encapsulates = ({ forwardingPath }: ModeDefinition) => forwardingPath.outer !== 'none';
  if (![raw, ...listRawRealServers(raw)].some(({ mode }) => mode && encapsulates(modes[mode])))
    scope.rejectKey(`${raw.mode} mode does not encapsulate packets; use ${describeMatchingModes(encapsulates, 'or')}`);
  if (kind !== 'ipip') return { tunnel: { kind, checksum } };
  if (checksum) scope.reject('ipip does not support a payload checksum; use gre or gue');
  return {};
}

function resolveDpvsOptions(scope: Resolver, raw: RawService): DpvsServiceOptions {
  const resolveList = (key: 'allow' | 'deny') =>
    (raw[key] ?? []).map((text, i) => {
      if (getAddressFamily(text) !== getAddressFamily(raw.vip))
        scope.reject([key, i], `${text} and VIP ${raw.vip} are in different address families`);
      return parseAddress(text)?.text ?? formatSubnet(scope.at(key, i).resolveNetwork(text));
    });
  return {
    ...(raw.synproxy && { synproxy: true }),
    ...(raw.proxy_protocol && { proxyProtocol: raw.proxy_protocol }),
    ...(raw.allow && { allow: resolveList('allow') }),
    ...(raw.deny && { deny: resolveList('deny') }),
    ...(raw.established_timeout && { establishedTimeoutMs: raw.established_timeout }),
    ...(raw.expire_quiescent && { expiresQuiescent: true }),
    ...(raw.passive_health && { passiveHealth: true }),
  };
}

/** Why a kind of health check has no `port`. */
const PORTLESS_CHECKS = [
  ['ping', 'a ping check has no port; remove it'],
  ['misc', "put the port in the command; {port} expands to the real server's port"],
  ['custom', 'the custom keepalived.conf determines which ports are checked; remove the port'],
] as const;

/** Reports combinations that have no effect, or that no director supports, with the reason. */
function validateOptions(scope: Resolver, name: string, raw: RawService): void {
  const { health, scheduler = 'rr', protocol = 'tcp' } = raw;
  const hasHashFlags = ['sh', 'mh'].includes(scheduler);
  if (raw.hash && !hasHashFlags)
    scope.reject('hash', `only the schedulers sh and mh can hash ports; service "${name}" has ${scheduler}`);
  if (raw.fallback && !hasHashFlags)
    scope.rejectKey(
      'fallback',
      `fallback applies only to the sh and mh schedulers; ${scheduler} already skips unavailable real servers`,
    );
  if (health && (health.tcp ?? health.http ?? health.ssl) && !health.port && protocol !== 'tcp')
    scope.rejectKey(
      'health',
      `this check needs a TCP port, but the service is ${protocol.toUpperCase()}; add port: to the health check`,
    );
  const inline = health?.timeout && findInlineTimeout(health);
  if (inline)
    scope.rejectKey(
      ['health', 'timeout'],
      `${inline.key}: ${formatLabDuration(inline.timeoutMs)} already sets the timeout; specify it only once`,
    );
  for (const [kind, reason] of PORTLESS_CHECKS)
    if (health?.port && health[kind]) scope.rejectKey(['health', 'port'], reason);
  const hasDynamicWeights = typeof health?.misc === 'object' && health.misc.dynamic;
  const totalWeight = listRawRealServers(raw).reduce((sum, { weight }) => sum + weight, 0);
  validateHealthOptions(scope, raw, 'real server', hasDynamicWeights ? Number.POSITIVE_INFINITY : totalWeight);
  if (raw.suspend === true && !health)
    scope.rejectKey('suspend', 'without a health check there is nothing to suspend; add health:');
  // See validate_check_config in keepalived's check/check_data.c.
  if (raw.suspend === true && raw.mark)
    scope.rejectKey(
      'suspend',
      'keepalived never suspends the checks of a firewall-mark service, because it has no address; remove suspend',
    );
  if (raw.sorry && !health)
    scope.rejectKey(
      'sorry',
      'without a health check no real server is ever removed, so the sorry server is never used; add health:',
    );
  if (raw.suspend === 'table' && getDirectors(scope).some((d) => !d.manual && !d.keepalived))
    scope.rejectKey(
      'suspend',
      'lvslab loads the IPVS table on every director it configures, including backups; set keepalived: or manual: true on each director',
    );
}

/** A service or an SNAT rule. */
type RawMonitored = RawService | RawEntry<'snat'>;

/** Reports health options that have no effect on their own, and a quorum that the targets (`noun`) cannot reach. */
export function validateHealthOptions(scope: Resolver, raw: RawMonitored, noun: string, totalWeight: number): void {
  const { quorum, health, alpha, omega } = raw;
  if (quorum && quorum.weight > totalWeight)
    scope.reject(
      ['quorum', 'weight'],
      `the ${noun} weights add up to ${totalWeight}, so this quorum can never be reached`,
    );
  if (quorum && !health)
    scope.rejectKey(
      'quorum',
      `without a health check no ${noun} is ever removed, so the quorum never changes; add health:`,
    );
  if (alpha && !health)
    scope.rejectKey(
      'alpha',
      `alpha keeps each ${noun} down until its first health check, but none is configured; add health:`,
    );
  if (omega && !quorum?.down)
    scope.rejectKey(
      'omega',
      'omega runs the quorum-down command when keepalived stops, but none is configured; add quorum: { weight: 1, down: COMMAND }',
    );
}

/** Resolves the health check and quorum settings of a service or SNAT rule. */
export function resolveHealthMonitoring({ health, quorum, alpha, omega }: RawMonitored): HealthMonitoring {
  const { up, down } = quorum ?? {};
  return {
    ...(health && { health: resolveHealthCheck(health) }),
    ...(quorum && { quorum: { weight: quorum.weight, ...(up && { up }), ...(down && { down }) } }),
    ...(alpha && { alpha }),
    ...(omega && { omega }),
  };
}

/** Returns the timeout of a kind of check whose value is its timeout. */
function findInlineTimeout(health: RawHealth): { readonly key: string; readonly timeoutMs: number } | undefined {
  const key = (['tcp', 'udp', 'ping', 'custom'] as const).find((kind) => health[kind]);
  const value = key && health[key];
  return key && value ? { key, timeoutMs: typeof value === 'object' ? value.timeout : value } : undefined;
}

export function resolveHealthCheck(raw: RawHealth): HealthCheck {
  return {
    probe: resolveProbe(raw),
    timeoutMs: findInlineTimeout(raw)?.timeoutMs ?? raw.timeout ?? 3000,
    intervalMs: raw.interval,
    ...(raw.port && { port: raw.port }),
    retry: raw.retry ?? 1,
    retryDelayMs: raw.retry_delay ?? 1000,
    ...(raw.warmup !== undefined && { warmupMs: raw.warmup }),
    inhibit: raw.inhibit ?? false,
  };
}

function resolveProbe({ http, ssl, misc, dns, udp, ping, custom }: RawHealth): HealthProbe {
  const pages = http ?? ssl;
  if (pages) return { kind: http ? 'http' : 'ssl', pages: [pages].flat().map(resolvePage) };
  if (misc) return { kind: 'misc', ...(typeof misc === 'string' ? { script: misc, dynamic: false } : misc) };
  if (dns) return { kind: 'dns', name: dns.name, type: dns.type ?? 'A' };
  if (ping) return { kind: 'ping' };
  if (custom) return { kind: 'custom', pages: typeof custom === 'object' ? custom.pages : 1 };
  return { kind: udp ? 'udp' : 'tcp' };
}

function resolvePage(raw: RawPage): HealthCheckPage {
  const page: HealthCheckPage = typeof raw === 'string' ? { path: raw } : raw;
  return page.digest === undefined ? { ...page, status: page.status ?? 200 } : page;
}

/** Number of ports to test on a wildcard-port service whose real servers list none. */
const SAMPLE_PORT_COUNT = 2;

const CANDIDATE_PORTS = [80, 8080, 8000, 8008, 8081, 8888, 9000, 9090];

/** Lists the real servers of a service, each in the long form. `port` is the one in its value, not that in its key. */
function listRawRealServers({ reals }: RawService) {
  return Object.entries(reals).map(([key, value]) => {
    const { node, port: keyPort } = parseRealServerKey(key);
    const options: Exclude<typeof value, number> = typeof value === 'number' ? { weight: value } : value;
    return { key, node, keyPort, ...options };
  });
}

/** Resolves the table entry of a wildcard-port or firewall-mark service. Returns undefined for a normal service. */
function resolveMultiPortEntry(scope: Resolver, raw: RawService): MultiPortEntry | undefined {
  if (raw.port !== 0) return raw.mark === undefined ? undefined : { kind: 'mark', mark: raw.mark };
  if (raw.mark)
    scope.reject(
      'mark',
      'a firewall mark cannot be combined with port 0; define one service with this mark for each port',
    );
  if (!raw.persistence)
    scope.reject(
      'port',
      'port 0 matches every port of the VIP, which IPVS allows only with persistence; add persistence: 60s, or specify a port',
    );
  for (const { key, keyPort, port } of listRawRealServers(raw))
    if (keyPort ?? port)
      scope.reject(['reals', key], "with port 0, packets keep their destination port; remove the real server's port");
  return { kind: 'ports', requestPorts: chooseRequestPorts(scope, raw) };
}

/**
 * Chooses the ports to test on a wildcard-port service: those that all real servers list, or else common ports, on
 * which the app is then started. Skips ports used by other services on the VIP.
 */
function chooseRequestPorts(scope: Resolver, raw: RawService): readonly number[] {
  const app = getServiceApp({ app: raw.app ?? 'http', protocol: raw.protocol ?? 'tcp' });
  const realServers = scope.nodes.filter((n) => includesRealServerNode(raw.reals, n.name));
  const others = Object.values(scope.raw.services).filter((other) => other !== raw);
  const isFreeOnVip = (port: number) => !others.some((other) => isSameEndpoint({ ...raw, port }, other));
  const servedPortLists = realServers
    .map((n) => n.serve.filter((s) => s.protocol === app.portKind).map((s) => s.port))
    .filter((ports) => ports.length > 0);
  if (servedPortLists[0]) {
    const isCommon = (port: number) => servedPortLists.every((list) => list.includes(port));
    const common = servedPortLists[0].filter(isCommon).filter(isFreeOnVip);
    if (common.length > 0) return common;
    scope.rejectKey(
      'reals',
      `clients have no port to connect to: no ${app.portKind} port is both served by all real servers and unused by other services on ${raw.vip}`,
    );
    return CANDIDATE_PORTS.slice(0, 1);
  }
  if (app.program === undefined || app.portLimits.some((limit) => 'singlePortKind' in limit))
    scope.reject(
      raw.app ? 'app' : 'port',
      `port 0 is tested on several ports, but ${raw.app} cannot listen on more than one; use http, or specify a port`,
    );
  const users = [...others, ...others.flatMap(listRawRealServers), ...realServers.flatMap((n) => n.serve)];
  const unused = CANDIDATE_PORTS.filter((p) => !users.some(({ port }) => port === p));
  // Ports of services on other VIPs can be shared if the app is the same.
  return [...unused, ...CANDIDATE_PORTS.filter(isFreeOnVip)].slice(0, SAMPLE_PORT_COUNT);
}

/** Returns the settings that end up in the table entry, by their keys. Services with the same mark must agree on them. */
function getSharedSettings(service: VirtualService) {
  const { mode, scheduler, hashesPort, persistence, ops, realServers, health, quorum, sorry } = service;
  const reals = realServers.map(({ port: _, ...rest }) => rest);
  // The table entry does not include the sorry server's port either.
  return { mode, scheduler, hash: hashesPort, persistence, ops, reals, health, quorum, sorry: sorry?.address };
}

/**
 * Makes all services with the same mark check the same port. If the table lists real servers without a port, the shared
 * health check uses the port of the first service.
 */
export function applySharedHealthPort(services: readonly VirtualService[], service: VirtualService): VirtualService {
  const [first] = getServicesWithSameMark(services, service);
  const realServer = first?.realServers[0];
  const { health } = service;
  if (first === service || realServer?.tablePort !== 0 || !health || health.port !== undefined) return service;
  return { ...service, health: { ...health, port: realServer.port } };
}

/** Reports services that share a mark but have conflicting settings. */
export function validateFirewallMarks(resolver: Resolver, services: readonly VirtualService[]): void {
  for (const service of services) {
    const [first] = getServicesWithSameMark(services, service);
    if (!first || first === service || service.entry?.kind !== 'mark') continue;
    const [settings, firstSettings] = [getSharedSettings(service), getSharedSettings(first)];
    for (const key of Object.keys(settings) as (keyof typeof settings)[]) {
      if (JSON.stringify(settings[key]) === JSON.stringify(firstSettings[key])) continue;
      const message = `services with mark ${service.entry.mark} share one table entry, but "${first.name}" has ${key === 'reals' ? 'different real servers' : `a different ${key} setting`}; use the same for both`;
      const [path, related] = [['services', service.name], pointToEntry('services', first.name)];
      if (resolver.raw.services[service.name]?.[key] === undefined) resolver.rejectKey(path, message, related);
      else resolver.reject([...path, key], message, related);
    }
  }
}

const listServiceEntries = memoize((services: Readonly<Record<string, RawService>>) => Object.entries(services));
