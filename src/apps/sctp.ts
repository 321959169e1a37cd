import { type AppDefinition, ownProgram } from './app.ts';
import { ownHttp } from './own-http.ts';

/**
 * HTTP over SCTP (RFC 9260), using the built-in server. An SCTP server advertises every address it listens on, which
 * would let clients bypass the director, so it binds only to the address that receives the service's traffic.
 */
export const sctp: AppDefinition & { readonly program: string } = {
  ...ownHttp('sctp', 'SCTP', 'sctp'),
  transports: ['sctp'],
  scheme: 'sctp',
  part: (node, ports) =>
    ownProgram(
      sctp,
      [
        'toa',
        '-s',
        node.name,
        ...ports.flatMap(({ port, at }) => (at.length === 0 ? [`${port}`] : at.map((a) => `${port}@${a}`))),
      ],
      ports,
    ),
  asked: { ask: ['-p'], probe: 'sctp' },
  show: ({ vip, port }) => ['request', '-p', '-g', '/', vip, String(port)],
};
