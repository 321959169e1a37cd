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

/** The settings that a virtual server passes on to its real servers, and those to their checkers. */
interface CheckerSettings extends Pick<CheckerConfig, 'intervalMs' | 'timeoutMs'> {
  readonly retry?: number | undefined;
  readonly retryDelayMs?: number | undefined;
  readonly warmupMs?: number | undefined;
  readonly host?: string | undefined;
}

/** keepalived's defaults for delay_loop and connect_timeout. */
export const CHECKER_DEFAULTS: CheckerSettings = { intervalMs: 60_000, timeoutMs: 5000 };

/** Overrides the inherited settings with those of a virtual_server, a real_server or a checker of this `kind`. */
export function readCheckerSettings(block: Block, inherited: CheckerSettings, notes: ImportNotes, kind?: CheckerKind) {
  const readMs = (keyword: string) => readDurationArgMs(block, notes, keyword);
  return {
    intervalMs: readMs('delay_loop') ?? inherited.intervalMs,
    timeoutMs: readMs(kind === 'misc' ? 'misc_timeout' : 'connect_timeout') ?? inherited.timeoutMs,
    retry: readNumberArg(block, notes, 'retry', ...(isWebCheck(kind) ? ['nb_get_retry'] : [])) ?? inherited.retry,
    retryDelayMs: readMs('delay_before_retry') ?? inherited.retryDelayMs,
    warmupMs: readMs('warmup') ?? inherited.warmupMs,
    host: readStringArg(block, 'virtualhost') ?? inherited.host,
  };
}

function isWebCheck(kind: CheckerKind | undefined): boolean {
  return kind === 'http' || kind === 'ssl';
}

/** Reads the checkers of a real server. `addresses` are those of all real servers of its service. */
export function readCheckers(
  serverBlock: Block,
  service: CheckerSettings & { readonly addresses: readonly string[] },
  notes: ImportNotes,
): CheckerConfig[] {
  const server = readCheckerSettings(serverBlock, service, notes);
  return serverBlock.flatMap((statement) => {
    const { tokens, location, block = [] } = statement;
    const [keyword = ''] = tokens;
    const kind = KINDS[keyword];
    if (kind === undefined) return [];
    reportUnsupportedKeywords(keyword, block, notes);
    // A script has the virtual server's interval to finish, whatever its own (misc_check_thread in check/check_misc.c).
    const inherited = kind === 'misc' ? { ...server, timeoutMs: service.intervalMs } : server;
    const { host, ...timers } = readCheckerSettings(block, inherited, notes, kind);
    const fixedRetryDelayMs = isWebCheck(kind) ? 3000 : 1000;
    const command = findLastStatement(block, 'misc_path')?.tokens.slice(1).join(' ') ?? '';
    const urls = findStatements(block, 'url');
    const blocker = explainUnpassable(keyword, block, service.addresses);
    return {
      kind,
      statement,
      ...timers,
      retry: timers.retry ?? DEFAULT_RETRIES[kind] ?? 1,
      retryDelayMs: timers.retryDelayMs ?? (kind === 'dns' ? timers.intervalMs : fixedRetryDelayMs),
      port: readNumberArg(block, notes, 'connect_port'),
      target: kind === 'misc' ? command : (readStringArg(block, 'name') ?? '.'),
      pages: isWebCheck(kind) ? readUrls(urls, host) : [],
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
