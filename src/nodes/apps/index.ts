import type { App as AppName, Protocol, ServedProtocol } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getHealthCheckPort } from '../../core/model/lookup.ts';
import type { Service, VirtualService } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import type { AppDefinition, ServerDefinition } from './app.ts';
import { httpApp, httpsApp, withProxyProtocol } from './http.ts';
import {
  adaptForCustomServer,
  bannerApp,
  connectApp,
  dnsApp,
  dnsOverUdpApp,
  downloadApp,
  echoApp,
  mysqlApp,
  rawApp,
  rawOverUdpApp,
  sctpApp,
  smtpApp,
  syslogApp,
  toaApp,
  uoaApp,
  websocketApp,
} from './servers.ts';

/** Apps by their name in the lab file. */
const APPS_BY_NAME: Readonly<Record<AppName, AppDefinition>> = {
  http: httpApp,
  https: httpsApp,
  dns: dnsApp,
  banner: bannerApp,
  mysql: mysqlApp,
  smtp: smtpApp,
  toa: toaApp,
  websocket: websocketApp,
  download: downloadApp,
  syslog: syslogApp,
  raw: rawApp,
  connect: connectApp,
};
/** Variants of the apps for transports other than TCP. */
const APPS_BY_TRANSPORT: Readonly<Record<Exclude<Protocol, 'tcp'>, Readonly<Partial<Record<AppName, AppDefinition>>>>> =
  {
    udp: { http: echoApp, dns: dnsOverUdpApp, toa: uoaApp, raw: rawOverUdpApp },
    sctp: { http: sctpApp },
  };

/** The server for each protocol in a node's `serve` list. */
export const serversByProtocol: Readonly<Record<ServedProtocol, ServerDefinition>> = {
  tcp: httpApp,
  udp: echoApp,
  sctp: sctpApp,
  tls: httpApp,
  dns: dnsApp,
};

/** Returns the server that implements an app. */
export function getAppServer(app: AppDefinition): ServerDefinition {
  return app.sharedServer ?? app;
}

export const serverDefinitions: readonly ServerDefinition[] = [
  ...new Set([
    ...[...Object.values(APPS_BY_NAME), ...Object.values(APPS_BY_TRANSPORT).flatMap((apps) => Object.values(apps))].map(
      getAppServer,
    ),
    ...Object.values(serversByProtocol),
  ]),
];

/** Returns the app behind a service. */
export function getServiceApp({
  app,
  protocol,
  proxyProtocol,
  hasCustomServers: isCustom,
}: Pick<VirtualService, 'app' | 'protocol' | 'proxyProtocol' | 'hasCustomServers'>): AppDefinition {
  const builtIn = (protocol === 'tcp' ? undefined : APPS_BY_TRANSPORT[protocol][app]) ?? APPS_BY_NAME[app];
  if (isCustom) return adaptForCustomServer(builtIn);
  return proxyProtocol ? withProxyProtocol(builtIn) : builtIn;
}

/** Returns whether a service serves HTTP or HTTPS over TCP, so that curl can be its client. */
export function speaksHttp(service: Service): boolean {
  const { probeMode } = getServiceApp(service).client;
  return ['http', 'https', 'websocket', 'download'].includes(probeMode);
}

/** What clients send to a service of the app `raw`, unless the lab file says otherwise. */
const DEFAULT_MESSAGE = 'lvslab\n';

/** Returns what clients send: a Host header and path for HTTP, a name for DNS, and otherwise any message. */
export function getServiceRequest(service: Service): { host: string; path: string; message: string } {
  const { vip, port, protocol, app, hasCustomServers, request = {} } = service;
  const authority = request.host ? `${request.host}:${port}` : formatEndpoint(vip, port);
  const defaultMessage = app === 'raw' || (protocol === 'udp' && app !== 'dns') ? DEFAULT_MESSAGE : '';
  return {
    host: port === (app === 'https' ? 443 : 80) ? authority.replace(/:\d+$/, '') : authority,
    path: request.path ?? (hasCustomServers ? '/' : '/json'),
    message: (app === 'dns' ? request.host : request.data) ?? defaultMessage,
  };
}

export function canHoldIdleConnections(service: Service): boolean {
  return service.protocol !== 'udp' && getServiceApp(service).countPersistentFlows(1) > 0;
}

/**
 * Returns the program that responds to a service's health check on a separate port. Returns undefined if that is the
 * service's own program or is unknown.
 */
export function findSeparateHealthProgram(
  lab: Pick<Lab, 'nodes' | 'services'>,
  service: VirtualService,
  nodeName: string,
): string | undefined {
  const realServer = service.realServers.find((r) => r.node === nodeName);
  if (!service.health || !realServer) return undefined;
  const port = getHealthCheckPort(service.health, realServer);
  if (port === realServer.port) return undefined;
  const listed = lab.nodes.find((n) => n.name === nodeName)?.serve.find((s) => s.port === port);
  const otherService = lab.services.find((s) => s.realServers.some((r) => r.node === nodeName && r.port === port));
  const program = listed
    ? serversByProtocol[listed.protocol].program
    : otherService && getServiceApp(otherService).program;
  return program === getServiceApp(service).program ? undefined : program;
}
