import type { Service } from '../model/service.ts';
import type { App as AppWord, Protocol, ServedProtocol } from '../model/words.ts';
import type { AppDefinition, ServerDefinition } from './app.ts';
import { banner } from './banner.ts';
import { dns, dnsOverUdp } from './dns.ts';
import { download } from './download.ts';
import { echo } from './echo.ts';
import { foreign } from './foreign.ts';
import { http, https } from './http.ts';
import { mysql } from './mysql.ts';
import { sctp } from './sctp.ts';
import { syslog } from './syslog.ts';
import { toa } from './toa.ts';
import { uoa } from './uoa.ts';
import { websocket } from './websocket.ts';

/** Apps by their name in the lab file. */
const OF_SERVICE: Readonly<Record<AppWord, AppDefinition>> = {
  ...{ http, https, dns, banner, mysql, toa },
  ...{ websocket, download, syslog },
};
/** Variants of the apps for transports other than TCP. */
const OVER: Readonly<Record<Exclude<Protocol, 'tcp'>, Readonly<Partial<Record<AppWord, AppDefinition>>>>> = {
  udp: { http: echo, dns: dnsOverUdp, toa: uoa },
  sctp: { http: sctp },
};

/** The server for each protocol in a node's `serve` list. */
export const serverOf: Readonly<Record<ServedProtocol, ServerDefinition>> = {
  tcp: http,
  udp: echo,
  sctp,
  tls: http,
  dns,
};

/** Returns the server that implements an app. */
export function serverBehind(app: AppDefinition): ServerDefinition {
  return app.by ?? app;
}

export const servers: readonly ServerDefinition[] = [
  ...new Set([
    ...[...Object.values(OF_SERVICE), ...Object.values(OVER).flatMap((apps) => Object.values(apps))].map(serverBehind),
    ...Object.values(serverOf),
  ]),
];

/** Returns the app behind a service. */
export function appOf({
  app,
  protocol,
  foreign: theirs,
}: Pick<Service, 'app' | 'protocol' | 'foreign'>): AppDefinition {
  const ours = (protocol === 'tcp' ? undefined : OVER[protocol][app]) ?? OF_SERVICE[app];
  return theirs ? foreign(ours) : ours;
}
