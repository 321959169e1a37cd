import type { HealthCheck } from '../model/health.ts';
import type { App } from '../model/words.ts';
import { isLoopback } from '../net/cidr.ts';
import type {
  CheckerConfig,
  CheckerUrl,
  DirectorConfig,
  RealServerConfig,
  ReferencedProgram,
  VirtualServerConfig,
} from './conf.ts';
import type { ImportNotes } from './notes.ts';
import type { ConfigLocation } from './source-location.ts';
import { programOf } from './statements.ts';
import { timeText } from './time-format.ts';

/** Programs in the node image that a configuration may call. A Docker test verifies this list. */
export const IN_NODES =
  `true false sh bash dash test [ curl ping ip grep pgrep pidof pkill killall kill ps cat nc ipvsadm ipvsadm-restore ipvsadm-save
  arping arp ss sleep echo touch rm mkdir rmdir mv cp ln ls chmod chown date sed awk sort cut head tail tr wc seq stat find tee
  env timeout basename dirname readlink hostname logger sysctl iptables ip6tables nft ifconfig route netstat tcpdump mysql
  mariadb vtysh`.split(/\s+/);
/** The standard locations of these programs on production machines. */
const BIN = /^\/(usr\/)?s?bin\//;

/** Returns whether a command's program is in the node image or was supplied with the configuration. */
export function isThere(command: string, given: ReadonlySet<string>): boolean {
  const program = programOf(command);
  return IN_NODES.includes(program.replace(BIN, '')) || given.has(program);
}

/** Finds a health check that would take a service's real servers down in the lab, and explains why. */
export function failingCheck(
  service: VirtualServerConfig,
  given: ReadonlySet<string>,
): { readonly place: ConfigLocation; readonly text: string } | undefined {
  for (const real of service.reals)
    for (const check of real.checkers) {
      const why = unmet(check, service, real, given) ?? check.wants[0]?.text;
      if (why !== undefined) return { place: check.at.place, text: why };
    }
  return undefined;
}

function asksOwnPort(check: CheckerConfig, real: RealServerConfig): boolean {
  return check.port === undefined || check.port === real.port;
}

/** Infers the application protocol from the health checks on the service port. Returns undefined for HTTP. */
export function appOfChecks({ protocol, reals }: VirtualServerConfig): App | undefined {
  const kinds = reals.flatMap((real) => real.checkers.filter((c) => asksOwnPort(c, real)).map((c) => c.kind));
  if (kinds.includes('ssl') && protocol === 'tcp') return 'https';
  return kinds.includes('dns') ? 'dns' : undefined;
}

/** Explains why the lab's servers cannot pass a check, regardless of page content. Returns undefined if they can. */
export function unmet(
  check: CheckerConfig,
  service: VirtualServerConfig,
  real: RealServerConfig,
  given: ReadonlySet<string>,
): string | undefined {
  if (check.beyond !== undefined) return check.beyond;
  if (check.kind === 'http' && asksOwnPort(check, real) && appOfChecks(service) !== undefined)
    return 'HTTP_GET uses a port on which another check expects TLS or DNS';
  if (check.kind === 'misc' && !isThere(check.asks, given))
    return `MISC_CHECK runs ${programOf(check.asks)}, which was not found next to the configuration`;
  return undefined;
}

/**
 * Formats a service's health check as YAML, if it has one. A lab file supports a single check shared by all real
 * servers. Anything else becomes a custom check with only its timing, and a warning explains why.
 */
export function healthOf(service: VirtualServerConfig, notes: ImportNotes): string | undefined {
  const [first, ...others] = service.reals;
  const checks = service.reals.flatMap((r) => r.checkers);
  const [check] = checks;
  if (!first || !check) return undefined;
  const own = (why: string) => {
    notes.lose(check.at.place, `health check: ${why}; only its timing was imported, and its requests are not verified`);
    return ownText(service, checks);
  };
  if (service.reals.some((r) => r.checkers.length === 0)) return own('some real servers have none');
  if (service.reals.some((r) => r.checkers.length > 1)) return own('a real server has several');
  const text = textOf(check, service, first);
  if (others.some((real) => real.checkers.some((c) => textOf(c, service, real) !== text)))
    return own('it differs between the real servers');
  return text;
}

/** Summarizes differing checks using the slowest timings. */
function ownText(service: VirtualServerConfig, checks: readonly CheckerConfig[]): string {
  const most = (time: (check: CheckerConfig) => number) => Math.max(...checks.map(time));
  const inhibit = service.reals.every((r) => r.inhibit);
  const timeout = timeText(most((c) => c.timeout));
  const pages = most((c) => c.pages.length);
  return `{ custom: ${pages > 1 ? `{ timeout: ${timeout}, pages: ${pages} }` : timeout}, ${timesText(
    {
      every: most((c) => c.every ?? service.every),
      retry: most((c) => c.retry),
      pause: most((c) => c.pause),
      warmup: most((c) => c.warmup ?? 0),
    },
    { inhibit, port: undefined },
  )} }`;
}

/**
 * Returns the additional ports a real server must serve for its health checks, as `PORT/PROTOCOL`. keepalived connects
 * to them even if the lab file does not describe the checks.
 */
export function portsAsked(service: VirtualServerConfig, real: RealServerConfig): readonly string[] {
  return real.checkers.flatMap((check) => portAsked(check, service, real));
}

function portAsked(check: CheckerConfig, service: VirtualServerConfig, real: RealServerConfig): readonly string[] {
  const port = check.port ?? real.port;
  const word = check.kind === 'ssl' ? 'tls' : check.kind === 'dns' ? 'dns' : check.kind === 'udp' ? 'udp' : 'tcp';
  const own = port === real.port && (word === service.protocol || (word === 'tls' && service.protocol === 'tcp'));
  return check.kind === 'misc' || check.kind === 'ping' || own ? [] : [`${port}/${word}`];
}

function textOf(check: CheckerConfig, service: VirtualServerConfig, real: RealServerConfig): string {
  const overTcp = ['tcp', 'http', 'ssl'].includes(check.kind) && service.protocol !== 'tcp';
  // Services with the same mark share one check, which may use the port of any of them.
  const other = check.port !== undefined && (check.port !== real.port || service.mark !== undefined);
  const port = other ? check.port : overTcp ? real.port : undefined;
  const words = [
    probeOf(check, real),
    ...(check.kind === 'tcp' || check.kind === 'udp' || check.kind === 'ping'
      ? []
      : [`timeout: ${timeText(check.timeout)}`]),
    timesText(
      { ...check, every: check.every ?? service.every, warmup: check.warmup ?? 0 },
      { inhibit: real.inhibit, port },
    ),
  ];
  return `{ ${words.join(', ')} }`;
}

/** Formats the fields common to all health checks, omitting defaults. */
function timesText(
  { every, retry, pause, warmup = 0 }: Pick<HealthCheck, 'every' | 'retry' | 'pause' | 'warmup'>,
  { inhibit, port }: { readonly inhibit: boolean; readonly port: number | undefined },
): string {
  return [
    `interval: ${timeText(every)}`,
    ...(port === undefined ? [] : [`port: ${port}`]),
    ...(retry === 1 ? [] : [`retry: ${retry}`]),
    ...(pause === 1000 ? [] : [`retry_delay: ${timeText(pause)}`]),
    ...(warmup <= every ? [] : [`warmup: ${timeText(warmup)}`]),
    ...(inhibit ? ['inhibit: true'] : []),
  ].join(', ');
}

function probeOf(check: CheckerConfig, real: RealServerConfig): string {
  switch (check.kind) {
    case 'tcp':
    case 'udp':
    case 'ping':
      return `${check.kind}: ${timeText(check.timeout)}`;
    case 'http':
    case 'ssl':
      return `${check.kind}: ${listText(check.pages.map(pageText))}`;
    case 'dns':
      return `dns: { name: ${quotedText(check.asks)}, type: ${quotedText(check.type)} }`;
    default: {
      const command = check.asks
        .split(/(\s+)/)
        .map((word) =>
          word.replaceAll(real.address.text, '{address}').replace(new RegExp(`(^|:)${real.port}$`), '$1{port}'),
        )
        .join('');
      return `misc: ${check.dynamic ? `{ script: ${quotedText(command)}, dynamic: true }` : quotedText(command)}`;
    }
  }
}

function pageText({ path, host }: CheckerUrl): string {
  return host === undefined ? quotedText(path) : `{ path: ${quotedText(path)}, host: ${quotedText(host)} }`;
}

function listText(items: readonly string[]): string {
  return items.length === 1 ? items.join('') : `[${items.join(', ')}]`;
}

/** Formats a string so that it is safe anywhere in YAML, with JSON quoting where needed. */
export function quotedText(text: string): string {
  return /^[A-Za-z/][A-Za-z0-9/_.-]*$/.test(text) && !/^(true|false|null|yes|no|on|off)$/i.test(text)
    ? text
    : JSON.stringify(text);
}

/**
 * Returns the processes that will run on the directors. nginx runs only if they are also real servers, or if several
 * directors have no services and clients query them directly.
 */
function processesOf(directors: readonly DirectorConfig[]): readonly string[] {
  const own = directors.flatMap(({ instances }) =>
    instances.flatMap((i) => [...(i.source ? [i.source] : []), ...i.peers.map((p) => p.address)].map((a) => a.text)),
  );
  const reals = directors.flatMap((d) => d.services.flatMap((s) => s.reals));
  const answers = directors.some((d) => d.instances.some((i) => !i.drops));
  const asked = directors.length > 1 && answers && directors.every((d) => d.services.length === 0);
  const serves = asked || reals.some((r) => isLoopback(r.address) || own.includes(r.address.text));
  return ['keepalived', ...(serves ? ['nginx'] : [])];
}

/** Returns whether a program is neither in the node image nor supplied with the configurations. */
export function isAbsent({ path }: ReferencedProgram, given: ReadonlySet<string>): boolean {
  return path !== undefined && !isThere(path, given);
}

/** Finds referenced programs that are missing, or that test for a process which no director will run. */
export function missing(
  directors: readonly DirectorConfig[],
  given: ReadonlySet<string>,
  sought: ReadonlyMap<string, string>,
): readonly ReferencedProgram[] {
  const processes = processesOf(directors);
  return directors
    .flatMap((d) => d.programs)
    .map((p) => {
      const seeks = p.seeks ?? (p.at.words[0] === 'vrrp_script' ? sought.get(p.path ?? '') : undefined);
      return seeks === undefined ? p : { ...p, seeks };
    })
    .filter((p) => isAbsent(p, given) || (p.seeks !== undefined && !processes.includes(p.seeks)));
}
