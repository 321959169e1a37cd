import { LABEL } from '../../core/model/docker-labels.ts';
import type { Protocol } from '../../core/model/keywords.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { addPackages } from '../images/images.ts';
import type { AppClientOptions, AppDefinition, PortKind, ServerDefinition, ServerPort } from './app.ts';
import { getListenCondition } from './app.ts';
import { httpApp } from './http.ts';

/** Defines a server that is one program, and is ready once it listens on every port with its first transport. */
function defineServer(
  program: string,
  transports: ServerDefinition['transports'],
  buildCommand: (node: string, ports: readonly ServerPort[]) => readonly string[],
  capabilities = ['NET_BIND_SERVICE'],
): Pick<ServerDefinition, 'transports' | 'buildConfig'> & { readonly program: string } {
  const buildConfig: ServerDefinition['buildConfig'] = ({ name }, ports) => {
    const ready = ports.map(({ port }) => getListenCondition({ transports }, port));
    return { capabilities, programs: { [program]: { command: buildCommand(name, ports), ready, after: [] } } };
  };
  return { program, transports, buildConfig };
}

/** Defines one of lvslab's own servers, whose last arguments are the node's name and its ports. */
function defineBuiltInServer(program: string, transport: Protocol, ...command: readonly string[]) {
  return defineServer(program, [transport], (node, ports) => [...command, node, ...ports.map(({ port }) => `${port}`)]);
}

/** Any user-supplied server that sends a banner on connect. Clients only read the banner. */
export const bannerApp: AppDefinition = {
  transports: ['tcp'],
  portKind: 'banner',
  buildConfig: () => ({}),
  portLimits: [],
  client: { requestArgs: ['-l'], probeMode: 'raw' },
  identifiesServer: false,
  clientClosesEarly: true,
  countPersistentFlows: () => 0,
};

/** Any user-supplied server that replies to a message. */
export const rawApp: AppDefinition = {
  ...bannerApp,
  transports: ['tcp', 'udp'],
  client: { requestArgs: [], probeMode: 'raw' },
};

export const rawOverUdpApp: AppDefinition = {
  ...rawApp,
  sharedServer: rawApp,
  client: { requestArgs: ['-u'], probeMode: 'udp' },
};

/** Any user-supplied TCP server. Clients only connect. */
export const connectApp: AppDefinition = { ...bannerApp, client: { requestArgs: ['-c'], probeMode: 'connect' } };

/** The server scans all its ports for every request (images/node/src/toa/toa.c). */
const MAX_PORTS = 64;

/**
 * Defines an app served by the built-in HTTP server (images/node/src/toa/toa.c). `label` names its ports in messages,
 * and `probeMode` selects the kind of long-lived connection. New connections use plain HTTP.
 */
function defineBuiltInHttpApp(
  portKind: PortKind,
  label: string,
  probeMode: AppClientOptions['probeMode'],
): AppDefinition {
  return {
    ...httpApp,
    ...defineBuiltInServer(portKind, 'tcp', 'toa'),
    portKind,
    portLimits: [{ max: MAX_PORTS, portKinds: [portKind], label }],
    client: { requestArgs: [], probeMode },
  };
}

/**
 * Adapts an app for user-supplied servers. They need not identify themselves or have the pages of the built-in ones. For
 * one-way apps, the capture still identifies the receiver. Built-in real servers of the same service are unchanged.
 */
export function adaptForCustomServer(builtIn: AppDefinition): AppDefinition {
  const {
    buildDemoCommand: _demo,
    largeResponseBytes: _bytes,
    buildLargeCommand: _large,
    buildPersistentCommand: _persistent,
    ...app
  } = builtIn;
  const probeMode = ['websocket', 'download'].includes(app.client.probeMode) ? 'http' : app.client.probeMode;
  return {
    ...app,
    sharedServer: builtIn.sharedServer ?? builtIn,
    client: { ...app.client, probeMode },
    identifiesServer: app.oneWay === true,
    clientClosesEarly: true,
    // The others need a reply that only the built-in server gives.
    countPersistentFlows: ['http', 'https', 'dns-udp'].includes(probeMode) ? app.countPersistentFlows : () => 0,
  };
}

/** HTTP where long-lived connections are endless downloads at 100 kB/s. */
export const downloadApp = defineBuiltInHttpApp('download', 'download', 'download');

/** A built-in UDP server that responds with the same information as the HTTP app. */
export const echoApp: AppDefinition = {
  ...defineBuiltInServer('answer', 'udp', 'answer'),
  portKind: 'udp',
  portLimits: [{ max: MAX_PORTS, portKinds: ['udp'], label: 'UDP' }],
  client: { requestArgs: ['-u'], probeMode: 'udp' },
  identifiesServer: true,
  clientClosesEarly: false,
  countPersistentFlows: () => 1,
};

/**
 * HTTP over SCTP (RFC 9260), using the built-in server. An SCTP server advertises every address it listens on, which
 * would let clients bypass the director, so it binds only to the address that receives the service's traffic.
 */
export const sctpApp: AppDefinition = {
  ...defineBuiltInHttpApp('sctp', 'SCTP', 'sctp'),
  ...defineServer('sctp', ['sctp'], (node, ports) => [
    'toa',
    '-s',
    node,
    ...ports.flatMap(({ port, addresses }) => (addresses[0] ? addresses.map((a) => `${port}@${a}`) : `${port}`)),
  ]),
  scheme: 'sctp',
  client: { requestArgs: ['-p'], probeMode: 'sctp' },
  buildDemoCommand: ({ vip, port }) => ['request', '-p', '-g', '/', vip, String(port)],
};

/** The Debian package that has msmtpd. */
export const MSMTPD_PACKAGE = 'msmtp-mta';

/** Debian's msmtpd as a mail sink. Clients only read its greeting. */
export const smtpApp: AppDefinition = {
  ...bannerApp,
  // msmtpd appends the recipients to the command.
  ...defineServer('msmtpd', ['tcp'], (_, [first]) => [
    'msmtpd',
    '--interface=::',
    `--port=${first?.port}`,
    '--command=cat > /dev/null; :',
  ]),
  portKind: 'smtp',
  image: (parent) => addPackages(parent, [MSMTPD_PACKAGE]),
  portLimits: [{ singlePortKind: 'smtp', label: 'one mail server, on one port' }],
};

/** Syslog over UDP (RFC 5424, RFC 5426). The server never responds. */
export const syslogApp: AppDefinition = {
  ...echoApp,
  ...defineBuiltInServer('syslog', 'udp', 'answer', '-w'),
  portKind: 'syslog',
  portLimits: [{ max: MAX_PORTS, portKinds: ['syslog'], label: 'syslog' }],
  client: { requestArgs: ['-u', '-w'], probeMode: 'syslog' },
  oneWay: true,
};

/** HTTP where long-lived connections are WebSockets (RFC 6455). The server responds to every message. */
export const websocketApp = defineBuiltInHttpApp('websocket', 'WebSocket', 'websocket');

/** A MariaDB server that identifies itself as @@report_host; its account is `lab`, without a password. */
export const mysqlApp: AppDefinition = {
  // On a new connection, only the banner is read.
  ...bannerApp,
  ...defineServer(
    'mariadbd',
    ['tcp'],
    (node, [first]) => [
      'mariadbd',
      '--defaults-file=/etc/mysql/lab.cnf',
      `--port=${first?.port}`,
      `--report-host=${node}`,
    ],
    // MariaDB drops root, and its folders belong to the user that it switches to.
    // Faults need KILL to signal processes that have dropped root.
    ['CHOWN', 'KILL', 'SETGID', 'SETUID'],
  ),
  portKind: 'mysql',
  image: (parent) => ({ name: 'mariadb', parent, labels: { [LABEL.software]: '/lab/versions' } }),
  portLimits: [{ singlePortKind: 'mysql', label: 'one database, on one port' }],
  startTimeoutMs: 30_000,
  // A single MariaDB client session.
  countPersistentFlows: () => 1,
  buildPersistentCommand: ({ vip, port }, kind, n) => scriptCommand('hold-mysql', vip, String(port), kind, String(n)),
  buildLargeCommand: ({ vip, port }, ...options) =>
    scriptCommand('query-mysql', vip, ...[port, ...options].map(String)),
};

/**
 * An HTTP server that reads the original client address from the TOA option, without a kernel module, and reports it
 * next to the peer address. Without TOA it reports `none`. Responses otherwise match `httpApp`.
 */
export const toaApp = defineBuiltInHttpApp('toa', 'TOA', 'http');

/** The UDP counterpart of `toaApp`: the echo server with UOA support. Its ports count towards the TOA limit. */
export const uoaApp: AppDefinition = {
  ...echoApp,
  ...defineBuiltInServer('uoa', 'udp', 'answer', '-u'),
  portKind: 'toa',
  portLimits: [],
};

/**
 * The text of large.lab. With its length bytes and the 50 bytes around it, the response fills an IPv6 packet at MTU 1500.
 */
const LARGE_TEXT = 'x'.repeat(1396);

/**
 * The DNS server resolves every name to one A and one AAAA record, so that production health checks pass. Names
 * under .invalid do not exist (RFC 2606). The TXT record of server.lab identifies the node
 * (images/node/src/common/dns.h).
 */
function buildDnsCommand(node: string, [first]: readonly ServerPort[]): readonly string[] {
  return [
    'dnsmasq',
    '--keep-in-foreground',
    '--user=root',
    `--port=${first?.port}`,
    '--no-resolv',
    '--no-hosts',
    '--address=/#/192.0.2.1',
    '--address=/#/2001:db8::1',
    '--local=/#/',
    '--address=/invalid/',
    '--edns-packet-max=4096',
    `--txt-record=large.lab,${LARGE_TEXT}`,
    `--txt-record=server.lab,${JSON.stringify({ server: node })}`,
  ];
}

const dnsServer: Omit<AppDefinition, 'client'> = {
  // dnsmasq changes its group even when it runs as root.
  ...defineServer('dnsmasq', ['udp', 'tcp'], buildDnsCommand, ['NET_BIND_SERVICE', 'SETGID']),
  portKind: 'dns',
  scheme: 'dns',
  portLimits: [{ singlePortKind: 'dns', label: 'one name server' }],
  identifiesServer: true,
  clientClosesEarly: false,
  countPersistentFlows: () => 0,
};

/**
 * DNS over TCP. dnsmasq forks for each connection, so at the default probe rate a slow machine would never clear a
 * backlog.
 */
export const dnsApp: AppDefinition = {
  ...dnsServer,
  client: { requestArgs: ['-d'], probeMode: 'dns-tcp' },
  probeIntervalMs: 100,
};

/** The same server, queried over UDP. */
export const dnsOverUdpApp: AppDefinition = {
  ...dnsServer,
  sharedServer: dnsApp,
  client: { requestArgs: ['-u', '-d'], probeMode: 'dns-udp' },
  countPersistentFlows: () => 1,
};
