// Reads the health check of a backend. Section numbers refer to HAProxy's configuration manual for 3.0.

import type { Exchange } from '../../core/model/node.ts';
import type { CheckResponses } from '../../core/model/proxy.ts';
import { findMatchingText, matchWithTimeout } from '../../core/text/patterns.ts';
import { GREETING_DELAY_MS, SMTP_GREETING, toBytes } from '../../nodes/apps/responder.ts';
import type { ConfigLocation } from '../common/notes.ts';
import { parseProxyDurationMs } from '../common/proxy-config.ts';
import { type Block, type ConfigStatement, findStatements, readOption } from '../common/statements.ts';

const CHECK_OPTION = /^(httpchk|smtpchk|ssl-hello-chk|(tcp|mysql|pgsql|redis|ldap|spop|external)-check)$/;

/** A HandshakeV10 packet of MySQL's client/server protocol. */
const MYSQL_GREETING =
  '\x50\0\0\0\n8.0.0-lvslab\0\x01\0\0\0abcdefgh\0\xff\xf7\x21\x02\0\x08\0\x15\0\0\0\0\0\0\0\0\0\0ijklmnopqrst\0mysql_native_password\0';

/** The responder recognizes the other built-in checks by their first message. */
const GREETINGS: Readonly<Record<string, string>> = { smtpchk: SMTP_GREETING, 'mysql-check': MYSQL_GREETING };

/** The options of `expect` that precede its match. Each has one argument. */
const EXPECT_OPTION = /^(min-recv|comment|(ok|error|tout)-status|on-(success|error)|status-code)$/;

/** The statuses to try for an expectation, the usual ones first. */
const STATUSES = Array.from({ length: 400 }, (_, i) => 200 + i);

/**
 * Returns what a stand-in must do to pass the health check of a `backend` or `listen` section (§4.2), and a remark if
 * HAProxy drops a rule of its `defaults` without a warning. The tokens may still have the escapes \r, \n, \t and \xNN.
 */
export function readHealthCheck(
  own: Block,
  defaults: Block,
): CheckResponses & { readonly remark?: { readonly location: ConfigLocation; readonly text: string } } {
  const all = [...defaults, ...own];
  const servers = findStatements(all, 'server', 'server-template', 'default-server').map(({ tokens }) => tokens);
  const option = findCheckOption(all);
  if (!servers.some((words) => words.includes('check'))) return { pages: [] };
  // Rules without any option are a TCP check.
  const kind = option?.tokens[1] ?? 'tcp-check';
  const greetingDelayMs = Math.min(GREETING_DELAY_MS, Math.floor(readTimeoutMs(all, servers) / 2));
  if (GREETINGS[kind]) return { pages: [], checkPorts: [{ greeting: GREETINGS[kind], greetingDelayMs }] };
  if (kind !== 'httpchk' && kind !== 'tcp-check') return { pages: [] };
  const listRules = (block: Block) =>
    findStatements(block, kind === 'httpchk' ? 'http-check' : kind).filter(
      ({ tokens: [, verb] }) => verb !== 'disable-on-404' && verb !== 'send-state',
    );
  // A section has one list of rules, which begins with the request of `option httpchk`. Any rule of its own starts a new
  // list (proxy_parse_httpcheck in src/tcpcheck.c).
  const hasOwnList = listRules(own)[0] ?? (kind === 'httpchk' ? findCheckOption(own) : undefined);
  const section = hasOwnList ? own : defaults;
  const rules = listRules(section).map(({ tokens }) => tokens.slice(1).map(decodeEscapes));
  const request = findCheckOption(section)?.tokens.slice(2).map(decodeEscapes) ?? [];
  const connections = splitConnections(rules);
  const responses =
    kind === 'httpchk'
      ? readHttpRules(connections, request)
      : readTcpRules(connections, Math.floor(greetingDelayMs / connections.length));
  const dropped = hasOwnList && findDroppedRule(own, defaults, listRules);
  const text = `"${dropped?.tokens.join(' ')}" of defaults does not apply to a section that has its own "${hasOwnList?.tokens.slice(0, 2).join(' ')}"; repeat it there`;
  return {
    ...(responses ?? { pages: [] }),
    ...(dropped && { remark: { location: dropped.location, text } }),
  };
}

function findCheckOption(block: Block): ConfigStatement | undefined {
  return findStatements(block, 'option').findLast(({ tokens: [, name = ''] }) => CHECK_OPTION.test(name));
}

/** Finds the request or expectation of `defaults` for which a section with its own rules has no replacement. */
function findDroppedRule(own: Block, defaults: Block, listRules: (block: Block) => Block) {
  const findRule = (block: Block, verb: string) => listRules(block).find(({ tokens }) => tokens[1] === verb);
  const findRequest = (block: Block) => {
    const option = findCheckOption(block);
    return findRule(block, 'send') ?? (option?.tokens[2] === undefined ? undefined : option);
  };
  const expectation = findRule(own, 'expect') ? undefined : findRule(defaults, 'expect');
  return expectation ?? ((findRequest(own) ?? findCheckOption(own)) ? undefined : findRequest(defaults));
}

/** Without `timeout check`, a check may take one interval. */
function readTimeoutMs(block: Block, servers: readonly (readonly string[])[]): number {
  const timeout = findStatements(block, 'timeout').findLast(({ tokens }) => tokens[1] === 'check')?.tokens[2];
  const texts = timeout ? [timeout] : servers.map((words) => readOption(words, 'inter'));
  return Math.min(...texts.map((text) => parseProxyDurationMs(text, 1) ?? Infinity));
}

/** §2.2. */
function decodeEscapes(word: string): string {
  const characters: Readonly<Record<string, string>> = { r: '\r', n: '\n', t: '\t' };
  return word.replace(
    /\\(?:([rnt])|x([\da-fA-F]{2}))/g,
    (_, letter: string, hex: string) => characters[letter] ?? String.fromCharCode(Number.parseInt(hex, 16)),
  );
}

/** The words of a `connect` rule, and the rules that follow it. */
interface Connection {
  readonly connect: readonly string[];
  readonly port: number | undefined;
  readonly rules: (readonly string[])[];
}

function splitConnections(rules: readonly (readonly string[])[]): readonly Connection[] {
  const connections: Connection[] = [];
  for (const words of rules.filter(([verb = '']) => /^(connect|send|expect)/.test(verb))) {
    const connect = words[0] === 'connect' ? words : [];
    if (connect[0] || !connections[0])
      connections.push({ connect, port: Number(readOption(connect, 'port')) || undefined, rules: [] });
    if (!connect[0]) connections.at(-1)?.rules.push(words);
  }
  return connections;
}

/** Parses `expect [OPTION VALUE]... [!] MATCH PATTERN...`. */
function parseExpectation(words: readonly string[]) {
  let start = 1;
  while (EXPECT_OPTION.test(words[start] ?? '')) start += 2;
  const isNegated = words[start]?.startsWith('!') === true;
  const [match = '', ...args] = words.slice(words[start] === '!' ? start + 1 : start);
  return { isNegated, match: match.replace(/^!/, ''), args, minBytes: Number(readOption(words, 'min-recv') ?? 0) };
}

type Expectation = ReturnType<typeof parseExpectation>;

/** Returns a text that a match of `string`, `rstring` or `string-lf` accepts, if the lab can tell. */
function findExpectedText({ match, args: [pattern = ''] }: Pick<Expectation, 'match' | 'args'>): string | undefined {
  if (match.startsWith('r')) return findMatchingText(pattern);
  return match.endsWith('-lf') && pattern.includes('%') ? undefined : pattern;
}

function acceptsStatus({ isNegated, match, args: [pattern = ''] }: Expectation): (status: number) => boolean {
  if (match === 'rstatus') {
    // A pattern without a matching text may be one that JavaScript rejects.
    if (findMatchingText(pattern) === undefined) return () => false;
    return (status) => {
      const result = matchWithTimeout(pattern, `${status}`);
      return result.ok && result.value !== isNegated;
    };
  }
  const ranges = pattern.split(',').map((range) => range.split('-').map(Number));
  return (status) => ranges.some(([from = 0, to = from]) => from <= status && status <= to) !== isNegated;
}

/** Returns a header that `hdr name [-m METHOD] NAME [value [-m METHOD] VALUE]` accepts. */
function findExpectedHeader({ args }: Expectation): readonly [string, string] | undefined {
  const read = (keyword: string) => {
    const start = args.findIndex((word) => word === keyword || word === `${keyword}-lf`);
    const [kind = '', flag, method, pattern] = start < 0 ? [] : args.slice(start);
    const text = (flag === '-m' ? pattern : flag) ?? 'lvslab';
    return findExpectedText({ match: method === 'reg' ? 'rstring' : kind, args: [text] });
  };
  const [name, value] = [read('name'), read('value')];
  return name === undefined || value === undefined ? undefined : [name.toLowerCase(), value];
}

/** Returns the response that meets some expectations of `http-check`. By default, any 2xx or 3xx status passes. */
function buildResponse(expectations: readonly Expectation[]) {
  const tests = expectations.filter(({ match }) => match.endsWith('status')).map(acceptsStatus);
  const status = STATUSES.find((candidate) => tests.every((accepts) => accepts(candidate)));
  const required = expectations.filter(({ isNegated }) => !isNegated);
  const texts = required.filter(({ match }) => match.includes('string')).map(findExpectedText);
  const headers = required.filter(({ match }) => match.endsWith('hdr')).map(findExpectedHeader);
  if (status === undefined || texts.includes(undefined) || headers.includes(undefined)) return undefined;
  const known = headers.filter((header) => header !== undefined);
  return { status, text: texts.join('\n'), ...(known[0] && { headers: Object.fromEntries(known) }) };
}

/** `option` has the arguments of `option httpchk`: [[METHOD] URI [VERSION [HOST]]]. The first `send` rule adds to them. */
function readHttpRules(connections: readonly Connection[], option: readonly string[]): CheckResponses | undefined {
  const requests = connections.flatMap(({ port, rules }) => {
    const sends = rules.flatMap((words, i) => (i === 0 || words[0] === 'send' ? i : []));
    return sends.map((start, i) => ({ port, rules: rules.slice(start, sends[i + 1]) }));
  });
  const pages = requests.flatMap(({ port, rules }, i) => {
    const send = rules.find(([verb]) => verb === 'send') ?? [];
    const inherited = i === 0 ? option : [];
    const uri = readOption(send, 'uri') ?? readOption(send, 'uri-lf') ?? inherited[1] ?? inherited[0] ?? '/';
    const path = uri.replace(/^\w+:\/\/[^/]*\/?/, '/').replace(/\?.*/s, '');
    const [, host] = /(?:hdr |\n)host:? ?([\w.-]+)(?::\d+)?(?:\s|$)/i.exec([...send, ...inherited].join(' ')) ?? [];
    const response = buildResponse(rules.filter(([verb]) => verb === 'expect').map(parseExpectation));
    if (response?.status === 200 && response.text === '' && !response.headers) return [];
    if (!response || /%\[|\$/.test(path)) return undefined;
    return { path, ...response, ...(port && { port }), ...(host && { host }) };
  });
  const known = pages.filter((page) => page !== undefined);
  const checkPorts = connections.flatMap(({ port }) => (port ? { port } : []));
  return known.length < pages.length ? undefined : { pages: known, checkPorts };
}

function decodeHex(text: string | undefined): string | undefined {
  return text && Buffer.from(text.padEnd(text.length + (text.length % 2), '0'), 'hex').toString('latin1');
}

/** Returns the bytes of a text. Characters up to U+00FF are assumed to come from escapes. */
function encodeText(text: string | undefined): string | undefined {
  return text && (/[\u0100-\uffff]/.test(text) ? toBytes(text) : text);
}

/** Returns bytes that meet consecutive expectations of `tcp-check`, all of which search the same input. */
function buildReply(expectations: readonly Expectation[]): string | undefined {
  const parts = expectations
    .filter(({ isNegated }) => !isNegated)
    .map((rule) => (rule.match.includes('binary') ? decodeHex : encodeText)(findExpectedText(rule)));
  if (parts.includes(undefined)) return undefined;
  const isBinary = expectations.some(({ match }) => match.includes('binary'));
  const isAnchored = expectations.some(({ match, args }) => match === 'rstring' && args[0]?.endsWith('$'));
  const reply = parts.join(isBinary ? '' : ' ').padEnd(Math.max(...expectations.map(({ minBytes }) => minBytes)));
  return reply !== '' && (isBinary || isAnchored || reply.endsWith('\n')) ? reply : `${reply}\r\n`;
}

/** Of a request with variables, only the part before the first is known. */
function readRequest(sends: readonly (readonly string[])[]): string {
  let request = '';
  for (const [verb = '', data = ''] of sends) {
    const known = verb.endsWith('-lf') ? data.replace(/%.*/s, '') : data;
    request += (verb.includes('binary') ? decodeHex : encodeText)(known);
    if (known !== data) break;
  }
  return request;
}

function readTcpRules(connections: readonly Connection[], greetingDelayMs: number): CheckResponses | undefined {
  const checkPorts = [];
  for (const { port, rules } of connections) {
    const dialogue: Exchange[] = [];
    let greeting: string | undefined;
    // A turn is a run of `send` rules with the `expect` rules that follow it.
    const startsTurn = (i: number) => i === 0 || (rules[i]?.[0] !== 'expect' && rules[i - 1]?.[0] === 'expect');
    const starts = [...rules.keys()].filter(startsTurn);
    for (const turn of starts.map((start, i) => rules.slice(start, starts[i + 1]))) {
      const sends = turn.filter(([verb]) => verb !== 'expect');
      const expectations = turn.slice(sends.length).map(parseExpectation);
      if (!expectations[0]) continue;
      const [request, response] = [readRequest(sends), buildReply(expectations)];
      // Without `min-recv`, HAProxy accepts the absence of a text only once the server has closed the connection.
      const isLast = expectations.some(({ isNegated, minBytes }) => isNegated && minBytes === 0);
      if (response === undefined || (sends[0] ? request === '' : isLast)) return undefined;
      if (sends[0]) dialogue.push({ request, response, ...(isLast && { isLast }) });
      else greeting = response;
    }
    checkPorts.push({ port, ...(greeting && { greeting, greetingDelayMs }), ...(dialogue[0] && { dialogue }) });
  }
  return { pages: [], checkPorts };
}
