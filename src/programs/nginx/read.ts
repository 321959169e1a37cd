// Reads what the topology needs from an nginx.conf and the files that it includes.

import { posix } from 'node:path';
import { NGINX_CONF } from '../../nodes/apps/http.ts';
import type { ConfigFolder, LocalFile } from '../common/config-folder.ts';
import { IMPORT_LIMITS } from '../common/files.ts';
import {
  type Backend,
  type BackendPort,
  type BackendServer,
  type Listener,
  type ProxyConfig,
  type ProxyRoute,
  parseProxyDurationMs,
  type RequiredFile,
  readBinding,
  splitEndpoint,
  TLS_PORTS,
} from '../common/proxy-config.ts';
import {
  type Block,
  type ConfigStatement,
  findLastStatement,
  findStatements,
  flattenTree,
  isKeywordEnabled,
  readStringArg,
} from '../common/statements.ts';

const STREAM_MODULE = '/usr/lib/nginx/modules/ngx_stream_module.so';

/** Where Debian's nginx resolves a relative path of a log or pid file (`--prefix`). */
const PREFIX = '/usr/share/nginx';

/** The main file for one that belongs in conf.d. */
const DEFAULT_MAIN =
  'events {}\nhttp {\n    include /etc/nginx/mime.types;\n    include /etc/nginx/conf.d/*.conf;\n}\n';

const FILE_KINDS: ReadonlyMap<string, RequiredFile['kind']> = new Map([
  ['ssl_certificate', 'certificate'],
  ['proxy_ssl_certificate', 'certificate'],
  ['ssl_certificate_key', 'key'],
  ['proxy_ssl_certificate_key', 'key'],
  ['ssl_trusted_certificate', 'authority'],
  ['ssl_client_certificate', 'authority'],
  ['proxy_ssl_trusted_certificate', 'authority'],
  ['ssl_dhparam', 'dhparam'],
  ['auth_basic_user_file', 'empty'],
]);

/** The directives with which a request of the lab's clients may not reach a backend. */
const DIVERTING_DIRECTIVES = ['deny', 'auth_basic', 'auth_request', 'limit_req', 'if', 'rewrite', 'proxy_cache'];

export function isNginxConfig(text: string): boolean {
  return /^[ \t]*(http|events|stream|server|upstream[ \t]+\S+)\s*\{/m.test(text);
}

/** A line break, a comment, a quoted string, punctuation or a word. */
const TOKEN = /\n|#.*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[{};]|(?:\$\{\w+\}|\\.|[^\s{};])+/g;

/** Parses a file into directives, and replaces each `include` with those of the files that it finds. */
export function parseDirectives(file: Pick<LocalFile, 'path' | 'bytes'>, include: (pattern: string) => Block): Block {
  const root: ConfigStatement[] = [];
  const blocks = [root];
  let tokens: string[] = [];
  let line = 1;
  for (const [token] of file.bytes.toString().matchAll(TOKEN)) {
    const location = { file: file.path, line };
    line += token.split('\n').length - 1;
    const block: ConfigStatement[] = [];
    if (token === '{' || token === ';') {
      const isInclude = token === ';' && tokens[0] === 'include';
      blocks.at(-1)?.push(...(isInclude ? include(tokens[1] ?? '') : [{ tokens, location, block }]));
      if (token === '{' && blocks.length < IMPORT_LIMITS.depth) blocks.push(block);
      tokens = [];
    } else if (token === '}') blocks.splice(Math.max(1, blocks.length - 1));
    else if (!/^[\n#]/.test(token)) tokens.push(token.replace(/^(["'])(.*)\1$/s, '$2'));
  }
  return root;
}

const PLAIN_TCP: Omit<BackendPort, 'port'> = { protocol: 'tcp', expectsProxyHeader: false };

/** Returns the backend of a `proxy_pass`: an upstream, or a single server. */
function readBackend(target: string, context: Block, options = PLAIN_TCP): Backend {
  const [, scheme, name = ''] = /^(?:(\w+):\/\/)?([^/]*)/.exec(target) ?? [];
  const { block: upstream } = findStatements(context, 'upstream').find(({ tokens }) => tokens[1] === name) ?? {};
  const entries = upstream ? findStatements(upstream, 'server').map(({ tokens }) => tokens.slice(1)) : [[name]];
  const servers = entries.flatMap(([endpoint = '', ...words]): BackendServer | [] => {
    const { host, port = scheme === 'https' && !upstream ? 443 : 80 } = splitEndpoint(endpoint);
    const usesTls = scheme === 'https' || (!scheme && options.protocol === 'tcp' && TLS_PORTS.includes(port));
    const isSpare = words.includes('backup') || words.includes('down');
    return /^unix:|\$/.test(endpoint) ? [] : { ...options, host, port, ...(usesTls && { protocol: 'tls' }), isSpare };
  });
  const hash = readStringArg(upstream ?? [], 'hash');
  const isWeighted = entries.some((words) => words.some((word) => /^weight=\d\d/.test(word)));
  return {
    name,
    servers,
    pages: [],
    forwardsTls: options.protocol === 'tcp' && servers[0]?.protocol === 'tls',
    // ip_hash uses the first three bytes of an address, which the lab's clients share.
    usesAllServers:
      !findLastStatement(upstream ?? [], 'ip_hash') && (hash ?? '$remote_addr') === '$remote_addr' && !isWeighted,
    obstacle: servers[0] ? undefined : 'its servers have no fixed addresses',
  };
}

/** Returns the routes of a `server` block in `http`: one for each prefix location with a `proxy_pass`. */
function readHttpRoutes(server: Block, http: Block): readonly ProxyRoute[] {
  const host = findStatements(server, 'server_name')
    .flatMap(({ tokens }) => tokens.slice(1))
    .map((name) => name.replace(/^\*?\./, 'www.'))
    .find((name) => /^\w[\w.-]+$/.test(name));
  const routes = findStatements(server, 'location').flatMap(({ tokens, block = [] }) => {
    const [path = '', target] = [tokens.at(-1), readStringArg(block, 'proxy_pass')];
    if (!target || !/^\/[!-~]*$/.test(path) || tokens[1]?.startsWith('~') || findLastStatement(block, 'internal'))
      return [];
    return { request: { host, path }, backend: readBackend(target, http) };
  });
  const redirectsAll = findStatements(server, 'rewrite').some(
    ({ tokens: [, pattern = '', target = '', flag = ''] }) =>
      /^\^?\/?(\(?\.\*\)?)?\$?$/.test(pattern) &&
      (/^(https?:|\$scheme)/.test(target) || /permanent|redirect/.test(flag)),
  );
  return routes[0] && !redirectsAll && !findLastStatement(server, 'return')
    ? routes
    : [{ request: { host }, backend: undefined }];
}

function readListeners({ tokens: [kind], block: outer = [], location }: ConfigStatement): readonly Listener[] {
  const defaultListen = { tokens: ['listen', '80'], location };
  return findStatements(outer, 'server').flatMap(({ block = [] }) => {
    const settings = [...outer, ...block];
    const all = flattenTree(block);
    const isStatusPage = findLastStatement(all, 'stub_status') && !findLastStatement(all, 'proxy_pass');
    const listens = findStatements(block, 'listen');
    return (listens[0] ? listens : [defaultListen]).flatMap(({ tokens, location }): Listener | [] => {
      const [, endpoint = '', ...options] = tokens;
      const { host, port = 80 } = splitEndpoint(/^\d+$/.test(endpoint) ? `:${endpoint}` : endpoint);
      if (endpoint.startsWith('unix:') || options.includes('quic')) return [];
      const protocol = options.includes('udp') ? 'udp' : 'tcp';
      const backendOptions = {
        protocol: isKeywordEnabled(settings, 'proxy_ssl') ? 'tls' : protocol,
        expectsProxyHeader: isKeywordEnabled(settings, 'proxy_protocol'),
      } as const;
      const target = readStringArg(block, 'proxy_pass');
      const streamRoutes = [{ request: {}, backend: target ? readBackend(target, outer, backendOptions) : undefined }];
      const routes = kind === 'stream' ? streamRoutes : readHttpRoutes(block, outer);
      const clientCertificate = readStringArg(settings, 'ssl_verify_client') === 'on';
      return {
        location,
        ...readBinding(host, { proxyHeader: options.includes('proxy_protocol'), clientCertificate }),
        families: host === '::' ? [6] : [4],
        port,
        protocol,
        usesTls: options.includes('ssl'),
        isTransparent: kind === 'stream',
        mayRefuse: findLastStatement([...outer, ...all], ...DIVERTING_DIRECTIVES) !== undefined,
        routes: isStatusPage ? [] : routes,
      };
    });
  });
}

/** Reads an nginx.conf, or a file for its conf.d. */
export function readNginxConfig(main: LocalFile, folder: ConfigFolder): ProxyConfig {
  const files = new Map<string, LocalFile | string>([[NGINX_CONF, main]]);
  const missingFiles: RequiredFile[] = [];
  const include = (pattern: string): Block => {
    const path = posix.resolve(posix.dirname(NGINX_CONF), pattern);
    const found = [...folder.findAll(path)];
    if (!found[0] && !path.includes('*')) missingFiles.push({ path, kind: 'own' });
    return found.flatMap(([to, file]) => {
      const isNew = !files.has(to) && file.path !== main.path;
      if (isNew) files.set(to, file);
      return isNew ? parseDirectives(file, include) : [];
    });
  };
  const parsed = parseDirectives(main, include);
  const isMain = findLastStatement(parsed, 'events') !== undefined;
  const root = isMain ? parsed : [{ tokens: ['http'], location: { file: main.path, line: 1 }, block: parsed }];
  if (!isMain) files.set(NGINX_CONF, DEFAULT_MAIN).set('/etc/nginx/conf.d/default.conf', main);
  const all = flattenTree(root);
  for (const [keyword = '', name = ''] of all.map(({ tokens }) => tokens)) {
    const [kind, path] = [FILE_KINDS.get(keyword), posix.resolve(posix.dirname(NGINX_CONF), name)];
    const found = kind && folder.find(path);
    if (found) files.set(path, found);
    else if (kind && !name.includes('$')) missingFiles.push({ path, kind });
  }
  const usesStream = findLastStatement(root, 'stream') !== undefined;
  const loadsModules = /^[^#\n]*(modules-enabled|ngx_stream_module)/m.test(main.bytes.toString());
  // Many builds have the stream module built in. Debian's does not.
  const loadModule = usesStream && !loadsModules ? `load_module ${STREAM_MODULE};` : undefined;
  if (loadModule) files.set('/etc/nginx/check.conf', `${loadModule}\ninclude ${NGINX_CONF};\n`);
  const settings = [!findLastStatement(root, 'daemon') && 'daemon off;', loadModule].filter(Boolean);
  const [, user, group] = findLastStatement(root, 'user')?.tokens ?? [];
  const listeners = findStatements(root, 'http', 'stream').flatMap(readListeners);
  const routed = listeners.flatMap(({ routes }) => routes.flatMap(({ backend }) => backend ?? []));
  const others = findStatements(root, 'http').flatMap(({ block = [] }) =>
    findStatements(flattenTree(block), 'proxy_pass').map(({ tokens: [, target = ''] }) => readBackend(target, block)),
  );
  const failTimeoutsMs = all.flatMap(({ tokens }) =>
    tokens.flatMap((t) => parseProxyDurationMs(/^fail_timeout=(.*)/.exec(t)?.[1], 1000) ?? []),
  );
  const listPaths = (...keywords: string[]) =>
    findStatements(all, ...keywords).flatMap(({ tokens: [, path = ''] }) =>
      /^(off|stderr)$|^syslog:|\$/.test(path) ? [] : posix.resolve(PREFIX, path),
    );
  return {
    program: 'nginx',
    sources: [main.path],
    command: `/usr/sbin/nginx${settings[0] ? ` -g '${settings.join(' ')}'` : ''}`,
    check: `nginx -t -q${loadModule ? ' -c /etc/nginx/check.conf' : ''}`,
    packages: usesStream ? ['libnginx-mod-stream'] : [],
    files,
    missingFiles,
    folders: [
      ...listPaths('access_log', 'error_log', 'pid').map(posix.dirname),
      ...listPaths('proxy_cache_path', 'proxy_temp_path', 'client_body_temp_path'),
    ],
    accounts: user === undefined ? [] : [{ user, group }],
    logSocket: undefined,
    listeners,
    backends: [...routed, ...others.filter(({ name }) => !routed.some((backend) => backend.name === name))],
    // nginx has no active checks. It tries a failed server again after fail_timeout, which counts whole seconds.
    timers: {
      removalMs: 0,
      timeoutMs: parseProxyDurationMs(readStringArg(all, 'proxy_connect_timeout'), 1000) ?? 60_000,
      recoveryMs: Math.max(10_000, ...failTimeoutsMs) + 1000,
    },
  };
}
