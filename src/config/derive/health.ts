import { isDeepStrictEqual } from 'node:util';
import type { App, ServedProtocol } from '../../core/model/keywords.ts';
import type { HealthCheck } from '../../core/model/service.ts';
import { modes } from '../../core/modes/index.ts';
import type {
  CheckerConfig,
  ImportBlocker,
  RealServerConfig,
  VirtualServerConfig,
} from '../keepalived/config-model.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { formatLabDuration } from '../keepalived/statements.ts';

/** Finds a health check that would take a service's real servers down in the lab, and explains why. */
export function findFailingHealthCheck(service: VirtualServerConfig): ImportBlocker | undefined {
  const text = 'HTTP_GET uses a port on which another check expects another protocol';
  for (const realServer of service.realServers)
    for (const check of realServer.checkers) {
      if (check.importBlocker) return check.importBlocker;
      if (check.kind === 'smtp' && !checksServicePort(check, realServer))
        return { location: check.statement.location, text: 'lab servers speak SMTP only on the service port' };
      if (
        check.kind === 'http' &&
        checksApplication(check, service, realServer) &&
        inferServiceApp(service) !== undefined
      )
        return { location: check.statement.location, text };
    }
  return undefined;
}

function checksServicePort(check: CheckerConfig, realServer: RealServerConfig): boolean {
  return check.port === undefined || check.port === realServer.port;
}

/** Returns whether a health check contacts the application. A TCP_CHECK of a UDP service does not, even on its port. */
export function checksApplication(
  check: CheckerConfig,
  { protocol }: VirtualServerConfig,
  realServer: RealServerConfig,
): boolean {
  if (check.kind === 'misc' || check.kind === 'ping' || !checksServicePort(check, realServer)) return false;
  return check.kind === 'dns' || protocol === (check.kind === 'udp' ? 'udp' : 'tcp');
}

/** SNMP traps, syslog, NetFlow, IPFIX, sFlow, StatsD and GELF. */
const ONE_WAY_PORTS = [162, 514, 2055, 4739, 6343, 8125, 12_201];

/** Infers the application protocol, mostly from the health checks on the service port. Returns undefined for HTTP. */
export function inferServiceApp({ protocol, port, realServers, ops, mode }: VirtualServerConfig): App | undefined {
  const kinds = realServers.flatMap((realServer) =>
    realServer.checkers.filter((c) => checksServicePort(c, realServer)).map((c) => c.kind),
  );
  if (kinds.includes('ssl') && protocol === 'tcp') return 'https';
  if (kinds.includes('smtp') && protocol === 'tcp') return 'smtp';
  if (kinds.includes('dns')) return 'dns';
  // One-packet scheduling keeps no entry with which the director could translate a reply.
  const losesReplies = ops && protocol === 'udp' && modes[mode].forwardingPath.replySender === 'director';
  const hasOneWayServers = realServers.length > 0 && realServers.every((r) => ONE_WAY_PORTS.includes(r.port));
  return losesReplies && (ONE_WAY_PORTS.includes(port) || hasOneWayServers) ? 'syslog' : undefined;
}

/**
 * Builds a service's `health` value, if it has a check. A lab file supports a single check shared by all real
 * servers. Anything else becomes a custom check with only its timing, and a warning explains why.
 */
export function buildImportedHealth(service: VirtualServerConfig, notes: ImportNotes): object | undefined {
  const [first, ...others] = service.realServers;
  const checks = service.realServers.flatMap((r) => r.checkers);
  const [check] = checks;
  if (!first || !check) return undefined;
  const fallBackToCustom = (reason: string) => {
    notes.warn(check.statement.location, `health check: ${reason}; its timing is checked, but not its requests`);
    return buildCustomHealth(service, checks);
  };
  if (service.realServers.some((r) => r.checkers.length === 0)) return fallBackToCustom('some real servers have none');
  if (service.realServers.some((r) => r.checkers.length > 1)) return fallBackToCustom('a real server has several');
  const other = checks.find((c) => c.kind === 'smtp' || c.statement.tokens[0] === 'BFD_CHECK');
  if (other) return fallBackToCustom(`a lab file has no ${other.statement.tokens[0]}`);
  const health = buildChecker(check, service, first);
  if (
    others.some((realServer) =>
      realServer.checkers.some((c) => !isDeepStrictEqual(buildChecker(c, service, realServer), health)),
    )
  )
    return fallBackToCustom('it differs between the real servers');
  return health;
}

/** Summarizes differing checks using the slowest timings. */
function buildCustomHealth(service: VirtualServerConfig, checks: readonly CheckerConfig[]): object {
  const maxOf = (getValue: (check: CheckerConfig) => number) => Math.max(...checks.map(getValue));
  const inhibit = service.realServers.every((r) => r.inhibit);
  const timeout = formatLabDuration(maxOf((c) => c.timeoutMs));
  const pages = maxOf((c) => c.pages.length);
  return {
    custom: pages > 1 ? { timeout, pages } : timeout,
    ...buildCommonFields(
      {
        intervalMs: maxOf((c) => c.intervalMs ?? service.intervalMs),
        retry: maxOf((c) => c.retry),
        retryDelayMs: maxOf((c) => c.retryDelayMs),
        warmupMs: maxOf((c) => c.warmupMs ?? 0),
      },
      { inhibit, port: undefined },
    ),
  };
}

/**
 * Returns the additional ports a real server must serve for its health checks, as `PORT/PROTOCOL`. keepalived connects
 * to them even if the lab file does not describe the checks.
 */
export function listHealthCheckPorts(service: VirtualServerConfig, realServer: RealServerConfig): readonly string[] {
  return realServer.checkers.flatMap((check) => getExtraPort(check, service, realServer));
}

const CHECKER_PROTOCOLS: Partial<Record<CheckerConfig['kind'], ServedProtocol>> = {
  ssl: 'tls',
  dns: 'dns',
  udp: 'udp',
};

/** Returns the protocol that a real server must serve on the port of a health check. */
function getCheckerProtocol({ kind }: CheckerConfig): ServedProtocol {
  return CHECKER_PROTOCOLS[kind] ?? 'tcp';
}

function getExtraPort(
  check: CheckerConfig,
  service: VirtualServerConfig,
  realServer: RealServerConfig,
): readonly string[] {
  const port = check.port ?? realServer.port;
  const protocol = getCheckerProtocol(check);
  const isServicePort =
    port === realServer.port && (protocol === service.protocol || (protocol === 'tls' && service.protocol === 'tcp'));
  return check.kind === 'misc' || check.kind === 'ping' || isServicePort ? [] : [`${port}/${protocol}`];
}

function buildChecker(check: CheckerConfig, service: VirtualServerConfig, realServer: RealServerConfig): object {
  const overTcp = ['tcp', 'http', 'ssl'].includes(check.kind) && service.protocol !== 'tcp';
  // Services with the same mark share one check, which may use the port of any of them.
  const hasExplicitPort = check.port !== undefined && (check.port !== realServer.port || service.mark !== undefined);
  const defaultPort = overTcp ? realServer.port : undefined;
  const port = hasExplicitPort ? check.port : defaultPort;
  return {
    ...buildProbe(check, realServer),
    timeout: ['tcp', 'udp', 'ping'].includes(check.kind) ? undefined : formatLabDuration(check.timeoutMs),
    ...buildCommonFields(
      { ...check, intervalMs: check.intervalMs ?? service.intervalMs, warmupMs: check.warmupMs ?? 0 },
      { inhibit: realServer.inhibit, port },
    ),
  };
}

/** Builds the fields common to all health checks, omitting defaults. */
function buildCommonFields(
  {
    intervalMs,
    retry,
    retryDelayMs,
    warmupMs = 0,
  }: Pick<HealthCheck, 'intervalMs' | 'retry' | 'retryDelayMs' | 'warmupMs'>,
  { inhibit, port }: { readonly inhibit: boolean; readonly port: number | undefined },
): object {
  return {
    interval: formatLabDuration(intervalMs),
    port,
    retry: retry === 1 ? undefined : retry,
    retry_delay: retryDelayMs === 1000 ? undefined : formatLabDuration(retryDelayMs),
    warmup: warmupMs <= intervalMs ? undefined : formatLabDuration(warmupMs),
    inhibit: inhibit || undefined,
  };
}

function buildProbe(check: CheckerConfig, realServer: RealServerConfig): object {
  switch (check.kind) {
    case 'tcp':
    case 'udp':
    case 'ping':
      return { [check.kind]: formatLabDuration(check.timeoutMs) };
    case 'http':
    case 'ssl':
      return {
        [check.kind]: check.pages.map(({ path, host, status, digest }) => ({ path, host, status, digest })),
      };
    case 'dns':
      return { dns: { name: check.target, type: check.type } };
    default: {
      const command = check.target
        .split(/(\s+)/)
        .map((token) =>
          token
            .replaceAll(realServer.address.text, '{address}')
            .replace(new RegExp(`(^|:)${realServer.port}$`), '$1{port}'),
        )
        .join('');
      return { misc: check.dynamic ? { script: command, dynamic: true } : command };
    }
  }
}
