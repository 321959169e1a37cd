// Reads what the topology needs from HAProxy's files. Section numbers refer to its configuration manual for 3.0.

import { basename, posix } from 'node:path';
import type { ProxyTimers } from '../../core/model/user-files.ts';
import { findMatchingText } from '../../core/text/patterns.ts';
import type { ConfigFolder, LocalFile } from '../common/config-folder.ts';
import {
  type Backend,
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
import { type Block, type ConfigStatement, findStatements } from '../common/statements.ts';

const FOLDER = '/etc/haproxy';

/** Without this, HAProxy exits if the engine allows fewer open files than `maxconn` asks for. */
const LAB_SETTINGS = { path: '/lab/haproxy.cfg', text: 'global\n    no strict-limits\n' };

const SECTION =
  /^(global|defaults|frontend|backend|listen|resolvers|userlist|peers|mailers|cache|program|ring|http-errors|fcgi-app|log-forward|crt-store)$/;

interface Section {
  readonly kind: string;
  readonly name: string;
  /** Those of its `defaults` come first. */
  readonly lines: ConfigStatement[];
}

export function isHaproxyConfig(text: string): boolean {
  return (
    /^[ \t]*((frontend|backend|listen)[ \t]+[^\s{;][^{;\n]*|global[ \t\r]*)$/m.test(text) &&
    !/^[ \t]*(http|events|stream|server)\s*\{/m.test(text)
  );
}

/** Splits a line into tokens, without quotes, escapes and its comment (§2.2). */
function tokenizeLine(text: string): readonly string[] {
  const tokens = text.match(/#.*|(?:\\.|"(?:\\.|[^"\\])*"|'[^']*'|[^\s\\#])+/g) ?? [];
  const unquote = (token: string) => token.replace(/\\([ #\\"'])|["']/g, '$1');
  return tokens.flatMap((token) => (token.startsWith('#') ? [] : unquote(token)));
}

function parseSections(files: readonly Pick<LocalFile, 'path' | 'bytes'>[]): readonly Section[] {
  const sections: Section[] = [];
  for (const { path, bytes } of files)
    for (const [i, text] of bytes.toString().split('\n').entries()) {
      const words = tokenizeLine(text);
      const [kind = '', name = ''] = words;
      const parent = getValue(words, 'from');
      const defaults = sections.findLast((s) => s.kind === 'defaults' && (parent ?? s.name) === s.name);
      const inherits = /end$|listen/.test(kind) || parent !== undefined;
      if (SECTION.test(kind)) sections.push({ kind, name, lines: inherits ? [...(defaults?.lines ?? [])] : [] });
      else if (kind !== '') sections.at(-1)?.lines.push({ tokens: words, location: { file: path, line: i + 1 } });
    }
  return sections;
}

/** Returns the word after the last occurrence of a keyword. */
function getValue(words: readonly string[], keyword: string): string | undefined {
  return words.includes(keyword) ? words[words.lastIndexOf(keyword) + 1] : undefined;
}

function findLines({ lines }: { readonly lines: Block }, start: RegExp): readonly (readonly string[])[] {
  return lines.map(({ tokens }) => tokens).filter((words) => start.test(words.join(' ')));
}

/** Lists the servers of a section. Their options follow those of `default-server`, unless a `no-` option cancels them. */
function listSectionServers(section: Section) {
  const defaults = findLines(section, /^default-server /).flat();
  return findStatements(section.lines, 'server').map(({ tokens: [, name, endpoint = '', ...own], location }) => {
    const options = [...defaults, ...own].filter((option, _, all) => !all.includes(`no-${option}`));
    return { name, endpoint, location, options, weight: Number(getValue(options, 'weight') ?? 1) };
  });
}

/** Lists the servers of the given files, each with its own options and those of `default-server`. */
export function listHaproxyServers(files: readonly Pick<LocalFile, 'path' | 'bytes'>[]) {
  return parseSections(files).flatMap(listSectionServers);
}

/** The health checks that a web server cannot pass. */
const OTHER_CHECK = /^(option (mysql|pgsql|redis|ldap|spop|external)-check|option smtpchk|tcp-check expect)/;

function readBackend(section: Section, isTlsForwarded: boolean): Backend {
  const has = (start: RegExp) => findLines(section, start).length > 0;
  const [connect = []] = findLines(section, /^(http|tcp)-check connect/);
  const declared = listSectionServers(section);
  const servers = declared.flatMap(({ endpoint, options }): BackendServer | [] => {
    const { host, port: ownPort } = splitEndpoint(endpoint.replace(/^ipv[46]@/, ''));
    const port = ownPort ?? Number(splitEndpoint(findLines(section, /^bind /)[0]?.[1] ?? '').port ?? 80);
    const checkPort = Number(getValue([...options, ...connect], 'port') ?? port);
    const checksTls = options.includes('check-ssl') || connect.includes('ssl') || has(/^option ssl-hello-chk/);
    const hasPlainCheck = has(/^option httpchk/) && checkPort === port && options.includes('check');
    const isForwarded = !has(/^mode http/) && (isTlsForwarded || TLS_PORTS.includes(port)) && !hasPlainCheck;
    const usesTls = options.includes('ssl') || (checksTls && checkPort === port) || isForwarded;
    const check = {
      port: checkPort,
      protocol: checksTls ? 'tls' : 'tcp',
      expectsProxyHeader: options.includes('check-send-proxy'),
    } as const;
    if (/[@/]/.test(host) || /^(0\.0\.0\.0|\*)?$/.test(host)) return [];
    return {
      host,
      port,
      protocol: usesTls ? 'tls' : 'tcp',
      expectsProxyHeader: options.some((option) => option.startsWith('send-proxy')),
      check: checkPort === port ? undefined : check,
      isUnchecked: !options.includes('check') && !options.includes('track'),
      isSpare: options.includes('backup') || options.includes('disabled') || getValue(options, 'weight') === '0',
    };
  });
  const [otherCheck] = declared.some(({ options }) => options.includes('check')) ? findLines(section, OTHER_CHECK) : [];
  const { pages, obstacle } = readExpectedPages(section);
  const obstacles = [
    obstacle,
    otherCheck && `its health check (${otherCheck.slice(0, 2).join(' ')}) needs more than a web server`,
    !servers[0] && (declared[0] || has(/^server-template /)) && 'its servers have no fixed addresses',
  ];
  return {
    name: section.name,
    servers,
    pages,
    forwardsTls: servers[0]?.protocol === 'tls' && !declared[0]?.options.includes('ssl'),
    usesAllServers:
      !has(/^(balance (first|uri|url_param|hdr|rdp-cookie|hash)|stick |use-server )/) && !has(/^server .* weight /),
    isSticky: has(/^stick (on|match) /),
    obstacle: obstacles.find((text) => typeof text === 'string'),
  };
}

/** Reads `option httpchk` and `http-check` (§4.2). By default, any 2xx or 3xx status passes. */
function readExpectedPages(section: Section): Pick<Backend, 'pages' | 'obstacle'> {
  const words = findLines(section, /^(option httpchk|http-check send)/).flat();
  const path = (getValue(words, 'uri') ?? words.findLast((word) => word.startsWith('/')) ?? '/').replace(/\?.*/, '');
  const rules = findLines(section, /^http-check expect /).filter((rule) => !rule.includes('!'));
  const find = (keyword: string) => getValue(rules.flat(), keyword);
  const matches = ['rstatus', 'rstring'].map((keyword) => {
    const pattern = find(keyword);
    return pattern === undefined ? '' : findMatchingText(pattern);
  });
  const [statusText, regexText] = matches;
  if (matches.includes(undefined) || find('hdr'))
    return { pages: [], obstacle: 'the lab cannot tell which response its health check expects' };
  const status = Number.parseInt(find('status') ?? (statusText || '200').replaceAll('.', '0').padEnd(3, '0'), 10);
  const text = find('string') ?? regexText ?? '';
  return { pages: status === 200 && text === '' ? [] : [{ path, status, text }] };
}

/** The start and end that a request's host or path needs for each method of an ACL (§7.3.6). */
const ACL_METHODS: readonly (readonly [RegExp, 'host' | 'path', string, string])[] = [
  [/^((req\.)?hdr_beg\(host\)|(req\.)?hdr\(host\) -m beg)$/i, 'host', '', 'example.com'],
  [/^((req\.)?hdr_end\(host\)|((req\.)?hdr\(host\)|req[._]ssl_sni|ssl_fc_sni) -m end)$/i, 'host', 'www', ''],
  [/^((req\.)?hdr(_dom|_sub)?\(host\)|req[._]ssl_sni|ssl_fc_sni)(,lower)?( -m (str|dom|sub))?$/i, 'host', '', ''],
  [/^(path_end|path -m end)$/, 'path', '/a', ''],
  [/^(path|url)(_beg|_dir|_sub)?( -m (str|beg|dir|sub))?$/, 'path', '', ''],
];

/** Splits the words after `if` or `unless` into alternatives, and those into terms: ACLs that must or must not match (§7.2). */
function parseCondition(section: Section, words: readonly string[]) {
  return words
    .join(' ')
    .split(/ (?:\|\||or) /)
    .map((alternative) =>
      [...alternative.matchAll(/(!?) ?(?:\{(.*?)\}|([^\s!]+))/g)].map(([, not, inline, name]) => {
        const named = findLines(section, /^acl /).find((line) => line[1] === name) ?? [];
        const acl = inline?.trim().split(' ') ?? named.slice(2);
        return { isNegated: not === '!', acl: acl.filter((word) => word !== '-i').join(' ') };
      }),
    );
}

/** Returns a request that matches an ACL, or undefined if that tests more than host and path. */
function solveAcl(acl: string): ProxyRoute['request'] | undefined {
  const [, method = '', value = ''] = /^(\S+(?: -m \w+)?) (\S+)/.exec(acl) ?? [];
  const [, key, start, end] = ACL_METHODS.find(([pattern]) => pattern.test(method)) ?? [];
  const text = `${start}${value}${end}`.replace(/:\d+$/, '');
  return key && (key === 'host' ? /^\w[\w.-]*$/ : /^\/[!-~]*$/).test(text) ? { [key]: text } : undefined;
}

/** Returns a request that meets the first alternative of a condition, or undefined if it tests more than host and path. */
function solveCondition(section: Section, [keyword, ...words]: readonly string[]): ProxyRoute['request'] | undefined {
  const [terms = []] = keyword === 'if' ? parseCondition(section, words) : [];
  const parts = terms.flatMap(({ isNegated, acl }) => (isNegated ? [] : [solveAcl(acl)]));
  return parts.includes(undefined) ? undefined : Object.assign({}, ...parts);
}

/**
 * Returns whether a section redirects a request, always or because of whether it uses TLS. An ACL that tests neither that
 * nor host and path is assumed not to match. Any other redirect makes the route's test inconclusive.
 */
function isRedirected(section: Section, { host, path }: ProxyRoute['request'], usesTls: boolean): boolean {
  const matches = (acl: string) => {
    const solution = solveAcl(acl);
    return acl === 'ssl_fc'
      ? usesTls
      : !!solution && (solution.host ?? host) === host && (solution.path ?? path) === path;
  };
  return findLines(section, /^(http-request )?redirect /).some((words) => {
    const start = words.findIndex((word) => word === 'if' || word === 'unless');
    if (start < 0) return true;
    const condition = parseCondition(section, words.slice(start + 1));
    const holds = condition.some((terms) => terms.every(({ isNegated, acl }) => matches(acl) !== isNegated));
    return condition.flat().some(({ acl }) => acl === 'ssl_fc') && holds === (words[start] === 'if');
  });
}

/** Returns the rules of `use_backend %[SAMPLE,map(FILE)]`: one for each line of the map (§7.3.1). */
function readMapRules(expression: string, folder: ConfigFolder) {
  const [, sample = '', method = '', path = ''] = /^%\[(.*?),map(_\w+)?\(([^,)]+)/.exec(expression) ?? [];
  const key = sample === 'path' ? 'path' : /host|sni/i.test(sample) && 'host';
  const lines = (key && folder.find(path)?.bytes.toString().split('\n').map(tokenizeLine)) || [];
  return lines.flatMap(([pattern = '', name]) => {
    const text = method === '_reg' ? findMatchingText(pattern) : pattern;
    const value = key === 'path' ? text?.replace(/^\/?/, '/') : text;
    return key && name && value ? { name, request: { [key]: value } } : [];
  });
}

function readListeners(section: Section, findBackend: (name: string) => Backend | undefined, folder: ConfigFolder) {
  const has = (start: RegExp) => findLines(section, start).length > 0;
  const rules = findLines(section, /^use_backend /).flatMap(([, name = '', ...condition]) => [
    { name, request: solveCondition(section, condition) },
    ...readMapRules(name, folder),
  ]);
  const fallback = findLines(section, /^default_backend /).at(-1)?.[1] ?? (has(/^server/) ? section.name : '');
  const routes = [...rules, { name: fallback, request: {} }].flatMap(({ name, request }) => {
    const backend = findBackend(name);
    return backend && request ? { backend, request } : [];
  });
  const servesItself = has(/^(stats |monitor-uri |http-request (use-service|return) |mode health)/);
  return findStatements(section.lines, 'bind').flatMap(({ tokens: words, location }) =>
    (words[1] ?? '').split(',').flatMap((endpoint): Listener | [] => {
      const { host, port } = splitEndpoint(endpoint.replace(/^ipv[46]@/, ''));
      if (port === undefined || /[@/]/.test(host)) return [];
      const usesTls = words.includes('ssl');
      const redirects = isRedirected(section, {}, usesTls);
      const passed = routes.filter(({ request }) => !isRedirected(section, request, usesTls));
      const respondsItself = redirects || (!routes[0] && !servesItself);
      const ownRoutes = respondsItself ? [...passed, { request: {}, backend: undefined }] : passed;
      const { address, obstacle } = readBinding(host, {
        proxyHeader: words.includes('accept-proxy'),
        clientCertificate: getValue(words, 'verify') === 'required',
      });
      const isOpaque = !redirects && rules[0] && !routes[0];
      return {
        location,
        address,
        families: host === '::' ? [6, ...(words.includes('v6only') ? [] : ([4] as const))] : [4],
        port,
        protocol: 'tcp',
        usesTls,
        isTransparent: findLines(section, /^mode /).at(-1)?.[1] !== 'http',
        mayRefuse: has(/^((http|tcp)-request .*\b(deny|auth|tarpit|reject|redirect|silent-drop|return)\b|redirect )/),
        routes: ownRoutes,
        obstacle: obstacle ?? (isOpaque ? 'the lab cannot tell which request leads to a backend' : undefined),
      };
    }),
  );
}

/** Lists the files that a configuration reads. A relative certificate is in `crt-base` or `ca-base`. */
function listRequiredFiles(lines: Block): readonly RequiredFile[] {
  const getBase = (keyword: string) => findLines({ lines }, new RegExp(`^${keyword} `))[0]?.[1] ?? FOLDER;
  return lines.flatMap(({ tokens: words }) =>
    words.flatMap((word, i): RequiredFile | [] => {
      const [previous = '', first = ''] = [words[i - 1], words[0]];
      const map = /\bmap\w*\((\/[^,)]+)/.exec(word)?.[1];
      const bundleName = word.endsWith('/') ? '/lab.pem' : '';
      if (previous === 'crt') return { path: posix.resolve(getBase('crt-base'), word) + bundleName, kind: 'bundle' };
      if (/^ca-(verify-)?file$/.test(previous) && !word.startsWith('@'))
        return { path: posix.resolve(getBase('ca-base'), word), kind: 'authority' };
      if (previous === 'ssl-dh-param-file') return { path: word, kind: 'dhparam' };
      if (first === 'errorfile' && i === 2) return { path: word, kind: 'error-page' };
      if (map || previous === '-f') return { path: map ?? word, kind: 'empty' };
      const isOwn = /^(crt-list|crl-file|lua-load|config)$/.test(previous) && word.startsWith('/');
      return isOwn ? { path: word, kind: 'own' } : [];
    }),
  );
}

/** A refused check fails at once. One that cannot connect takes up to another interval (§5.2, inter; §4.2, timeout check). */
function readTimers(backends: readonly Section[]): ProxyTimers {
  const checked = backends.flatMap(listSectionServers).filter(({ options }) => options.includes('check'));
  const delays = checked.map(({ options }) => {
    const readMs = (keyword: string, defaultMs = 0) => parseProxyDurationMs(getValue(options, keyword), 1) ?? defaultMs;
    const intervalMs = Math.max(readMs('inter', 2000), readMs('fastinter'), readMs('downinter'));
    const [fall, rise] = [Number(getValue(options, 'fall') ?? 3), Number(getValue(options, 'rise') ?? 2)];
    return { downMs: fall * intervalMs, upMs: rise * intervalMs + readMs('slowstart') };
  });
  const checkTimeoutsMs = backends.flatMap((s) =>
    findLines(s, /^timeout check /).flatMap((words) => parseProxyDurationMs(words[2], 1) ?? []),
  );
  const removalMs = Math.max(0, ...delays.map(({ downMs }) => downMs));
  const recoveryMs = Math.max(0, ...delays.map(({ upMs }) => upMs));
  return { removalMs, timeoutMs: 2 * removalMs + Math.max(0, ...checkTimeoutsMs), recoveryMs };
}

/** Reads HAProxy's files, in the order in which it gets them with `-f`. */
export function readHaproxyConfig(given: readonly LocalFile[], folder: ConfigFolder): ProxyConfig {
  const sections = parseSections(given);
  const lines = [...new Set(sections.flatMap((section) => section.lines))];
  const global = { lines: sections.flatMap((section) => (section.kind === 'global' ? section.lines : [])) };
  const getGlobal = (keyword: string) => findLines(global, new RegExp(`^${keyword} `)).at(-1)?.[1];
  const frontends = sections.filter(({ kind }) => kind === 'frontend' || kind === 'listen');
  const backendSections = sections.filter(({ kind }) => kind === 'backend' || kind === 'listen');
  const routesBySni = ({ name }: Section) =>
    frontends.some(
      (f) => findLines(f, /req[._]ssl_/)[0] && findLines(f, /^(use|default)_backend /).some((w) => w[1] === name),
    );
  const backends = backendSections.map((section) => readBackend(section, routesBySni(section)));
  // A backend without servers may serve statistics or a fixed response.
  const servesItself = (section: Section) =>
    !findLines(section, /^server/)[0] && findLines(section, /^(stats|http-request) /)[0];
  const findBackend = (name: string) =>
    backends[backendSections.findIndex((section) => section.name === name && !servesItself(section))];
  const own = given.map((file, i) => {
    const name = i === 0 ? 'haproxy.cfg' : `conf.d/${i}-${basename(file.path).replace(/[^\w.-]/g, '_')}`;
    return [`${FOLDER}/${name}`, file] as const;
  });
  const required = listRequiredFiles(lines).map((file) => ({ ...file, found: folder.find(file.path) }));
  const args = [...own.map(([path]) => path), LAB_SETTINGS.path].map((path) => `-f ${path}`).join(' ');
  const chroot = getGlobal('chroot');
  const [log] = findLines({ lines }, /^log \//);
  const owners = findLines({ lines }, /^(user|group|stats socket|bind) /).filter(
    (words) => !words.includes('password') && !words.includes('insecure-password'),
  );
  const listOwners = (keyword: string) => owners.flatMap((words) => getValue(words, keyword) ?? []);
  const sockets = findLines({ lines }, /^(stats socket|bind) (unix@)?\//).map((words) =>
    words.find((w) => w.includes('/'))?.replace('unix@', ''),
  );
  return {
    program: 'haproxy',
    sources: given.map(({ path }) => path),
    command: `haproxy -W -db ${getGlobal('pidfile') ? '' : '-p /run/haproxy.pid '}${args}`,
    check: `haproxy -c ${args}`,
    packages: ['haproxy'],
    files: new Map<string, LocalFile | string>([
      ...own,
      ...required.flatMap(({ path, found }) => (found ? [[path, found] as const] : [])),
      [LAB_SETTINGS.path, LAB_SETTINGS.text],
    ]),
    missingFiles: required.filter(({ found }) => !found),
    folders: [
      chroot ?? [],
      [...sockets, getGlobal('pidfile')].flatMap((path) => (path ? posix.dirname(path) : [])),
    ].flat(),
    accounts: [
      ...listOwners('user').map((user) => ({ user, group: getGlobal('group') })),
      ...listOwners('group').map((group) => ({ user: 'haproxy', group })),
    ],
    logSocket: log && posix.join(chroot ?? '/', log[1] ?? ''),
    listeners: frontends.flatMap((section) => readListeners(section, findBackend, folder)),
    backends,
    timers: readTimers(backendSections),
  };
}
