import type { App as AppName, Protocol, ServedProtocol } from '../../core/model/keywords.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { AppDefinition, ServerDefinition } from './app.ts';
import { bannerApp } from './banner.ts';
import { adaptForCustomServer } from './custom-server.ts';
import { dnsApp, dnsOverUdpApp } from './dns.ts';
import { downloadApp } from './download.ts';
import { echoApp } from './echo.ts';
import { httpApp, httpsApp, withProxyProtocol } from './http.ts';
import { mysqlApp } from './mysql.ts';
import { sctpApp } from './sctp.ts';
import { smtpApp } from './smtp.ts';
import { syslogApp } from './syslog.ts';
import { toaApp } from './toa.ts';
import { uoaApp } from './uoa.ts';
import { websocketApp } from './websocket.ts';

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
};
/** Variants of the apps for transports other than TCP. */
const APPS_BY_TRANSPORT: Readonly<Record<Exclude<Protocol, 'tcp'>, Readonly<Partial<Record<AppName, AppDefinition>>>>> =
  {
    udp: { http: echoApp, dns: dnsOverUdpApp, toa: uoaApp },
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
  usesCustomContainers: isCustom,
}: Pick<VirtualService, 'app' | 'protocol' | 'proxyProtocol' | 'usesCustomContainers'>): AppDefinition {
  const builtIn = (protocol === 'tcp' ? undefined : APPS_BY_TRANSPORT[protocol][app]) ?? APPS_BY_NAME[app];
  if (isCustom) return adaptForCustomServer(builtIn);
  return proxyProtocol ? withProxyProtocol(builtIn) : builtIn;
}

/** Returns whether a service serves HTTP or HTTPS over TCP, so that curl can be its client. */
export function speaksHttp(service: VirtualService): boolean {
  const { probeMode } = getServiceApp(service).client;
  return ['http', 'https', 'any-http', 'any-https', 'websocket', 'download'].includes(probeMode);
}
