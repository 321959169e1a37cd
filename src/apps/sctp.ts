import { type App, ownProgram } from './app.ts';
import { ownHttp } from './own-http.ts';

/**
 * HTTP over SCTP (RFC 9260) by the lab's own server. An SCTP server tells its clients every address that it listens on,
 * and a client may go on with each of them, past the director: so it listens on the one at which it is asked.
 */
export const sctp: App & { readonly program: string } = {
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
