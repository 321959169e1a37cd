import { type AppDefinition, buildBuiltInServerConfig } from './app.ts';
import { defineBuiltInHttpApp } from './own-http.ts';

/**
 * HTTP over SCTP (RFC 9260), using the built-in server. An SCTP server advertises every address it listens on, which
 * would let clients bypass the director, so it binds only to the address that receives the service's traffic.
 */
export const sctpApp: AppDefinition & { readonly program: string } = {
  ...defineBuiltInHttpApp('sctp', 'SCTP', 'sctp'),
  transports: ['sctp'],
  scheme: 'sctp',
  part: (node, ports) =>
    buildBuiltInServerConfig(
      sctpApp,
      [
        'toa',
        '-s',
        node.name,
        ...ports.flatMap(({ port, at: addresses }) =>
          addresses.length === 0 ? [`${port}`] : addresses.map((a) => `${port}@${a}`),
        ),
      ],
      ports,
    ),
  asked: { ask: ['-p'], probe: 'sctp' },
  show: ({ vip, port }) => ['request', '-p', '-g', '/', vip, String(port)],
};
