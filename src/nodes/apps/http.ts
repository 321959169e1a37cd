import type { LabNode, Page } from '../../core/model/node.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { shellCommand } from '../../core/util/shell.ts';
import type { AppDefinition, PortKind, ServerPort } from './app.ts';
import { buildPageFiles } from './responder.ts';

const PROGRAM = 'nginx';
/** A lab file can replace the generated configuration by providing a file at this path. */
export const NGINX_CONF = '/etc/nginx/nginx.conf';
/** Maximum number of ports: nginx uses two sockets per port, and a program in a guest may open 1024. */
const MAX_PORTS = 400;
/** Size of the /big response. */
const LARGE_RESPONSE_BYTES = 60_000;
/**
 * With the same key, any server can reset a QUIC connection of another (RFC 9000, section 10.3), as in TCP. Its client would
 * otherwise wait for its idle timeout.
 */
const QUIC_HOST_KEY = '/lab/quic-host.key';

/**
 * HTTP served by nginx. Responses show the client address, as text in the DPVS tutorial's format or as JSON for checks.
 */
export const httpApp: AppDefinition = {
  transports: ['tcp'],
  portKind: 'tcp',
  program: PROGRAM,
  buildConfig(node, ports) {
    return {
      // nginx drops root, and its folders belong to the user that it switches to.
      // Faults need KILL to signal processes that have dropped root.
      capabilities: ['CHOWN', 'KILL', 'SETGID', 'SETUID', 'NET_BIND_SERVICE'],
      checks: node.files[NGINX_CONF] ? [{ program: PROGRAM, file: NGINX_CONF, command: ['nginx', '-t', '-q'] }] : [],
      files: {
        [NGINX_CONF]: renderNginxConf(node, ports),
        '/lab/www/big': `${'x'.repeat(LARGE_RESPONSE_BYTES - 1)}\n`,
        ...(ports.some(isQuic) && { [QUIC_HOST_KEY]: 'the key of all lab servers\n' }),
        ...buildPageFiles(node),
      },
      programs: {
        [PROGRAM]: {
          // Tracked scripts look for the full path, which systemd would put in the command line.
          command: ['/usr/sbin/nginx', '-g', 'daemon off;'],
          // The ports of a configuration supplied by the user are unknown.
          ready: node.files[NGINX_CONF] ? [] : ports.map((one) => `${isQuic(one) ? 'udp' : 'tcp'}:${one.port}`),
          after: [],
          configPaths: [NGINX_CONF],
        },
      },
    };
  },
  portLimits: [{ max: MAX_PORTS, portKinds: ['tcp', 'tls', 'http3'], label: 'TCP' }],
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

/** Returns the variant of an nginx app that expects a PROXY protocol header. Other apps have none. */
export function withProxyProtocol(app: AppDefinition): AppDefinition {
  if (app !== httpApp && app !== httpsApp) return app;
  return { ...app, sharedServer: httpApp, portKind: `${app === httpApp ? 'tcp' : 'tls'} with PROXY protocol` };
}

const LISTEN_OPTIONS: Readonly<Partial<Record<PortKind, string>>> = {
  tcp: 'reuseport',
  tls: 'ssl',
  http3: 'quic',
  'tcp with PROXY protocol': 'proxy_protocol',
  'tls with PROXY protocol': 'ssl proxy_protocol',
};

const TLS_SETTINGS = `        ssl_certificate /lab/tls/cert.pem;
        ssl_certificate_key /lab/tls/key.pem;
        http2 on;
`;

function isQuic({ portKind }: ServerPort): boolean {
  return portKind === 'http3';
}

function renderPage({ status, content }: Page, index: number): string {
  if (typeof content !== 'string') return `root /lab/www; try_files /${index} =404;`;
  // For a redirect, the text is the location.
  return `return ${status} ${JSON.stringify(status >= 300 && status < 400 ? content || '/json' : content)};`;
}

function renderPages(pages: readonly Page[]): readonly string[] {
  return uniqueBy(pages, ({ path }) => path).map(
    (page) => `        location = "${page.path}" { ${renderPage(page, pages.indexOf(page))} }\n`,
  );
}

function renderNginxConf(node: LabNode, ports: readonly ServerPort[]): string {
  const { name, pages = [], pageTexts = [] } = node;
  const listeners = ports.flatMap(({ port, portKind }) =>
    [port, `[::]:${port}`].map((endpoint) => `        listen ${endpoint} ${LISTEN_OPTIONS[portKind]};\n`),
  );
  const usesTls = ports.some((port) => port.portKind.startsWith('tls') || isQuic(port));
  const quicSettings = ports.some(isQuic) ? `        quic_host_key ${QUIC_HOST_KEY};\n` : '';
  const texts = JSON.stringify(pageTexts.map((text) => `${text}\n`).join('')).slice(1, -1);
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
    map $proxy_protocol_addr $proxy {
        "" "";
        ~: ',"proxy":"[$proxy_protocol_addr]:$proxy_protocol_port"';
        default ',"proxy":"$proxy_protocol_addr:$proxy_protocol_port"';
    }
    server {
${listeners.join('')}${usesTls ? TLS_SETTINGS : ''}${quicSettings}        add_header X-Lab-Server ${name} always;
        client_max_body_size 0;
        location = /json {
            default_type application/json;
            return 200 '{"server":"${name}","client":"$client","asked":"$asked","host":"$http_host"$proxy}\\n';
        }
        location = /big { root /lab/www; }
${renderPages(pages).join('')}        location / {
            root /var/www/html;
            try_files $uri $uri/index.html @default;
        }
        location @default {
            return 200 "Your ip:port : $client\\nI am ${name}, asked at $asked\\n${texts}";
        }
    }
}
`;
}
