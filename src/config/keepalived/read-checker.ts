import type { CheckerConfig, CheckerKind, CheckerUrl, ConfigStatement } from './config-model.ts';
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
};
/** Checkers that the lab's servers cannot pass, with the reason. */
const UNSUPPORTED_CHECKERS: Readonly<Record<string, string>> = {
  FILE_CHECK: 'a lab file cannot describe the contents of the tracked file',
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

/** keepalived's default health check interval. */
export const DEFAULT_DELAY_LOOP_MS = 60_000;

/** Reads the checkers of a real server. */
export function readCheckers(
  serverBlock: readonly ConfigStatement[],
  defaults: CheckerDefaults,
  notes: ImportNotes,
): readonly CheckerConfig[] {
  return serverBlock.flatMap((statement): CheckerConfig[] => {
    const [keyword = ''] = statement.tokens;
    const kind = KINDS[keyword];
    const unsupportedReason = UNSUPPORTED_CHECKERS[keyword];
    if (kind === undefined && unsupportedReason === undefined) return [];
    const block = statement.block ?? [];
    reportUnsupportedKeywords(keyword, block, notes);
    return [
      readChecker(
        kind ?? 'tcp',
        statement,
        block,
        defaults,
        unsupportedReason && `${keyword}: ${unsupportedReason}`,
        notes,
      ),
    ];
  });
}

function readChecker(
  kind: CheckerKind,
  statement: ConfigStatement,
  block: readonly ConfigStatement[],
  defaults: CheckerDefaults,
  unsupportedReason: string | undefined,
  notes: ImportNotes,
): CheckerConfig {
  const intervalMs = readDurationArgMs(block, notes, 'delay_loop') ?? defaults.intervalMs;
  const fixedRetryDelayMs = isWeb(kind) ? 3000 : 1000;
  const defaultRetryDelayMs = kind === 'dns' ? intervalMs : fixedRetryDelayMs;
  const urls = findStatements(block, 'url');
  const text = unsupportedReason ?? findImportBlocker(block, defaults.addresses);
  return {
    kind,
    statement,
    intervalMs,
    timeoutMs:
      readDurationArgMs(block, notes, kind === 'misc' ? 'misc_timeout' : 'connect_timeout') ??
      (kind === 'misc' ? defaults.scriptTimeoutMs : defaults.timeoutMs),
    retry:
      readNumberArg(block, notes, 'retry', ...(isWeb(kind) ? ['nb_get_retry'] : [])) ??
      defaults.retry ??
      DEFAULT_RETRIES[kind] ??
      1,
    retryDelayMs: readDurationArgMs(block, notes, 'delay_before_retry') ?? defaults.retryDelayMs ?? defaultRetryDelayMs,
    warmupMs: readDurationArgMs(block, notes, 'warmup') ?? defaults.warmupMs,
    port: readNumberArg(block, notes, 'connect_port'),
    target: readTarget(kind, block),
    pages: isWeb(kind) ? readUrls(urls, readStringArg(block, 'virtualhost') ?? defaults.host) : [],
    type: (readStringArg(block, 'type') ?? 'SOA').toUpperCase(),
    dynamic: isKeywordEnabled(block, 'misc_dynamic'),
    contentRequirements: findStatements(flattenTree(urls), 'digest', 'regex', 'regex_no_match', 'status_code')
      .filter(({ tokens: [keyword, ...values] }) => keyword !== 'status_code' || !values.some(includesOk))
      .map(({ tokens }) => tokens.join(' ')),
    importBlocker: text === undefined ? undefined : { location: statement.location, text },
  };
}

function isWeb(kind: CheckerKind): boolean {
  return kind === 'http' || kind === 'ssl';
}

function readTarget(kind: CheckerKind, block: readonly ConfigStatement[]): string {
  return kind === 'misc'
    ? (findLastStatement(block, 'misc_path')?.tokens.slice(1).join(' ') ?? '')
    : (readStringArg(block, 'name') ?? '.');
}

/** Reads the URLs of an HTTP or SSL check. `host` is the default virtual host. */
function readUrls(urls: readonly ConfigStatement[], host: string | undefined): readonly CheckerUrl[] {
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
function findImportBlocker(block: readonly ConfigStatement[], addresses: readonly string[]): string | undefined {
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
