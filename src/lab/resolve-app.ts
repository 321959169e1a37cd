import { appOf } from '../apps/index.ts';
import type { LabNode } from '../model/node.ts';
import type { RealServer } from '../model/service.ts';
import { type App, type Protocol, SERVED_PROTOCOLS, type ServedProtocol } from '../model/words.ts';
import { isAmong, partsOf } from './real-key.ts';
import type { Resolver } from './resolver.ts';
import type { RawLab } from './schema.ts';

type RawService = NonNullable<RawLab['services']>[string];

/** The app for each `serve` protocol that is not plain HTTP. */
const SERVED: Readonly<Partial<Record<ServedProtocol, App>>> = { tls: 'https', dns: 'dns' };

/** Returns the `serve` protocol that provides an app. A sorry server can only provide the app through `serve`. */
export function servedAs<P extends string>(app: App, protocol: P): ServedProtocol | P {
  return SERVED_PROTOCOLS.find((word) => SERVED[word] === app) ?? protocol;
}

/** The app that each health check type expects on the real server's port. */
const CHECKED = [
  { check: 'ssl', app: 'https', not: 'http', says: 'TLS' },
  { check: 'dns', app: 'dns', not: 'http', says: 'DNS' },
  { check: 'http', app: 'http', not: 'https', says: 'plain HTTP' },
] as const;

/**
 * Determines the app of a service from, in order: the `app` key, what its real servers serve on the port, and its
 * health check type. Defaults to HTTP.
 */
export function appFor(
  raw: RawService,
  reals: readonly RealServer[],
  nodes: readonly LabNode[],
  all: readonly RawService[],
): App {
  if (raw.app !== undefined) return raw.app;
  const served = reals
    .flatMap((real) => (nodes.find((n) => n.name === real.node)?.serve ?? []).filter((s) => s.port === real.port))
    .flatMap(({ protocol }) => SERVED[protocol] ?? []);
  const over = (app: App) => appOf({ app, protocol: raw.protocol ?? 'tcp' }).transports.includes(raw.protocol ?? 'tcp');
  const [first] = served.filter(over);
  if (first !== undefined) return first;
  const { health } = raw;
  const checked = CHECKED.find(({ check }) => health?.[check] !== undefined && health.port === undefined);
  if (checked) return over(checked.app) ? checked.app : 'http';
  // A DNS server binds both UDP and TCP, so a web server cannot share its port.
  const names = all.some((s) => s !== raw && s.port === raw.port && isNameServer(s) && sharesServer(s, raw));
  return names && over('dns') ? 'dns' : 'http';
}

function isNameServer({ app, health }: RawService): boolean {
  return app === undefined ? health?.dns !== undefined && health.port === undefined : app === 'dns';
}

/** Returns whether two services have a real server node in common. */
function sharesServer(a: RawService, b: RawService): boolean {
  return Object.keys(a.reals).some((key) => isAmong(b.reals, partsOf(key).node));
}

/**
 * Reports an app that is incompatible with the service's protocol or health check, or whose requests could not be
 * observed.
 */
export function reportApp(
  r: Resolver,
  name: string,
  raw: RawService,
  protocol: Protocol,
  nodes: readonly LabNode[],
): void {
  if (raw.app === undefined) return;
  const path = ['services', name, 'app'];
  const { transports, oneWay } = appOf({ app: raw.app, protocol });
  if (!transports.includes(protocol)) {
    r.wrong(path, `${raw.app} needs ${transports[0].toUpperCase()}; the service is ${protocol.toUpperCase()}`);
    return;
  }
  for (const { name: node } of nodes.filter((n) => oneWay && n.kind === 'director' && isAmong(raw.reals, n.name)))
    r.wrong(
      ['services', name, 'reals', node],
      `"${node}" is a director: locally delivered packets cannot be captured, and ${raw.app} sends no response; use another real server`,
      'key',
    );
  const { app, health } = raw;
  const clash = CHECKED.find((c) => c.not === app && health?.[c.check] !== undefined && health.port === undefined);
  if (clash)
    r.wrong(
      path,
      `the ${clash.check} health check uses ${clash.says}, but the real servers of "${name}" serve ${app} on that port; use app: ${clash.app}, or set a separate port for the check`,
      'value',
      { message: `${clash.check} is set here`, path: ['services', name, 'health', clash.check] },
    );
}
