import { type AppDefinition, buildBuiltInServerConfig } from './app.ts';
import { defineBuiltInHttpApp } from './built-in-http.ts';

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
