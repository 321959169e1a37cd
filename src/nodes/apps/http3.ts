import { formatEndpoint } from '../../core/net/cidr.ts';
import { shellCommand } from '../../core/util/shell.ts';
import type { AppDefinition } from './app.ts';
import { httpApp } from './http.ts';

/**
 * HTTP/3 (RFC 9114), served by the same nginx as HTTP over TCP. Clients use libcurl as `curl --http3-only` does: with
 * `--http3`, curl would hide a dead service by using TCP. See images/node/src/common/http3.h.
 */
export const http3App: AppDefinition = {
  ...httpApp,
  sharedServer: httpApp,
  transports: ['udp'],
  portKind: 'http3',
  scheme: 'https',
  client: { requestArgs: ['-3'], probeMode: 'http3' },
  // A handshake costs several times as much as a request over TCP.
  probeIntervalMs: 100,
  buildDemoCommand: ({ vip, port }) =>
    shellCommand(
      'until curl -s -k -g -m 1 --http3-only "$1"; do sleep 0.05; done',
      `https://${formatEndpoint(vip, port)}`,
    ),
};
