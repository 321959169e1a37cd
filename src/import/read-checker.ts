import type { CheckerConfig, CheckerKind, CheckerUrl } from './conf.ts';
import { reportWords } from './keywords.ts';
import type { ImportNotes } from './notes.ts';
import { all, isSet, last, numberOf, timeOf, wordOf } from './statements.ts';
import type { ConfigStatement, Omission } from './syntax-tree.ts';

const KINDS: Readonly<Record<string, CheckerKind>> = {
  TCP_CHECK: 'tcp',
  HTTP_GET: 'http',
  SSL_GET: 'ssl',
  MISC_CHECK: 'misc',
  DNS_CHECK: 'dns',
  UDP_CHECK: 'udp',
  PING_CHECK: 'ping',
};
/** Checkers that the lab's servers cannot pass, with the reason. */
const OTHERS: Readonly<Record<string, string>> = {
  SMTP_CHECK: 'lab servers do not support SMTP',
  FILE_CHECK: 'a lab file cannot describe the contents of the tracked file',
  BFD_CHECK: 'lab servers do not support BFD',
};

/** Default retry counts that differ from 1 (keepalived.conf(5)). */
const RETRIES: Readonly<Partial<Record<CheckerKind, number>>> = { dns: 3, misc: 0 };

/** Settings that a checker inherits from its virtual or real server. */
export interface CheckerDefaults {
  readonly timeout: number;
  readonly retry: number | undefined;
  readonly pause: number | undefined;
  readonly every: number;
  readonly warmup: number | undefined;
  readonly host: string | undefined;
  /** The real server's address. */
  readonly address: string;
}

/** Reads the checkers of a real server. */
export function readCheckers(
  real: readonly ConfigStatement[],
  defaults: CheckerDefaults,
  notes: ImportNotes,
): readonly CheckerConfig[] {
  return real.flatMap((statement): CheckerConfig[] => {
    const [word = ''] = statement.words;
    const kind = KINDS[word];
    const other = OTHERS[word];
    if (kind === undefined && other === undefined) return [];
    const block = statement.block ?? [];
    reportWords(word, block, notes);
    return [readChecker(kind ?? 'tcp', statement, block, defaults, other && `${word}: ${other}`, notes)];
  });
}

function readChecker(
  kind: CheckerKind,
  at: ConfigStatement,
  block: readonly ConfigStatement[],
  defaults: CheckerDefaults,
  other: string | undefined,
  notes: ImportNotes,
): CheckerConfig {
  const every = timeOf(block, notes, 'delay_loop') ?? defaults.every;
  const pause = kind === 'dns' ? every : isWeb(kind) ? 3000 : 1000;
  const urls = all(block, 'url');
  return {
    kind,
    at,
    every,
    timeout:
      timeOf(block, notes, kind === 'misc' ? 'misc_timeout' : 'connect_timeout') ??
      (kind === 'misc' ? every : defaults.timeout),
    retry: numberOf(block, notes, 'retry', 'nb_get_retry', 'nb_sock_retry') ?? defaults.retry ?? RETRIES[kind] ?? 1,
    pause: timeOf(block, notes, 'delay_before_retry') ?? defaults.pause ?? pause,
    warmup: timeOf(block, notes, 'warmup') ?? defaults.warmup,
    port: numberOf(block, notes, 'connect_port'),
    asks: asked(kind, block),
    pages: isWeb(kind) ? pagesOf(urls, wordOf(block, 'virtualhost') ?? defaults.host) : [],
    type: (wordOf(block, 'type') ?? 'SOA').toUpperCase(),
    dynamic: isSet(block, 'misc_dynamic'),
    wants: urls.flatMap(({ block: url = [] }) => wantsOf(url)),
    beyond: other ?? beyondOf(block, defaults.address),
  };
}

function isWeb(kind: CheckerKind): boolean {
  return kind === 'http' || kind === 'ssl';
}

function asked(kind: CheckerKind, block: readonly ConfigStatement[]): string {
  return kind === 'misc' ? (last(block, 'misc_path')?.words.slice(1).join(' ') ?? '') : (wordOf(block, 'name') ?? '.');
}

/** Reads the URLs of an HTTP or SSL check. `host` is the default virtual host. */
function pagesOf(urls: readonly ConfigStatement[], host: string | undefined): readonly CheckerUrl[] {
  const pages = urls.map(({ block = [] }) => ({
    path: wordOf(block, 'path') ?? '/',
    host: wordOf(block, 'virtualhost') ?? host,
  }));
  return pages.length > 0 ? pages : [{ path: '/', host }];
}

/** Returns the reason if no lab server can pass the check. */
function beyondOf(block: readonly ConfigStatement[], address: string): string | undefined {
  const other = wordOf(block, 'connect_ip');
  if ((other !== undefined && other !== address) || last(block, 'host'))
    return "it connects to an address other than the real server's";
  if (last(block, 'require_reply', 'payload'))
    return "it expects a specific reply, which the lab's servers do not send";
  return undefined;
}

/**
 * Finds the expectations in a `url` block that only the production servers can meet. Without them, keepalived accepts
 * any status from 200 to 299 (keepalived.conf(5), status_code).
 */
function wantsOf(url: readonly ConfigStatement[]): readonly Omission[] {
  return url.flatMap((at): readonly Omission[] => {
    const [word = '', ...values] = at.words;
    if (word === 'digest')
      return [{ at, text: 'it expects the digest of a page that only the production servers have' }];
    if (word.startsWith('regex')) return [{ at, text: 'it searches a page that only the production servers have' }];
    if (word === 'status_code' && values.length > 0 && !values.some(includesOk))
      return [{ at, text: `it expects status ${values.join(' ')}, but the lab's servers return 200` }];
    return [];
  });
}

function includesOk(code: string): boolean {
  const [from, to] = code.split('-').map(Number);
  return from !== undefined && from <= 200 && 200 <= (to ?? from);
}
