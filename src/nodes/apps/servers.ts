import { LABEL } from '../../core/model/docker-labels.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { EMPTY_NODE_CONFIG } from '../base/node-config.ts';
import { addPackages } from '../images/images.ts';
import {
  type AppClientOptions,
  type AppDefinition,
  buildBuiltInServerConfig,
  getListenCondition,
  type PortKind,
} from './app.ts';
import { httpApp } from './http.ts';

/** Any user-supplied server that sends a banner on connect. Clients only read the banner. */
export const bannerApp: AppDefinition = {
  transports: ['tcp'],
  portKind: 'banner',
  buildConfig: () => EMPTY_NODE_CONFIG,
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

type BuiltInHttpApp = AppDefinition & { readonly program: string };

/**
 * Defines an app served by the built-in HTTP server (images/node/src/toa/toa.c). `label` names its ports in messages,
 * and `probeMode` selects the kind of long-lived connection. New connections use plain HTTP.
 */
export function defineBuiltInHttpApp(
  portKind: PortKind,
  label: string,
  probeMode: AppClientOptions['probeMode'],
): BuiltInHttpApp {
  const app: BuiltInHttpApp = {
    ...httpApp,
    portKind,
    program: portKind,
    buildConfig: (node, ports) =>
      buildBuiltInServerConfig(app, ['toa', node.name, ...ports.map(({ port }) => String(port))], ports),
    portLimits: [{ max: MAX_PORTS, portKinds: [portKind], label }],
    client: { requestArgs: [], probeMode },
  };
  return app;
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

const ECHO_PROGRAM = 'answer';

/** A built-in UDP server that responds with the same information as the HTTP app. */
export const echoApp: AppDefinition & { readonly program: string } = {
  transports: ['udp'],
  portKind: 'udp',
  program: ECHO_PROGRAM,
  buildConfig: (node, ports) =>
    buildBuiltInServerConfig(echoApp, ['answer', node.name, ...ports.map(({ port }) => String(port))], ports),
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
export const sctpApp: AppDefinition & { readonly program: string } = {
  ...defineBuiltInHttpApp('sctp', 'SCTP', 'sctp'),
  transports: ['sctp'],
  scheme: 'sctp',
  buildConfig: (node, ports) =>
    buildBuiltInServerConfig(
      sctpApp,
      [
        'toa',
        '-s',
        node.name,
        ...ports.flatMap(({ port, addresses }) =>
          addresses.length === 0 ? [`${port}`] : addresses.map((a) => `${port}@${a}`),
        ),
      ],
      ports,
    ),
  client: { requestArgs: ['-p'], probeMode: 'sctp' },
  buildDemoCommand: ({ vip, port }) => ['request', '-p', '-g', '/', vip, String(port)],
};

/** The Debian package that has msmtpd. */
export const MSMTPD_PACKAGE = 'msmtp-mta';

/** Debian's msmtpd as a mail sink. Clients only read its greeting. */
export const smtpApp: AppDefinition & { readonly program: string } = {
  ...bannerApp,
  portKind: 'smtp',
  program: 'msmtpd',
  image: (parent) => addPackages(parent, [MSMTPD_PACKAGE]),
  buildConfig(_, ports) {
    // msmtpd appends the recipients to the command.
    const command = ['msmtpd', '--interface=::', `--port=${ports[0]?.port}`, '--command=cat > /dev/null; :'];
    return buildBuiltInServerConfig(smtpApp, command, ports);
  },
  portLimits: [{ singlePortKind: 'smtp', label: 'one mail server, on one port' }],
};

/** Syslog over UDP (RFC 5424, RFC 5426). The server never responds. */
export const syslogApp: AppDefinition & { readonly program: string } = {
  ...echoApp,
  portKind: 'syslog',
  program: 'syslog',
  buildConfig: (node, ports) =>
    buildBuiltInServerConfig(syslogApp, ['answer', '-w', node.name, ...ports.map(({ port }) => String(port))], ports),
  portLimits: echoApp.portLimits.map((limit) => ({ ...limit, portKinds: ['syslog'], label: 'syslog' })),
  client: { requestArgs: ['-u', '-w'], probeMode: 'syslog' },
  oneWay: true,
};

/** HTTP where long-lived connections are WebSockets (RFC 6455). The server responds to every message. */
export const websocketApp = defineBuiltInHttpApp('websocket', 'WebSocket', 'websocket');

const MYSQL_PROGRAM = 'mariadbd';

/** A MariaDB server that identifies itself as @@report_host; its account is `lab`, without a password. */
export const mysqlApp: AppDefinition = {
  transports: ['tcp'],
  portKind: 'mysql',
  program: MYSQL_PROGRAM,
  image: (parent) => ({ name: 'mariadb', parent, labels: { [LABEL.software]: '/lab/versions' } }),
  buildConfig(node, [first]) {
    const port = first?.port ?? 0;
    return {
      ...EMPTY_NODE_CONFIG,
      // MariaDB drops root, and its folders belong to the user that it switches to.
      // Faults need KILL to signal processes that have dropped root.
      capabilities: ['CHOWN', 'KILL', 'SETGID', 'SETUID'],
      programs: {
        [MYSQL_PROGRAM]: {
          command: ['mariadbd', '--defaults-file=/etc/mysql/lab.cnf', `--port=${port}`, `--report-host=${node.name}`],
          ready: [getListenCondition(mysqlApp, port)],
          after: [],
        },
      },
    };
  },
  portLimits: [{ singlePortKind: 'mysql', label: 'one database, on one port' }],
  startTimeoutMs: 30_000,
  // On a new connection, only the banner is read.
  client: { requestArgs: ['-l'], probeMode: 'raw' },
  identifiesServer: false,
  clientClosesEarly: true,
  // A single MariaDB client session.
  countPersistentFlows: () => 1,
  buildPersistentCommand: ({ vip, port }, kind, n) => scriptCommand('hold-mysql', vip, String(port), kind, String(n)),
  buildLargeCommand: ({ vip, port }, ...options) =>
    scriptCommand('query-mysql', vip, ...[port, ...options].map(String)),
};
