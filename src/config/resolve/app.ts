import { describeCustomApp } from '../../core/model/derived-services.ts';
import {
  type App,
  FTP_MODES,
  MODES,
  type Protocol,
  SERVED_PROTOCOLS,
  type ServedProtocol,
} from '../../core/model/keywords.ts';
import {
  findWellKnownApp,
  getDirectors,
  getNode,
  getRealServerName,
  getRealServerPorts,
  includesRealServerNode,
  listServedServices,
  parseRealServerKey,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { BlackBoxService, RealServer, Service, VirtualService } from '../../core/model/service.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import type { PortKind, ServerDefinition } from '../../nodes/apps/app.ts';
import { listFtpModes } from '../../nodes/apps/ftp.ts';
import {
  getAppServer,
  getNodeServer,
  getServiceApp,
  serverDefinitions,
  serversByProtocol,
  speaksHttp,
} from '../../nodes/apps/index.ts';
import { responderServer } from '../../nodes/apps/responder.ts';
import type { RawEntry, RawService } from '../schema/lab.ts';
import type { YamlPath } from '../source.ts';
import { type Resolver, requireAddress } from './resolver.ts';

/** A service's `app` is its application protocol. This maps the protocols in a node's `serve` list, except HTTP, to it. */
const APP_BY_PROTOCOL: Readonly<Partial<Record<ServedProtocol, App>>> = {
  tls: 'https',
  dns: 'dns',
  http3: 'http3',
  ftp: 'ftp',
};

/** Returns the `serve` protocol that provides an app. A sorry server can only provide the app through `serve`. */
export function toServedProtocol<P extends string>(app: App, protocol: P): ServedProtocol | P {
  return SERVED_PROTOCOLS.find((candidate) => APP_BY_PROTOCOL[candidate] === app) ?? protocol;
}

/** The app that each health check type expects on the real server's port. */
const HEALTH_CHECK_APPS = [
  { check: 'ssl', app: 'https', incompatibleApp: 'http', protocolName: 'TLS' },
  { check: 'dns', app: 'dns', incompatibleApp: 'http', protocolName: 'DNS' },
  { check: 'http', app: 'http', incompatibleApp: 'https', protocolName: 'plain HTTP' },
] as const;

/**
 * Determines the app of a service from, in order: the `app` key, what its real servers serve on the port, its
 * health check type, and its ports. Defaults to HTTP.
 */
export function resolveApp(raw: RawService, realServers: readonly RealServer[], { nodes, raw: lab }: Resolver): App {
  if (raw.app !== undefined) return raw.app;
  const { health, protocol = 'tcp' } = raw;
  const supportsProtocol = (app: App) => getServiceApp({ app, protocol }).transports.includes(protocol);
  const served = realServers
    .flatMap(({ node, port }) => getNode({ nodes }, node).serve.filter((s) => s.port === port))
    .flatMap((s) => APP_BY_PROTOCOL[s.protocol] ?? [])
    .find(supportsProtocol);
  if (served !== undefined) return served;
  const impliedByCheck = HEALTH_CHECK_APPS.find(
    ({ check }) => health?.[check] !== undefined && health.port === undefined,
  );
  if (impliedByCheck && supportsProtocol(impliedByCheck.app)) return impliedByCheck.app;
  const wellKnownApp = raw.port === 0 ? undefined : findWellKnownApp({ port: raw.port, protocol, realServers });
  if (wellKnownApp) return wellKnownApp;
  if (impliedByCheck) return 'http';
  // A DNS server binds both UDP and TCP, so a web server cannot share its port.
  const sharesDnsPort = Object.values(lab.services).some(
    (s) => s !== raw && s.port === raw.port && isNameServer(s) && sharesServer(s, raw),
  );
  return sharesDnsPort && supportsProtocol('dns') ? 'dns' : 'http';
}

function isNameServer({ app, health }: RawService): boolean {
  return app === undefined ? health?.dns !== undefined && health.port === undefined : app === 'dns';
}

/** Returns whether two services have a real server node in common. */
function sharesServer(a: RawService, b: RawService): boolean {
  return Object.keys(a.reals).some((key) => includesRealServerNode(b.reals, parseRealServerKey(key).node));
}

/**
 * Reports an app that is incompatible with the service's protocol or health check, or whose requests could not be
 * observed.
 */
export function validateApp(scope: Resolver, name: string, { app, protocol = 'tcp', health, reals }: RawService): void {
  if (app === undefined || !validateTransport(scope, { app, protocol })) return;
  for (const { name: node } of getServiceApp({ app, protocol }).oneWay ? getDirectors(scope) : [])
    if (includesRealServerNode(reals, node))
      scope.rejectKey(
        ['reals', node],
        `"${node}" is a director: locally delivered packets cannot be captured, and ${app} sends no response; use another real server`,
      );
  const conflict = HEALTH_CHECK_APPS.find((c) => c.incompatibleApp === app && health?.[c.check] && !health.port);
  if (conflict)
    scope.reject(
      'app',
      `the ${conflict.check} health check uses ${conflict.protocolName}, but the real servers of "${name}" serve ${app} on that port; use app: ${conflict.app}, or set a separate port for the check`,
      { message: `${conflict.check} is set here`, path: [...scope.path, 'health', conflict.check] },
    );
}

/** Returns whether an app runs over a service's protocol. Reports an error if it does not. */
function validateTransport(scope: Resolver, { app, protocol }: Pick<Service, 'app' | 'protocol'>): boolean {
  const { transports } = getServiceApp({ app, protocol });
  if (transports.includes(protocol)) return true;
  scope.reject('app', `${app} needs ${transports[0].toUpperCase()}; the service is ${protocol.toUpperCase()}`);
  return false;
}

type Endpoint = { readonly vip: string; readonly port?: number | undefined; readonly protocol?: Protocol | undefined };

/** Returns whether two services have the same VIP, port and protocol. */
export function isSameEndpoint(a: Endpoint, b: Endpoint): boolean {
  if (a.port !== b.port || (a.protocol ?? 'tcp') !== (b.protocol ?? 'tcp')) return false;
  // Only IPv6 addresses have more than one spelling.
  return a.vip === b.vip || (a.vip.includes(':') && parseAddress(a.vip)?.text === parseAddress(b.vip)?.text);
}

export const NO_CLIENT_MESSAGE = 'the lab has no client; add a node of kind client';

const BLACK_BOX_KEYS: readonly string[] = ['vip', 'port', 'protocol', 'app', 'request', 'response', 'ftp', 'servers'];

/** Resolves a service that has no forwarding mode. */
export function resolveBlackBoxService(scope: Resolver, name: string, raw: RawEntry<'services'>): BlackBoxService {
  const { port, protocol = 'tcp', servers, request } = raw;
  const vip = requireAddress(raw.vip);
  const balancingKey = Object.keys(raw).find((key) => !BLACK_BOX_KEYS.includes(key));
  const all = Object.entries({ ...scope.raw.services, ...scope.raw.blackBoxServices });
  const [twin] = all.find(([, other]) => other.mode && isSameEndpoint(raw, other)) ?? [];
  const missing = `"services.${name}" is missing`;
  if (raw.mode) scope.rejectKey(`${missing} "reals": expected real servers with their weights: { rs1: 100 }`);
  else if (balancingKey)
    scope.rejectKey(`${missing} "mode": expected one of ${MODES.join(', ')}, because it has "${balancingKey}"`);
  else if (port === 0) scope.reject('port', 'only a service with a mode can match every port');
  else if (twin && !request) scope.reject('port', `service "${twin}" already uses ${raw.vip} port ${port}`);
  if (scope.lacks('client') && !balancingKey) scope.rejectKey(NO_CLIENT_MESSAGE);
  for (const [server, item] of scope.at('servers').listItems(servers)) item.resolveNodeName(server);
  scope.at('vip').validateAssignable(vip);
  const app = raw.app ?? (request?.data === undefined ? findWellKnownApp({ port, protocol }) : 'raw');
  const service = { name, vip: vip.text, port, protocol, ...describeCustomApp(protocol, app) };
  if (validateTransport(scope, service) && getServiceApp(service).oneWay && !servers)
    scope.reject(
      'app',
      `${service.app} sends no response, so it needs \`servers\`, or a mode and real servers, to observe`,
    );
  return { ...service, ...(servers && { servers }), ...resolveExchange(scope, service, raw) };
}

/** Resolves the `ftp`, `request` and `response` of a service. With either of the last two, the built-in pages no longer apply. */
export function resolveExchange(
  scope: Resolver,
  service: Service,
  { request, response, ftp }: RawEntry<'services'>,
): Pick<Service, 'request' | 'response' | 'ftp' | 'hasCustomServers'> {
  const { name, app } = service;
  const isHttp = speaksHttp(service);
  const hasText = app === 'dns' ? request?.host !== undefined : !['connect', 'syslog', 'ftp'].includes(app);
  const rules = [
    ['request', 'host', request?.host, isHttp || app === 'dns', 'HTTP and the app dns'],
    ['request', 'path', request?.path, isHttp, 'HTTP'],
    ['request', 'method', request?.method, isHttp, 'HTTP'],
    ['request', 'headers', request?.headers, isHttp, 'HTTP'],
    ['request', 'proxy_protocol', request?.proxy_protocol, service.protocol === 'tcp', 'TCP'],
    ['request', 'client_certificate', request?.client_certificate, isHttp && app !== 'http3', 'HTTP over TCP'],
    ['request', 'data', request?.data, app === 'raw', 'the app raw'],
    ['response', 'status', response?.status, isHttp || app === 'dns', 'HTTP and the app dns'],
    ['response', 'contains', response?.contains, hasText, 'responses with text'],
  ] as const;
  const actual = `"${name}" runs ${app} over ${service.protocol}`;
  for (const [section, key, value, applies, uses] of rules)
    if (value !== undefined && !applies)
      scope.rejectKey([section, key], `"${key}" applies only to ${uses}, but ${actual}`);
  if (ftp && app !== 'ftp') scope.rejectKey('ftp', `"ftp" applies only to the app ftp, but ${actual}`);
  else if (ftp && listFtpModes({ ...service, ftp: { modes: ftp.modes ?? FTP_MODES } }).length === 0)
    scope.reject(['ftp', 'modes'], 'PASV does not work over IPv6; use epsv');
  const isCustom = request || response || app === 'raw' || app === 'connect';
  const { proxy_protocol: sendsProxyHeader, client_certificate: hasCertificate, ...rest } = request ?? {};
  const resolved = request && { ...rest, sendsProxyHeader, hasCertificate };
  const { passive_ports: passivePorts, ...clientSettings } = ftp ?? {};
  const settings = { ftp: ftp && { ...clientSettings, passivePorts } };
  // Parsing drops the keys that the schema allows to be undefined.
  return JSON.parse(
    JSON.stringify({ ...settings, ...(isCustom && { request: resolved, response, hasCustomServers: true }) }),
  );
}

/** A listening port on a node, and where the lab file declares it. */
interface PortClaim {
  readonly port: number;
  readonly protocol: PortKind;
  readonly transports: readonly Protocol[];
  readonly path: YamlPath;
}

/** Reports ports of a node on which two servers would listen, duplicates, and more ports than a server supports. */
export function validateNodePorts(resolver: Resolver, node: LabNode, services: readonly VirtualService[]): void {
  const { name, serve } = node;
  const claims: PortClaim[] = [];
  // The responder detects the protocol of each connection.
  const getKind = (server: ServerDefinition, kind: PortKind) =>
    getNodeServer(node, server) === responderServer ? 'tcp' : kind;
  for (const service of listServedServices({ services }, name)) {
    const app = getServiceApp(service);
    const { program } = app;
    for (const server of service.realServers.filter((r) => r.node === name && program !== undefined)) {
      const path = ['services', service.name, 'reals', getRealServerName(server)];
      for (const port of getRealServerPorts(service, server))
        claims.push({ port, protocol: getKind(getAppServer(app), app.portKind), transports: [service.protocol], path });
    }
  }
  for (const [i, { port, protocol }] of serve.entries()) {
    const path = ['nodes', name, 'serve', i];
    if (serve.findIndex((other) => other.port === port && other.protocol === protocol) < i)
      resolver.reject(path, `${port}/${protocol} is listed twice`);
    const server = serversByProtocol[protocol];
    claims.push({ port, protocol: getKind(server, protocol), transports: server.transports, path });
  }
  const rejectClaim = ({ path }: PortClaim, other: PortClaim, key: 'port' | 'protocol', message: string) =>
    resolver.reject(path, message, { message: `${other[key]} is declared here`, path: other.path });
  for (const [i, claim] of claims.entries()) {
    const { port, protocol, transports } = claim;
    const other = claims
      .slice(0, i)
      .find((c) => c.port === port && c.protocol !== protocol && c.transports.some((t) => transports.includes(t)));
    if (other)
      rejectClaim(claim, other, 'protocol', `${protocol} and ${other.protocol} both need port ${port} of "${name}"`);
  }
  for (const limit of serverDefinitions.flatMap((server) => server.portLimits))
    if ('singlePortKind' in limit) {
      const [first, ...rest] = claims.filter((c) => c.protocol === limit.singlePortKind);
      const second = rest.find((c) => c.port !== first?.port);
      if (first && second)
        rejectClaim(second, first, 'port', `"${name}" can run only ${limit.label}; it already uses port ${first.port}`);
    } else {
      const limited = claims.filter((c) => limit.portKinds.includes(c.protocol));
      const { size } = new Set(limited.map((c) => `${c.protocol} ${c.port}`));
      const message = `"${name}" serves ${size} ${limit.label} ports; the maximum is ${limit.max}`;
      if (size > limit.max) resolver.rejectKey(['nodes', name, 'serve'], message);
    }
}
