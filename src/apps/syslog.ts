import { type AppDefinition, buildBuiltInServerConfig } from './app.ts';
import { echoApp } from './echo.ts';

/** Syslog over UDP (RFC 5424, RFC 5426). The server never responds. */
export const syslogApp: AppDefinition & { readonly program: string } = {
  ...echoApp,
  word: 'syslog',
  program: 'syslog',
  part: (node, ports) =>
    buildBuiltInServerConfig(syslogApp, ['answer', '-w', node.name, ...ports.map(({ port }) => String(port))], ports),
  bounds: echoApp.bounds.map((limit) => ({ ...limit, words: ['syslog'], called: 'syslog' })),
  asked: { ask: ['-u', '-w'], probe: 'syslog' },
  oneWay: true,
};
