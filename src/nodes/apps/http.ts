import { formatEndpoint } from '../../core/net/cidr.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { EMPTY_NODE_CONFIG } from '../base/node-config.ts';
import { type AppDefinition, getListenCondition } from './app.ts';

const PROGRAM = 'nginx';
/** A lab file can replace the generated configuration by providing a file at this path. */
const CONF_PATH = '/etc/nginx/nginx.conf';
/** Maximum number of ports: nginx uses two sockets per port, and a program in a guest may open 1024. */
const MAX_PORTS = 400;
/** Size of the /big response. */
const LARGE_RESPONSE_BYTES = 60_000;

/**
 * HTTP served by nginx. Responses show the client address, as text in the DPVS tutorial's format or as JSON for checks.
 */
export const httpApp: AppDefinition = {
  transports: ['tcp'],
  portKind: 'tcp',
  program: PROGRAM,
  buildConfig(node, ports) {
    const getPorts = (kind: string) => ports.filter((p) => p.portKind === kind).map((p) => p.port);
    const tcp = getPorts('tcp');
    const tls = getPorts('tls');
    return {
      ...EMPTY_NODE_CONFIG,
      // nginx drops root, and its folders belong to the user that it switches to.
      // Faults need KILL to signal processes that have dropped root.
      capabilities: ['CHOWN', 'KILL', 'SETGID', 'SETUID', 'NET_BIND_SERVICE'],
      checks: [{ program: PROGRAM, file: CONF_PATH, command: ['nginx', '-t', '-q'] }],
      files: {
        [CONF_PATH]: renderNginxConf(node.name, tcp, tls),
        '/lab/www/big': `${'x'.repeat(LARGE_RESPONSE_BYTES - 1)}\n`,
      },
      programs: {
        [PROGRAM]: {
          // Tracked scripts look for the full path, which systemd would put in the command line.
          command: ['/usr/sbin/nginx', '-g', 'daemon off;'],
          // The ports of a configuration supplied by the user are unknown.
          ready: node.files[CONF_PATH] ? [] : [...tcp, ...tls].map((port) => getListenCondition(httpApp, port)),
          after: [],
        },
      },
    };
  },
  portLimits: [{ max: MAX_PORTS, portKinds: ['tcp', 'tls'], label: 'TCP' }],
  client: { requestArgs: [], probeMode: 'http' },
  identifiesServer: true,
  clientClosesEarly: false,
  buildDemoCommand: ({ vip, port }) =>
    shellCommand('until curl -s -g -m 1 "$1"; do sleep 0.05; done', `http://${formatEndpoint(vip, port)}`),
  largeResponseBytes: LARGE_RESPONSE_BYTES,
  countPersistentFlows: (flows) => flows,
};

/** The same server with TLS and HTTP/2. Clients do not verify its certificate. */
export const httpsApp: AppDefinition = {
  ...httpApp,
  sharedServer: httpApp,
  scheme: 'https',
  portKind: 'tls',
  client: { requestArgs: ['-e'], probeMode: 'https' },
  buildDemoCommand: ({ vip, port }) =>
    shellCommand('until curl -s -k -g -m 1 "$1"; do sleep 0.05; done', `https://${formatEndpoint(vip, port)}`),
};

function renderNginxConf(name: string, ports: readonly number[], tls: readonly number[]): string {
  return `worker_processes 1;
error_log stderr notice;
pid /run/nginx.pid;
events { worker_connections 4096; }
http {
    access_log off;
    keepalive_requests 1000000;
    keepalive_timeout 3600s;
    default_type text/plain;
    # an IPv6 address stands in brackets before its port
    map $remote_addr $client { ~: "[$remote_addr]:$remote_port"; default "$remote_addr:$remote_port"; }
    map $server_addr $asked { ~: "[$server_addr]:$server_port"; default "$server_addr:$server_port"; }
    server {
${ports.flatMap((port) => [`        listen ${port} reuseport;`, `        listen [::]:${port} reuseport;`]).join('\n')}
${tls.map((port) => `        listen ${port} ssl;\n        listen [::]:${port} ssl;\n`).join('')}${tls.length > 0 ? '        ssl_certificate /lab/tls/cert.pem;\n        ssl_certificate_key /lab/tls/key.pem;\n        http2 on;\n' : ''}        add_header X-Server ${name} always;
        client_max_body_size 0;
        location = /json {
            default_type application/json;
            return 200 '{"server":"${name}","client":"$client","asked":"$asked","host":"$http_host"}\\n';
        }
        location = /big { root /lab/www; }
        location / {
            return 200 "Your ip:port : $client\\nI am ${name}, asked at $asked\\n";
        }
    }
}
`;
}
