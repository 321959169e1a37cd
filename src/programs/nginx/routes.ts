// Finds nginx's backends, and guesses the requests that lead to them. The running proxy shows which do.

import type { Backend, BackendServer, RouteHint, RouteRequest } from '../../core/model/proxy.ts';
import { findMatchingText } from '../../core/text/patterns.ts';
import { findClosestMatch } from '../../core/text/suggest.ts';
import { combineRequests, guessHostRequests, guessPathRequests, splitEndpoint } from '../common/proxy-config.ts';
import {
  type Block,
  findStatements,
  flattenTree,
  isKeywordEnabled,
  listChildren,
  readStringArg,
} from '../common/statements.ts';

const PASS_DIRECTIVES = ['proxy_pass', 'fastcgi_pass', 'grpc_pass', 'uwsgi_pass', 'scgi_pass'];

/** A rule, with the backend that it names. */
export interface NginxRule extends RouteHint {
  readonly target?: Backend;
}

function readServer(endpoint: string, defaultPort: number, protocol: BackendServer['protocol']): BackendServer | [] {
  const [, socket] = /^unix:([^:]+)/.exec(endpoint) ?? [];
  const { host, port = defaultPort } = splitEndpoint(endpoint);
  if (endpoint.includes('$')) return [];
  return socket ? { host: socket, port: 0, protocol } : { host, port, protocol };
}

/** Matches a hash whose key is the same whenever a client repeats a request. */
const STABLE_HASH = /^(ip_hash|hash (\$((binary_)?remote_addr|(request_)?uri|host|scheme))+( consistent)?)$/;
const IDLE_SERVER_STATEMENT = /^(server .* (backup|down)\b|hash \$(?!\w*remote_addr))/;

/** Returns the backend of a `proxy_pass` or the like: an upstream of the `http` or `stream` block, or a single server. */
export function readBackend(target: string, context: Block, protocol: BackendServer['protocol']): Backend {
  const [, scheme = '', name = ''] =
    /^(?:(\w+):\/\/)?(unix:[^:]*|[^/$]*(?:\$(?!(?:request_)?uri|is_args|\d)[^/]*)?)/.exec(target) ?? [];
  const upstreams = findStatements(context, 'upstream');
  const { block: upstream } = upstreams.find(({ tokens }) => tokens[1] === name) ?? {};
  const hosts = listChildren(context, 'upstream').map(({ tokens }) => splitEndpoint(tokens[1] ?? '').host);
  const isKnown = upstream || hosts.includes(name) || !/^[\w-]+$/.test(name);
  const names = isKnown ? [] : upstreams.map(({ tokens }) => tokens[1] ?? '');
  const similar = findClosestMatch(name, names);
  if (similar) return { name, servers: [], obstacle: `it is no upstream, and may be a typo for "${similar}"` };
  const defaultPort = scheme.endsWith('s') && !upstream ? 443 : 80;
  if (!upstream) return { name, servers: [readServer(name, defaultPort, protocol)].flat() };
  const servers = findStatements(upstream, 'server').flatMap(({ tokens: [, endpoint = '', ...options], location }) => {
    const isBackup = options.includes('backup') && !options.includes('down');
    return [readServer(endpoint, defaultPort, protocol)]
      .flat()
      .map((server) => ({ ...server, location, ...(isBackup && { isBackup }) }));
  });
  const hashes = upstream.some(({ tokens }) => STABLE_HASH.test(tokens.join(' ')));
  const mayHaveIdleServers =
    scheme.endsWith('s') || upstream.some(({ tokens }) => IDLE_SERVER_STATEMENT.test(tokens.join(' ')));
  return { name, servers, mayHaveIdleServers, ...(hashes && { affinity: { kind: 'hash' } }) };
}

/** Returns a text that a `server_name` or the key of a `map` matches. */
function findSample(pattern: string): string | undefined {
  return pattern.startsWith('~')
    ? findMatchingText(pattern.replace(/^~\*?/, '').replaceAll(/\?P?<\w+>/g, ''))
    : pattern;
}

/** Returns the requests that may give a variable, such as `$http_upgrade`, a value. */
function guessVariableRequests(variable: string, value: string | undefined): readonly RouteRequest[] {
  if (value === undefined || value === 'default') return [];
  if (/host$|server_name$/.test(variable)) return guessHostRequests(value);
  if (/uri$/.test(variable)) return guessPathRequests(value);
  if (variable === '$request_method') return [{ method: value }];
  const [, kind, name = ''] = /^\$(http|cookie|arg)_(\w+)$/.exec(variable) ?? [];
  if (kind === 'arg') return guessPathRequests(`?${name}=${value}`);
  if (kind === 'cookie') return [{ headers: { Cookie: `${name}=${value}` } }];
  return kind ? [{ headers: { [name.replaceAll('_', '-')]: value } }] : [];
}

/** Replaces the first variable of a target by each value that a `set` in `scopes`, the innermost first, or a `map` gives it. */
function expandTarget(
  target: string,
  scopes: readonly Block[],
  depth = 0,
): readonly { target: string; requests: readonly RouteRequest[] }[] {
  const [reference = '', name] = /\$\{?(\w+)\}?/.exec(target) ?? [];
  const findSets = (scope: Block) => findStatements(scope, 'set').filter(({ tokens }) => tokens[1] === `$${name}`);
  const sets = scopes.map(findSets).find((found) => found[0]) ?? [];
  const maps = findStatements(scopes.at(-1) ?? [], 'map', 'split_clients', 'geo');
  const map = maps.find(({ tokens }) => tokens.at(-1) === `$${name}`);
  const values = [
    ...sets.map(({ tokens }) => ({ value: tokens[2], requests: [] })),
    ...(map?.block ?? []).map(({ tokens: [key = '', value] }) => ({
      value,
      requests: guessVariableRequests(map?.tokens[1] ?? '', findSample(key)),
    })),
  ].filter(({ value }) => value);
  if (!values[0] || depth > 3) return [{ target, requests: [] }];
  return values.flatMap(({ value = '', requests }) => {
    const replaced = target.replace(reference, () => value);
    const expansions = expandTarget(replaced, scopes, depth + 1);
    return expansions.map((inner) => ({ ...inner, requests: combineRequests(requests, inner.requests) }));
  });
}

/** Guesses the requests that enter a `location` or `if` block. */
function guessBlockRequests([keyword, ...words]: readonly string[]): readonly RouteRequest[] {
  const [first = '', ...rest] = words.map((word) => word.replace(/^\((?=\$)|^["']|["']?\)$/g, '')).filter(Boolean);
  if (keyword === 'if')
    return guessVariableRequests(first, rest[0]?.startsWith('~') ? findSample(`~${rest[1]}`) : rest[1]);
  const pattern = words.join('');
  // A named location is usually the fallback for a file that does not exist.
  if (pattern.startsWith('@')) return [{}, { path: '/lvslab' }];
  const paths = guessPathRequests(findSample(pattern.replace(/^(=|\^~)/, '')));
  // A longer path gets past `try_files $uri/`, and an exact location for the prefix.
  return [...paths, ...paths.flatMap(({ path = '' }) => (path.endsWith('/') ? { path: `${path}lvslab` } : []))];
}

/** Returns the backend that an `error_page` asks if a block's own is down. Without `=`, the client would still get the error. */
function findFallback(scopes: readonly Block[]): string | undefined {
  // A block inherits error pages only if it has none.
  const pages = scopes.map((scope) => findStatements(scope, 'error_page')).find((own) => own.length > 0);
  const [status = '', uri] = pages?.find(({ tokens }) => tokens.includes('502'))?.tokens.slice(-2) ?? [];
  if (!/^=(200)?$/.test(status)) return undefined;
  const location = findStatements(scopes.flat(), 'location').find(({ tokens }) => tokens.at(-1) === uri);
  const [pass] = findStatements(location?.block ?? [], ...PASS_DIRECTIVES);
  return pass && readBackend(pass.tokens[1] ?? '', scopes.at(-1) ?? [], 'tcp').name;
}

/** @param scopes A block and those around it, up to `http` or `stream`. */
function readBlockRules(
  scopes: readonly Block[],
  requests: readonly RouteRequest[],
  protocol: BackendServer['protocol'],
): readonly NginxRule[] {
  const [block = []] = scopes;
  const isInternal = findStatements(block, 'internal').length > 0;
  const own = findStatements(block, ...PASS_DIRECTIVES).flatMap(({ tokens, location }) =>
    expandTarget(tokens[1] ?? '', scopes).map((pass) => {
      const backend = readBackend(pass.target, scopes.at(-1) ?? [], protocol);
      const target = isInternal ? { ...backend, getsSubrequests: true } : backend;
      return {
        target,
        backend: target.name,
        fallback: findFallback(scopes),
        location,
        requests: combineRequests(requests, pass.requests),
      };
    }),
  );
  const nested = findStatements(block, 'location', 'if').flatMap(({ tokens, block: inner = [] }) =>
    readBlockRules([inner, ...scopes], combineRequests(requests, guessBlockRequests(tokens)), protocol),
  );
  return [...own, ...nested];
}

/** Returns whether a `server` block has the non-standard status 444 for every request, or refuses every TLS handshake. */
function closesConnections(server: Block): boolean {
  const [location, other] = findStatements(server, 'location');
  const scopes = [server, ...(location?.tokens[1] === '/' && !other ? [location.block ?? []] : [])];
  return isKeywordEnabled(server, 'ssl_reject_handshake') || scopes.some((s) => readStringArg(s, 'return') === '444');
}

function guessServerRequests(server: Block): readonly RouteRequest[] {
  const names = findStatements(server, 'server_name').flatMap(({ tokens }) => tokens.slice(1));
  return combineRequests(names.flatMap((name) => guessHostRequests(findSample(name))));
}

/** Guesses a request for every name, `location` and `if` of a `server` block. */
export function listServerRequests(server: Block): readonly RouteRequest[] {
  return combineRequests(guessServerRequests(server), listMentionedRequests(server));
}

/** Reads the rules of a `server` block. Without any, it responds itself, unless it closes its connections. */
export function readRules(server: Block, context: Block, protocol: BackendServer['protocol']): readonly NginxRule[] {
  const hosts = guessServerRequests(server);
  const rules = readBlockRules([server, context], hosts, protocol);
  return rules[0] || closesConnections(server) ? rules : [{ backend: undefined, requests: hosts }];
}

/** Guesses a request for every `location` and `if`. One may be rewritten to another, or send a subrequest. */
export function listMentionedRequests(root: Block): readonly RouteRequest[] {
  return findStatements(flattenTree(root), 'location', 'if').flatMap(({ tokens }) => guessBlockRequests(tokens));
}
