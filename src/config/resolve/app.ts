import { type App, type Protocol, SERVED_PROTOCOLS, type ServedProtocol } from '../../core/model/keywords.ts';
import type { LabNode } from '../../core/model/node.ts';
import { includesRealServerNode, parseRealServerKey } from '../../core/model/real-server-key.ts';
import type { RealServer } from '../../core/model/service.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { RawLab } from '../schema/raw-service.ts';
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
