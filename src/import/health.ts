import type { HealthCheck } from '../model/health.ts';
import type { App } from '../model/words.ts';
import { isLoopback } from '../net/cidr.ts';
import type { Checker, Director, Page, Program, RealServer, Virtual } from './conf.ts';
import type { Notes } from './notes.ts';
import type { Place } from './source-location.ts';
import { programOf } from './statements.ts';
import { timeText } from './time-format.ts';

/** Programs of a node's image that a configuration may call (held by test/docker/hand.test.ts). */
export const IN_NODES =
  `true false sh bash dash test [ curl ping ip grep pgrep pidof pkill killall kill ps cat nc ipvsadm ipvsadm-restore ipvsadm-save
  arping arp ss sleep echo touch rm mkdir rmdir mv cp ln ls chmod chown date sed awk sort cut head tail tr wc seq stat find tee
  env timeout basename dirname readlink hostname logger sysctl iptables ip6tables nft ifconfig route netstat tcpdump mysql
  mariadb vtysh`.split(/\s+/);
/** Where they are on the machines for which configurations are written. */
const BIN = /^\/(usr\/)?s?bin\//;

/** Returns whether a node has a program: one of its own, or one that came with the configuration. */
export function isThere(command: string, given: ReadonlySet<string>): boolean {
  const program = programOf(command);
  return IN_NODES.includes(program.replace(BIN, '')) || given.has(program);
}

/**
 * Returns why a service's health check would take its real servers away in the lab; undefined if it would not. `given`
 * holds the programs that came with the configuration.
 */
export function failingCheck(
  service: Virtual,
  given: ReadonlySet<string>,
): { readonly place: Place; readonly text: string } | undefined {
  for (const real of service.reals)
    for (const check of real.checkers) {
      const why = unmet(check, service, real, given) ?? check.wants[0]?.text;
      if (why !== undefined) return { place: check.at.place, text: why };
    }
  return undefined;
}

/** Returns whether a check asks the port that the service itself uses. */
function asksOwnPort(check: Checker, real: RealServer): boolean {
  return check.port === undefined || check.port === real.port;
}

/** Returns what the real servers must speak on the service's own port, by what checks it; undefined if that is HTTP. */
export function appOfChecks({ protocol, reals }: Virtual): App | undefined {
  const kinds = reals.flatMap((real) => real.checkers.filter((c) => asksOwnPort(c, real)).map((c) => c.kind));
  if (kinds.includes('ssl') && protocol === 'tcp') return 'https';
  return kinds.includes('dns') ? 'dns' : undefined;
}

/**
 * Returns why the lab's own servers cannot pass a check, whatever their pages are; undefined if they can. `given` holds the
 * programs that came with the configuration.
 */
export function unmet(
  check: Checker,
  service: Virtual,
  real: RealServer,
  given: ReadonlySet<string>,
): string | undefined {
  if (check.beyond !== undefined) return check.beyond;
  if (check.kind === 'http' && asksOwnPort(check, real) && appOfChecks(service) !== undefined)
    return 'HTTP_GET on a port that another check wants to speak TLS or DNS';
  if (check.kind === 'misc' && !isThere(check.asks, given))
    return `MISC_CHECK by ${programOf(check.asks)}, which is not beside the configuration`;
  return undefined;
}

/**
 * Returns a service's health check; undefined if it has none. A lab file describes one check, the same for all real servers; of
 * others it says the times (`own`), with a note of the reason.
 */
export function healthOf(service: Virtual, notes: Notes): string | undefined {
  const [first, ...others] = service.reals;
  const checks = service.reals.flatMap((r) => r.checkers);
  const [check] = checks;
  if (!first || !check) return undefined;
  const own = (why: string) => {
    notes.lose(check.at.place, `health check: ${why}; the lab says how long it takes, and does not judge what it asks`);
    return ownText(service, checks);
  };
  if (service.reals.some((r) => r.checkers.length === 0)) return own('some real servers have none');
  if (service.reals.some((r) => r.checkers.length > 1)) return own('a real server has several');
  const text = textOf(check, service, first);
  if (others.some((real) => real.checkers.some((c) => textOf(c, service, real) !== text)))
    return own('it differs between the real servers');
  return text;
}

/** Returns checks that are not alike, with the times of the slowest. */
function ownText(service: Virtual, checks: readonly Checker[]): string {
  const most = (time: (check: Checker) => number) => Math.max(...checks.map(time));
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
 * Returns the ports that a real server's checks need beside the service's own, as a node's list has them: keepalived asks
 * them, whether the lab file says the checks or not.
 */
export function portsAsked(service: Virtual, real: RealServer): readonly string[] {
  return real.checkers.flatMap((check) => portAsked(check, service, real));
}

function portAsked(check: Checker, service: Virtual, real: RealServer): readonly string[] {
  const port = check.port ?? real.port;
  const word = check.kind === 'ssl' ? 'tls' : check.kind === 'dns' ? 'dns' : check.kind === 'udp' ? 'udp' : 'tcp';
  const own = port === real.port && (word === service.protocol || (word === 'tls' && service.protocol === 'tcp'));
  return check.kind === 'misc' || check.kind === 'ping' || own ? [] : [`${port}/${word}`];
}

function textOf(check: Checker, service: Virtual, real: RealServer): string {
  const overTcp = ['tcp', 'http', 'ssl'].includes(check.kind) && service.protocol !== 'tcp';
  // services of one mark have one check, whose port is another one's own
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

/** Returns what every health check has, without what is standard. */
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

function probeOf(check: Checker, real: RealServer): string {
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

function pageText({ path, host }: Page): string {
  return host === undefined ? quotedText(path) : `{ path: ${quotedText(path)}, host: ${quotedText(host)} }`;
}

function listText(items: readonly string[]): string {
  return items.length === 1 ? items.join('') : `[${items.join(', ')}]`;
}

/** Returns text as YAML has it in any place: in double quotes, as JSON. */
export function quotedText(text: string): string {
  return /^[A-Za-z/][A-Za-z0-9/_.-]*$/.test(text) && !/^(true|false|null|yes|no|on|off)$/i.test(text)
    ? text
    : JSON.stringify(text);
}

/**
 * Returns the processes that directors with these configurations have in a lab: a web server only if they are real servers, too, or
 * if several have no service, where clients ask them themselves.
 */
function processesOf(directors: readonly Director[]): readonly string[] {
  const own = directors.flatMap(({ instances }) =>
    instances.flatMap((i) => [...(i.source ? [i.source] : []), ...i.peers.map((p) => p.address)].map((a) => a.text)),
  );
  const reals = directors.flatMap((d) => d.services.flatMap((s) => s.reals));
  const answers = directors.some((d) => d.instances.some((i) => !i.drops));
  const asked = directors.length > 1 && answers && directors.every((d) => d.services.length === 0);
  const serves = asked || reals.some((r) => isLoopback(r.address) || own.includes(r.address.text));
  return ['keepalived', ...(serves ? ['nginx'] : [])];
}

/** Returns whether a program is one that no node has, and that did not come with the configurations. */
export function isAbsent({ path }: Program, given: ReadonlySet<string>): boolean {
  return path !== undefined && !isThere(path, given);
}

/**
 * Returns the programs that configurations name and that are not here, or look for a process that no director has. `given` holds
 * the programs that came with the configurations, and `sought` the processes that some of these look for.
 */
export function missing(
  directors: readonly Director[],
  given: ReadonlySet<string>,
  sought: ReadonlyMap<string, string>,
): readonly Program[] {
  const processes = processesOf(directors);
  return directors
    .flatMap((d) => d.programs)
    .map((p) => {
      const seeks = p.seeks ?? (p.at.words[0] === 'vrrp_script' ? sought.get(p.path ?? '') : undefined);
      return seeks === undefined ? p : { ...p, seeks };
    })
    .filter((p) => isAbsent(p, given) || (p.seeks !== undefined && !processes.includes(p.seeks)));
}
