import type { Block, CheckerConfig, CheckerKind, CheckerUrl } from './config-model.ts';
import { reportUnsupportedKeywords } from './keywords.ts';
import type { ImportNotes } from './notes.ts';
import {
  findLastStatement,
  findStatements,
  flattenTree,
  isKeywordEnabled,
  readDurationArgMs,
  readNumberArg,
  readStringArg,
} from './statements.ts';

const KINDS: Readonly<Record<string, CheckerKind>> = {
  TCP_CHECK: 'tcp',
  HTTP_GET: 'http',
  SSL_GET: 'ssl',
  MISC_CHECK: 'misc',
  DNS_CHECK: 'dns',
  UDP_CHECK: 'udp',
  PING_CHECK: 'ping',
  SMTP_CHECK: 'smtp',
  // Like a ping, it only shows that the host is up.
  BFD_CHECK: 'ping',
  // No lab server can pass it, so its kind does not matter.
  FILE_CHECK: 'tcp',
};

/** Default retry counts that differ from 1 (keepalived.conf(5)). */
const DEFAULT_RETRIES: Readonly<Partial<Record<CheckerKind, number>>> = { dns: 3, misc: 0 };

/** Settings that a checker inherits from its virtual or real server. */
export interface CheckerDefaults {
  readonly timeoutMs: number;
  /** The virtual server's interval, even if the checker has another (misc_check_thread in check/check_misc.c). */
  readonly scriptTimeoutMs: number;
  readonly retry: number | undefined;
  readonly retryDelayMs: number | undefined;
  readonly intervalMs: number;
  readonly warmupMs: number | undefined;
  readonly host: string | undefined;
  /** The addresses of the service's real servers. */
  readonly addresses: readonly string[];
}

/** Overrides the inherited settings with those of a virtual_server or real_server. */
export function readCheckerDefaults<T extends Partial<CheckerDefaults>>(
  block: Block,
  inherited: T,
  notes: ImportNotes,
) {
  return {
    ...inherited,
    intervalMs: readDurationArgMs(block, notes, 'delay_loop') ?? inherited.intervalMs ?? DEFAULT_DELAY_LOOP_MS,
    timeoutMs: readDurationArgMs(block, notes, 'connect_timeout') ?? inherited.timeoutMs ?? DEFAULT_CONNECT_TIMEOUT_MS,
    retry: readNumberArg(block, notes, 'retry') ?? inherited.retry,
    retryDelayMs: readDurationArgMs(block, notes, 'delay_before_retry') ?? inherited.retryDelayMs,
    warmupMs: readDurationArgMs(block, notes, 'warmup') ?? inherited.warmupMs,
    host: readStringArg(block, 'virtualhost') ?? inherited.host,
  };
}

/** keepalived's default connection timeout. */
const DEFAULT_CONNECT_TIMEOUT_MS = 5000;
/** keepalived's default health check interval. */
export const DEFAULT_DELAY_LOOP_MS = 60_000;

/** Reads the checkers of a real server. */
export function readCheckers(serverBlock: Block, defaults: CheckerDefaults, notes: ImportNotes): CheckerConfig[] {
  return serverBlock.flatMap((statement) => {
    const { tokens, location, block = [] } = statement;
    const [keyword = ''] = tokens;
    const kind = KINDS[keyword];
    if (kind === undefined) return [];
    reportUnsupportedKeywords(keyword, block, notes);
    const isWeb = kind === 'http' || kind === 'ssl';
    const isScript = kind === 'misc';
    const readMs = (name: string) => readDurationArgMs(block, notes, name);
    const intervalMs = readMs('delay_loop') ?? defaults.intervalMs;
    const retry = readNumberArg(block, notes, 'retry', ...(isWeb ? ['nb_get_retry'] : [])) ?? defaults.retry;
    const fixedRetryDelayMs = isWeb ? 3000 : 1000;
    const command = findLastStatement(block, 'misc_path')?.tokens.slice(1).join(' ') ?? '';
    const urls = findStatements(block, 'url');
    const blocker = explainUnpassable(keyword, block, defaults.addresses);
    return {
      kind,
      statement,
      intervalMs,
      timeoutMs: isScript
        ? (readMs('misc_timeout') ?? defaults.scriptTimeoutMs)
        : (readMs('connect_timeout') ?? defaults.timeoutMs),
      retry: retry ?? DEFAULT_RETRIES[kind] ?? 1,
      retryDelayMs:
        readMs('delay_before_retry') ?? defaults.retryDelayMs ?? (kind === 'dns' ? intervalMs : fixedRetryDelayMs),
      warmupMs: readMs('warmup') ?? defaults.warmupMs,
      port: readNumberArg(block, notes, 'connect_port'),
      target: isScript ? command : (readStringArg(block, 'name') ?? '.'),
      pages: isWeb ? readUrls(urls, readStringArg(block, 'virtualhost') ?? defaults.host) : [],
      type: (readStringArg(block, 'type') ?? 'SOA').toUpperCase(),
      dynamic: isKeywordEnabled(block, 'misc_dynamic'),
      contentRequirements: findStatements(flattenTree(urls), 'digest', 'regex', 'regex_no_match', 'status_code')
        .filter(({ tokens: [name, ...values] }) => name !== 'status_code' || !values.some(includesOk))
        .map(({ tokens }) => tokens.join(' ')),
      importBlocker: blocker === undefined ? undefined : { location, text: blocker },
    };
  });
}

/** Reads the URLs of an HTTP or SSL check. `host` is the default virtual host. */
function readUrls(urls: Block, host: string | undefined): readonly CheckerUrl[] {
  const pages = urls.map(({ block = [] }) => {
    const codes = findStatements(block, 'status_code').flatMap(({ tokens }) => tokens.slice(1));
    return {
      path: readStringArg(block, 'path') ?? '/',
      host: readStringArg(block, 'virtualhost') ?? host,
      status: codes.some(includesOk) ? undefined : Number.parseInt(codes[0] ?? '', 10) || undefined,
      digest: readStringArg(block, 'digest'),
      regex: findLastStatement(block, 'regex_no_match') ? undefined : readStringArg(block, 'regex'),
    };
  });
  return pages.length > 0 ? pages : [{ path: '/', host }];
}

/** Returns the reason if no lab server can pass the check. */
function explainUnpassable(keyword: string, block: Block, addresses: readonly string[]): string | undefined {
  if (keyword === 'FILE_CHECK') return 'FILE_CHECK: a lab file cannot describe the contents of the tracked file';
  const connectIp = readStringArg(block, 'connect_ip');
  if ((connectIp !== undefined && !addresses.includes(connectIp)) || findLastStatement(block, 'host'))
    return "it connects to an address other than the real servers'";
  if (findLastStatement(block, 'require_reply', 'payload'))
    return "it expects a specific reply, which the lab's servers do not send";
  return undefined;
}

function includesOk(code: string): boolean {
  const [from, to] = code.split('-').map(Number);
  return from !== undefined && from <= 200 && 200 <= (to ?? from);
}
