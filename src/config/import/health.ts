import type { HealthCheck } from '../../core/model/health.ts';
import type { App } from '../../core/model/keywords.ts';
import { isLoopback } from '../../core/net/cidr.ts';
import type {
  CheckerConfig,
  CheckerUrl,
  DirectorConfig,
  RealServerConfig,
  ReferencedProgram,
  VirtualServerConfig,
} from '../keepalived/config-model.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import type { ConfigLocation } from '../keepalived/source-location.ts';
import { getCommandProgram } from '../keepalived/statements.ts';
import { formatLabDuration } from '../keepalived/time-format.ts';

/** Programs in the node image that a configuration may call. A Docker test verifies this list. */
export const NODE_IMAGE_PROGRAMS =
  `true false sh bash dash test [ curl ping ip grep pgrep pidof pkill killall kill ps cat nc ipvsadm ipvsadm-restore ipvsadm-save
  arping arp ss sleep echo touch rm mkdir rmdir mv cp ln ls chmod chown date sed awk sort cut head tail tr wc seq stat find tee
  env timeout basename dirname readlink hostname logger sysctl iptables ip6tables nft ifconfig route netstat tcpdump mysql
  mariadb vtysh`.split(/\s+/);
/** The standard locations of these programs on production machines. */
const BIN_PREFIX = /^\/(usr\/)?s?bin\//;

/** Returns whether a command's program is in the node image or was supplied with the configuration. */
export function isProgramAvailable(command: string, suppliedPrograms: ReadonlySet<string>): boolean {
  const program = getCommandProgram(command);
  return NODE_IMAGE_PROGRAMS.includes(program.replace(BIN_PREFIX, '')) || suppliedPrograms.has(program);
}

/** Finds a health check that would take a service's real servers down in the lab, and explains why. */
export function findFailingHealthCheck(
  service: VirtualServerConfig,
  suppliedPrograms: ReadonlySet<string>,
): { readonly location: ConfigLocation; readonly text: string } | undefined {
  for (const realServer of service.realServers)
    for (const check of realServer.checkers) {
      const reason =
        explainCheckerFailure(check, service, realServer, suppliedPrograms) ?? check.contentRequirements[0]?.text;
      if (reason !== undefined) return { location: check.statement.location, text: reason };
    }
  return undefined;
}

function checksServicePort(check: CheckerConfig, realServer: RealServerConfig): boolean {
  return check.port === undefined || check.port === realServer.port;
}

/** Infers the application protocol from the health checks on the service port. Returns undefined for HTTP. */
export function inferAppFromCheckers({ protocol, realServers }: VirtualServerConfig): App | undefined {
  const kinds = realServers.flatMap((realServer) =>
    realServer.checkers.filter((c) => checksServicePort(c, realServer)).map((c) => c.kind),
  );
  if (kinds.includes('ssl') && protocol === 'tcp') return 'https';
  return kinds.includes('dns') ? 'dns' : undefined;
}

/** Explains why the lab's servers cannot pass a check, regardless of page content. Returns undefined if they can. */
export function explainCheckerFailure(
  check: CheckerConfig,
  service: VirtualServerConfig,
  realServer: RealServerConfig,
  suppliedPrograms: ReadonlySet<string>,
): string | undefined {
  if (check.importBlocker !== undefined) return check.importBlocker;
  if (check.kind === 'http' && checksServicePort(check, realServer) && inferAppFromCheckers(service) !== undefined)
    return 'HTTP_GET uses a port on which another check expects TLS or DNS';
  if (check.kind === 'misc' && !isProgramAvailable(check.target, suppliedPrograms))
    return `MISC_CHECK runs ${getCommandProgram(check.target)}, which was not found next to the configuration`;
  return undefined;
}

/**
 * Formats a service's health check as YAML, if it has one. A lab file supports a single check shared by all real
 * servers. Anything else becomes a custom check with only its timing, and a warning explains why.
 */
export function formatImportedHealth(service: VirtualServerConfig, notes: ImportNotes): string | undefined {
  const [first, ...others] = service.realServers;
  const checks = service.realServers.flatMap((r) => r.checkers);
  const [check] = checks;
  if (!first || !check) return undefined;
  const fallBackToCustom = (reason: string) => {
    notes.warn(
      check.statement.location,
      `health check: ${reason}; only its timing was imported, and its requests are not verified`,
    );
    return formatCustomHealth(service, checks);
  };
  if (service.realServers.some((r) => r.checkers.length === 0)) return fallBackToCustom('some real servers have none');
  if (service.realServers.some((r) => r.checkers.length > 1)) return fallBackToCustom('a real server has several');
  const text = formatChecker(check, service, first);
  if (others.some((realServer) => realServer.checkers.some((c) => formatChecker(c, service, realServer) !== text)))
    return fallBackToCustom('it differs between the real servers');
  return text;
}

/** Summarizes differing checks using the slowest timings. */
function formatCustomHealth(service: VirtualServerConfig, checks: readonly CheckerConfig[]): string {
  const maxOf = (getValue: (check: CheckerConfig) => number) => Math.max(...checks.map(getValue));
  const inhibit = service.realServers.every((r) => r.inhibit);
  const timeout = formatLabDuration(maxOf((c) => c.timeoutMs));
  const pages = maxOf((c) => c.pages.length);
  return `{ custom: ${pages > 1 ? `{ timeout: ${timeout}, pages: ${pages} }` : timeout}, ${formatCommonFields(
    {
      intervalMs: maxOf((c) => c.intervalMs ?? service.intervalMs),
      retry: maxOf((c) => c.retry),
      retryDelayMs: maxOf((c) => c.retryDelayMs),
      warmupMs: maxOf((c) => c.warmupMs ?? 0),
    },
    { inhibit, port: undefined },
  )} }`;
}

/**
 * Returns the additional ports a real server must serve for its health checks, as `PORT/PROTOCOL`. keepalived connects
 * to them even if the lab file does not describe the checks.
 */
export function listHealthCheckPorts(service: VirtualServerConfig, realServer: RealServerConfig): readonly string[] {
  return realServer.checkers.flatMap((check) => getExtraPort(check, service, realServer));
}

function getExtraPort(
  check: CheckerConfig,
  service: VirtualServerConfig,
  realServer: RealServerConfig,
): readonly string[] {
  const port = check.port ?? realServer.port;
  const protocol = check.kind === 'ssl' ? 'tls' : check.kind === 'dns' ? 'dns' : check.kind === 'udp' ? 'udp' : 'tcp';
  const isServicePort =
    port === realServer.port && (protocol === service.protocol || (protocol === 'tls' && service.protocol === 'tcp'));
  return check.kind === 'misc' || check.kind === 'ping' || isServicePort ? [] : [`${port}/${protocol}`];
}

function formatChecker(check: CheckerConfig, service: VirtualServerConfig, realServer: RealServerConfig): string {
  const overTcp = ['tcp', 'http', 'ssl'].includes(check.kind) && service.protocol !== 'tcp';
  // Services with the same mark share one check, which may use the port of any of them.
  const hasExplicitPort = check.port !== undefined && (check.port !== realServer.port || service.mark !== undefined);
  const port = hasExplicitPort ? check.port : overTcp ? realServer.port : undefined;
  const fields = [
    formatProbe(check, realServer),
    ...(check.kind === 'tcp' || check.kind === 'udp' || check.kind === 'ping'
      ? []
      : [`timeout: ${formatLabDuration(check.timeoutMs)}`]),
    formatCommonFields(
      { ...check, intervalMs: check.intervalMs ?? service.intervalMs, warmupMs: check.warmupMs ?? 0 },
      { inhibit: realServer.inhibit, port },
    ),
  ];
  return `{ ${fields.join(', ')} }`;
}

/** Formats the fields common to all health checks, omitting defaults. */
function formatCommonFields(
  {
    intervalMs,
    retry,
    retryDelayMs,
    warmupMs = 0,
  }: Pick<HealthCheck, 'intervalMs' | 'retry' | 'retryDelayMs' | 'warmupMs'>,
  { inhibit, port }: { readonly inhibit: boolean; readonly port: number | undefined },
): string {
  return [
    `interval: ${formatLabDuration(intervalMs)}`,
    ...(port === undefined ? [] : [`port: ${port}`]),
    ...(retry === 1 ? [] : [`retry: ${retry}`]),
    ...(retryDelayMs === 1000 ? [] : [`retry_delay: ${formatLabDuration(retryDelayMs)}`]),
    ...(warmupMs <= intervalMs ? [] : [`warmup: ${formatLabDuration(warmupMs)}`]),
    ...(inhibit ? ['inhibit: true'] : []),
  ].join(', ');
}

function formatProbe(check: CheckerConfig, realServer: RealServerConfig): string {
  switch (check.kind) {
    case 'tcp':
    case 'udp':
    case 'ping':
      return `${check.kind}: ${formatLabDuration(check.timeoutMs)}`;
    case 'http':
    case 'ssl':
      return `${check.kind}: ${formatList(check.pages.map(formatPage))}`;
    case 'dns':
      return `dns: { name: ${quoteYamlScalar(check.target)}, type: ${quoteYamlScalar(check.type)} }`;
    default: {
      const command = check.target
        .split(/(\s+)/)
        .map((token) =>
          token
            .replaceAll(realServer.address.text, '{address}')
            .replace(new RegExp(`(^|:)${realServer.port}$`), '$1{port}'),
        )
        .join('');
      return `misc: ${check.dynamic ? `{ script: ${quoteYamlScalar(command)}, dynamic: true }` : quoteYamlScalar(command)}`;
    }
  }
}

function formatPage({ path, host }: CheckerUrl): string {
  return host === undefined
    ? quoteYamlScalar(path)
    : `{ path: ${quoteYamlScalar(path)}, host: ${quoteYamlScalar(host)} }`;
}

function formatList(items: readonly string[]): string {
  return items.length === 1 ? items.join('') : `[${items.join(', ')}]`;
}

/** Formats a string so that it is safe anywhere in YAML, with JSON quoting where needed. */
export function quoteYamlScalar(text: string): string {
  return /^[A-Za-z/][A-Za-z0-9/_.-]*$/.test(text) && !/^(true|false|null|yes|no|on|off)$/i.test(text)
    ? text
    : JSON.stringify(text);
}

/**
 * Returns the processes that will run on the directors. nginx runs only if they are also real servers, or if several
 * directors have no services and clients query them directly.
 */
function listDirectorProcesses(directors: readonly DirectorConfig[]): readonly string[] {
  const directorAddresses = directors.flatMap(({ instances }) =>
    instances.flatMap((i) => [...(i.source ? [i.source] : []), ...i.peers.map((p) => p.address)].map((a) => a.text)),
  );
  const realServers = directors.flatMap((d) => d.services.flatMap((s) => s.realServers));
  const acceptsVipTraffic = directors.some((d) => d.instances.some((i) => !i.noAcceptLocation));
  const isQueriedDirectly =
    directors.length > 1 && acceptsVipTraffic && directors.every((d) => d.services.length === 0);
  const runsWebServer =
    isQueriedDirectly || realServers.some((r) => isLoopback(r.address) || directorAddresses.includes(r.address.text));
  return ['keepalived', ...(runsWebServer ? ['nginx'] : [])];
}

/** Returns whether a program is neither in the node image nor supplied with the configurations. */
export function isProgramMissing({ path }: ReferencedProgram, suppliedPrograms: ReadonlySet<string>): boolean {
  return path !== undefined && !isProgramAvailable(path, suppliedPrograms);
}

/** Finds referenced programs that are missing, or that test for a process which no director will run. */
export function findUnusablePrograms(
  directors: readonly DirectorConfig[],
  suppliedPrograms: ReadonlySet<string>,
  watchedProcesses: ReadonlyMap<string, string>,
): readonly ReferencedProgram[] {
  const processes = listDirectorProcesses(directors);
  return directors
    .flatMap((d) => d.programs)
    .map((p) => {
      const watchedProcess =
        p.watchedProcess ?? (p.statement.tokens[0] === 'vrrp_script' ? watchedProcesses.get(p.path ?? '') : undefined);
      return watchedProcess === undefined ? p : { ...p, watchedProcess };
    })
    .filter(
      (p) =>
        isProgramMissing(p, suppliedPrograms) ||
        (p.watchedProcess !== undefined && !processes.includes(p.watchedProcess)),
    );
}
