import { type AppDefinition, buildBuiltInServerConfig } from './app.ts';
import { echoApp } from './echo.ts';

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
