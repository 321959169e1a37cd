import { describeCustomApp } from '../../core/model/derived-services.ts';
import { type App, MODES, type Protocol, SERVED_PROTOCOLS, type ServedProtocol } from '../../core/model/keywords.ts';
import { includesRealServerNode, parseRealServerKey, requireDefined } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { BlackBoxService, RealServer, Service } from '../../core/model/service.ts';
import { parseAddress } from '../../core/net/cidr.ts';
import { getServiceApp, speaksHttp } from '../../nodes/apps/index.ts';
import type { RawLab } from '../schema/lab.ts';
import { validateAssignableAddress } from './address.ts';
import type { Resolver } from './resolver.ts';

type RawService = NonNullable<RawLab['services']>[string];

/** A service's `app` is its application protocol. This maps the protocols in a node's `serve` list, except HTTP, to it. */
const APP_BY_PROTOCOL: Readonly<Partial<Record<ServedProtocol, App>>> = { tls: 'https', dns: 'dns' };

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
 * Determines the app of a service from, in order: the `app` key, what its real servers serve on the port, and its
 * health check type. Defaults to HTTP.
 */
export function resolveApp(
  raw: RawService,
  realServers: readonly RealServer[],
  nodes: readonly LabNode[],
  allServices: readonly RawService[],
): App {
  if (raw.app !== undefined) return raw.app;
  const served = realServers
    .flatMap((realServer) =>
      (nodes.find((n) => n.name === realServer.node)?.serve ?? []).filter((s) => s.port === realServer.port),
    )
    .flatMap(({ protocol }) => APP_BY_PROTOCOL[protocol] ?? []);
  const supportsProtocol = (app: App) =>
    getServiceApp({ app, protocol: raw.protocol ?? 'tcp' }).transports.includes(raw.protocol ?? 'tcp');
  const [first] = served.filter(supportsProtocol);
  if (first !== undefined) return first;
  const { health } = raw;
  const impliedByCheck = HEALTH_CHECK_APPS.find(
    ({ check }) => health?.[check] !== undefined && health.port === undefined,
  );
  if (impliedByCheck) return supportsProtocol(impliedByCheck.app) ? impliedByCheck.app : 'http';
  // A DNS server binds both UDP and TCP, so a web server cannot share its port.
  const sharesDnsPort = allServices.some(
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
export function validateApp(
  resolver: Resolver,
  name: string,
  raw: RawService,
  protocol: Protocol,
  nodes: readonly LabNode[],
): void {
  if (raw.app === undefined) return;
  const path = ['services', name, 'app'];
  const { transports, oneWay } = getServiceApp({ app: raw.app, protocol });
  if (!transports.includes(protocol)) {
    resolver.reportError(
      path,
      `${raw.app} needs ${transports[0].toUpperCase()}; the service is ${protocol.toUpperCase()}`,
    );
    return;
  }
  for (const { name: node } of nodes.filter(
    (n) => oneWay && n.kind === 'director' && includesRealServerNode(raw.reals, n.name),
  ))
    resolver.reportError(
      ['services', name, 'reals', node],
      `"${node}" is a director: locally delivered packets cannot be captured, and ${raw.app} sends no response; use another real server`,
      'key',
    );
  const { app, health } = raw;
  const conflict = HEALTH_CHECK_APPS.find(
    (c) => c.incompatibleApp === app && health?.[c.check] !== undefined && health.port === undefined,
  );
  if (conflict)
    resolver.reportError(
      path,
      `the ${conflict.check} health check uses ${conflict.protocolName}, but the real servers of "${name}" serve ${app} on that port; use app: ${conflict.app}, or set a separate port for the check`,
      'value',
      { message: `${conflict.check} is set here`, path: ['services', name, 'health', conflict.check] },
    );
}

type RawEntry = RawLab['blackBoxServices'][string];

const BLACK_BOX_KEYS: readonly string[] = ['vip', 'port', 'protocol', 'app', 'request', 'response', 'servers'];

/** Resolves a service that has no forwarding mode. Returns undefined if it has errors. */
export function resolveBlackBoxService(
  resolver: Resolver,
  name: string,
  nodes: readonly LabNode[],
): BlackBoxService | undefined {
  const raw = requireDefined(resolver.raw.blackBoxServices[name], name);
  const path = ['services', name];
  const { port, protocol = 'tcp', servers, request, response } = raw;
  const vip = parseAddress(raw.vip);
  const [balancingKey] = Object.keys(raw).filter((key) => !BLACK_BOX_KEYS.includes(key));
  const twin = Object.entries({ ...resolver.raw.services, ...resolver.raw.blackBoxServices }).find(
    ([, s]) =>
      parseAddress(s.vip)?.text === vip?.text && s.port === port && (s.protocol ?? 'tcp') === protocol && !!s.mode,
  );
  if (raw.mode)
    resolver.reportError(
      path,
      `"services.${name}" is missing "reals": expected real servers with their weights: { rs1: 100 }`,
      'key',
    );
  else if (balancingKey)
    resolver.reportError(
      path,
      `"services.${name}" is missing "mode": expected one of ${MODES.join(', ')}, because it has "${balancingKey}"`,
      'key',
    );
  else if (port === 0) resolver.reportError([...path, 'port'], 'only a service with a mode can match every port');
  else if (twin) resolver.reportError([...path, 'port'], `service "${twin[0]}" already uses ${raw.vip} port ${port}`);
  if (!nodes.some((n) => n.kind === 'client') && !resolver.isIncomplete('nodes') && !balancingKey)
    resolver.reportError(path, 'the lab has no client; add a node of kind client', 'key');
  for (const [i, server] of (servers ?? []).entries())
    resolver.resolveNodeName(nodes, server, undefined, [...path, 'servers', i]);
  if (!vip) return undefined;
  validateAssignableAddress(resolver, vip, [...path, 'vip']);
  const app = raw.app ?? (request?.data === undefined ? undefined : 'raw');
  const service = { name, vip: vip.text, port, protocol, ...describeCustomApp(protocol, app) };
  const { transports, oneWay } = getServiceApp(service);
  if (!transports.includes(protocol))
    resolver.reportError(
      [...path, 'app'],
      `${service.app} needs ${transports[0].toUpperCase()}; the service is ${protocol.toUpperCase()}`,
    );
  else if (oneWay)
    resolver.reportError(
      [...path, 'app'],
      `${service.app} sends no response, so it needs a mode and real servers to observe`,
    );
  return { ...service, ...(servers && { servers }), ...resolveExchange(resolver, service, { request, response }) };
}

/** Resolves the `request` and `response` of a service. With either, the built-in pages no longer apply. */
export function resolveExchange(
  resolver: Resolver,
  service: Service,
  { request, response }: Pick<RawEntry, 'request' | 'response'>,
): Pick<Service, 'request' | 'response' | 'hasCustomServers'> {
  const { name, app } = service;
  const isHttp = speaksHttp(service);
  const rules = [
    ['request', 'host', request?.host, isHttp || app === 'dns', 'HTTP and the app dns'],
    ['request', 'path', request?.path, isHttp, 'HTTP'],
    ['request', 'data', request?.data, app === 'raw', 'the app raw'],
    ['response', 'status', response?.status, isHttp || app === 'dns', 'HTTP and the app dns'],
    ['response', 'contains', response?.contains, !['dns', 'connect', 'syslog'].includes(app), 'responses with text'],
  ] as const;
  for (const [section, key, value, applies, scope] of rules)
    if (value !== undefined && !applies)
      resolver.reportError(
        ['services', name, section, key],
        `"${key}" applies only to ${scope}, but "${name}" runs ${app} over ${service.protocol}`,
        'key',
      );
  const isCustom = request || response || app === 'raw' || app === 'connect';
  // Parsing drops the keys that the schema allows to be undefined.
  return isCustom ? JSON.parse(JSON.stringify({ request, response, hasCustomServers: true })) : {};
}
