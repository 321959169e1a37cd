import { formatEndpoint } from '../../core/net/cidr.ts';
import { shellCommand } from '../../core/util/shell.ts';
import type { AppDefinition } from './app.ts';
import { buildNginxConfig, httpApp, MAX_PORTS } from './http.ts';

const PROGRAM = 'nginx-http3';
const CONF = '/lab/http3/nginx.conf';
const HOST_KEY = '/lab/http3/host.key';

/**
 * With the same key, any server can reset a connection of another (RFC 9000, section 10.3), as TCP does. Its client would
 * otherwise wait for its idle timeout.
 */
const SETTINGS = `        quic_host_key ${HOST_KEY};\n`;

/**
 * HTTP/3 (RFC 9114), served by an nginx of its own. Clients use libcurl as `curl --http3-only` does: with `--http3`, curl
 * would hide a dead service by using TCP. See images/node/src/common/http3.h.
 */
export const http3App: AppDefinition = {
  ...httpApp,
  transports: ['udp'],
  portKind: 'http3',
  program: PROGRAM,
  scheme: 'https',
  buildConfig(node, ports) {
    const config = buildNginxConfig(node, ports, { program: PROGRAM, confPath: CONF, settings: SETTINGS });
    return { ...config, files: { ...config.files, [HOST_KEY]: 'the key of all lab servers\n' } };
  },
  portLimits: [{ max: MAX_PORTS, portKinds: ['http3'], label: 'HTTP/3' }],
  client: { requestArgs: ['-3'], probeMode: 'http3' },
  // A handshake costs as much as twenty requests over TCP.
  probeIntervalMs: 100,
  buildDemoCommand: ({ vip, port }) =>
    shellCommand(
      'until curl -s -k -g -m 1 --http3-only "$1"; do sleep 0.05; done',
      `https://${formatEndpoint(vip, port)}`,
    ),
};
