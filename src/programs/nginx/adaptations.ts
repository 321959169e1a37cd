// The directives that nginx rejects in the lab, and may accept on the user's machine.

import type { FileLine } from '../../core/model/proxy.ts';
import { findClosestMatch } from '../../core/text/suggest.ts';
import { NGINX_CONF } from '../../nodes/apps/http.ts';
import type { ConfigLocation } from '../common/notes.ts';
import { findCitedLines, type RejectedFiles } from '../common/proxy-config.ts';
import { flattenTree } from '../common/statements.ts';
import { parseDirectives, TOKEN } from './directives.ts';

/** Removed directives, then those of Tengine, NGINX Plus, OpenResty and modules that Debian does not package. */
export const OTHER_BUILD_PATTERN =
  /unknown directive "(ssl|spdy_\w+|limit_zone|check(_\w+)?|(session_)?sticky|health_check|status_zone|least_time|consistent_hash|jvm_route|queue|ntlm|server_(tag|info|admin)|(req_status|sysguard|vhost_traffic_status|upsync|dyups|pagespeed|passenger|modsecurity|server_traffic_status|stream_server_traffic|concat|vod_|otel_|opentracing|app_protect|zstd|set_misc|keyval)\w*)"|invalid parameter "(spdy|slow_start=\w+)"|module '[\w.]+' not found|dlopen\(\)/;

/** The directives that only log or count requests, or that name the server in its responses. */
export const HARMLESS_CHANGE_PATTERN =
  /unknown log format|unknown directive "(status_zone|req_status|server_(tag|info|admin)|(vhost|server|stream_server)_traffic|otel_|opentracing)/;

/** The directives that nearly every file has. An unknown one that resembles them is a typo, whatever the build. */
const COMMON_DIRECTIVES = ['listen', 'location', 'server', 'server_name', 'upstream', 'proxy_pass', 'proxy_set_header'];

/** Returns whether an error is about a directive that may belong to a module which the lab lacks. */
function mayNeedModule(error: string, changedLines: readonly string[]): boolean {
  const name = /unknown directive "(\w+)"/.exec(error)?.[1];
  return name !== undefined && changedLines.length > 0 && !findClosestMatch(name, COMMON_DIRECTIVES);
}

/** The errors about a name that another file may define, each with the words that use that name. */
const UNDEFINED_NAMES: readonly (readonly [error: RegExp, isUse: (word: string, name: string) => boolean])[] = [
  [/unknown log format "([^"]+)"/, (word, name) => word === name],
  [/zero size shared memory zone "([^"]+)"/, (word, name) => word === name || word === `zone=${name}`],
  [/zone "([^"]+)" is unknown/, (word, name) => word === name],
  [/unknown "(\w+)" variable/, (word, name) => new RegExp(`\\$\\{?${name}\\b`, 'i').test(word)],
];

/** The directives that take the name of a log format or a zone. Any directive may have a variable. */
const NAMING_DIRECTIVE = /^(access_log|limit_req|limit_conn|\w+_cache)$/;

/** Returns a function that says whether a directive is what an error is about. */
function matchSubject(error: string): (words: readonly string[]) => boolean {
  for (const [pattern, isUse] of UNDEFINED_NAMES) {
    const name = pattern.exec(error)?.[1];
    if (name === undefined) continue;
    return ([keyword = '', ...words]) =>
      words.some((word) => isUse(word, name) && (word.includes('$') || NAMING_DIRECTIVE.test(keyword)));
  }
  const name = /(?:unknown directive|invalid parameter) "([^"]+)"/.exec(error)?.[1];
  return (words) => name === undefined || words.includes(name);
}

/** Explains why an upstream that has `server` lines is reported to have no servers. */
export function explainError(error: string, texts: RejectedFiles['texts']): string | undefined {
  const name = /no servers in upstream "([^"]+)"/.exec(error)?.[1];
  if (name === undefined) return undefined;
  const directives = [...texts].flatMap(([path, text]) => listDirectives(path, text));
  const upstream = directives.find(({ tokens }) => tokens[0] === 'upstream' && tokens[1] === name);
  const keywords = (upstream?.block ?? []).map(({ tokens }) => tokens[0]);
  // An included file may have the others.
  if (!keywords.includes('server') || keywords.includes('include')) return undefined;
  return `every server of ${name} is a \`backup\`; remove that word from at least one`;
}

function listDirectives(path: string, text: string) {
  const keepInclude = (pattern: string, location: ConfigLocation) => [
    { tokens: ['include', pattern], location, block: [] },
  ];
  return flattenTree(parseDirectives({ path, bytes: Buffer.from(text) }, keepInclude));
}

export function findForeignLines(error: string, files: RejectedFiles): readonly FileLine[] {
  const { texts, emptyFiles, changedLines, hasEmptyIncludes } = files;
  if (OTHER_BUILD_PATTERN.test(error) || mayNeedModule(error, changedLines)) return findCitedLines(error, texts);
  const lacksFiles = changedLines.length > 0 || hasEmptyIncludes || emptyFiles.length > 0 || !texts.has(NGINX_CONF);
  if (!lacksFiles || !UNDEFINED_NAMES.some(([pattern]) => pattern.test(error))) return [];
  const isSubject = matchSubject(error);
  return [...texts].flatMap(([path, text]) =>
    listDirectives(path, text)
      .filter(({ tokens }) => isSubject(tokens))
      .map(({ location }) => ({ path, line: location.line })),
  );
}

/** nginx numbers a directive by the line of its `;` or `{`. Of one with an invalid parameter, only that is removed. */
export function adaptStatement(text: string, line: number, error: string): string {
  const blank = (start: number, end: number) =>
    text.slice(0, start) + text.slice(start, end).replaceAll(/[^\n]/g, ' ') + text.slice(end);
  const tokens = [...text.matchAll(TOKEN)].filter(([token]) => !/^[\n#]/.test(token));
  const lineStart = text.split('\n', line - 1).reduce((offset, own) => offset + own.length + 1, 0);
  const lineEnd = `${text}\n`.indexOf('\n', lineStart);
  const isSubject = matchSubject(error);
  const parameter = /invalid parameter "([^"]+)"/.exec(error)?.[1];
  let first = 0;
  for (const [i, { 0: token, index }] of tokens.entries()) {
    if (!/^[{};]$/.test(token)) continue;
    const words = tokens.slice(first, i);
    first = i + 1;
    const isOnLine = index >= lineStart && index < lineEnd;
    if (!isOnLine || !words[0] || !isSubject(words.map(([word]) => word))) continue;
    const invalid = words.find(([word]) => word === parameter);
    if (invalid) return blank(invalid.index, invalid.index + invalid[0].length);
    return blank(words[0].index, token === '{' ? findBlockEnd(tokens.slice(i), text) : index + 1);
  }
  return text;
}

/** Returns the offset behind the block that the first token opens. */
function findBlockEnd(tokens: readonly RegExpExecArray[], text: string): number {
  let depth = 0;
  for (const { 0: token, index } of tokens) {
    if (token === '{') depth++;
    if (token === '}' && --depth === 0) return index + 1;
  }
  return text.length;
}
