import type { HealthCheck, HealthCheckPage, HealthMonitoring, HealthProbe, Quorum } from '../../core/model/health.ts';
import { durationToMs } from '../../core/net/duration.ts';
import type { RawLab } from '../schema/raw-service.ts';
import type { YamlPath } from '../source.ts';
import type { Resolver } from './resolver.ts';

type RawService = NonNullable<RawLab['services']>[string];
type RawHealth = NonNullable<RawService['health']>;
type RawPage = Exclude<NonNullable<RawHealth['http']>, readonly unknown[]>;
type RawRule = NonNullable<RawLab['snat']>[string];

/** Resolves the health check and quorum settings of a service or SNAT rule. */
export function resolveHealthMonitoring({ health, quorum, alpha, omega }: RawService | RawRule): HealthMonitoring {
  return {
    ...(health ? { health: resolveHealthCheck(health) } : {}),
    ...(quorum ? { quorum: resolveQuorum(quorum) } : {}),
    ...(alpha ? { alpha } : {}),
    ...(omega ? { omega } : {}),
  };
}

/** The targets of a health check. `totalWeight` is undefined if the check sets weights dynamically. */
interface MonitoredTargets {
  readonly noun: string;
  readonly totalWeight: number | undefined;
}

/** Reports health options that have no effect on their own, and a quorum that cannot be reached. */
export function validateHealthOptions(
  resolver: Resolver,
  raw: RawService | RawRule,
  path: YamlPath,
  { noun, totalWeight }: MonitoredTargets,
): void {
  if (raw.quorum && totalWeight !== undefined && raw.quorum.weight > totalWeight)
    resolver.reportError(
      [...path, 'quorum', 'weight'],
      `the ${noun} weights add up to ${totalWeight}, so this quorum can never be reached`,
    );
  if (raw.quorum && !raw.health)
    resolver.reportError(
      [...path, 'quorum'],
      `without a health check no ${noun} is ever removed, so the quorum never changes; add health:`,
      'key',
    );
  if (raw.alpha && !raw.health)
    resolver.reportError(
      [...path, 'alpha'],
      `alpha keeps each ${noun} down until its first health check, but none is configured; add health:`,
      'key',
    );
  if (raw.omega && raw.quorum?.down === undefined)
    resolver.reportError(
      [...path, 'omega'],
      'omega runs the quorum-down command when keepalived stops, but none is configured; add quorum: { weight: 1, down: COMMAND }',
      'key',
    );
}

const DEFAULT_TIMEOUT = '3s';
const DEFAULT_RETRY_DELAY = '1s';

function resolveHealthCheck(raw: RawHealth): HealthCheck {
  const customTimeout = typeof raw.custom === 'object' ? raw.custom.timeout : raw.custom;
  return {
    probe: resolveProbe(raw),
    timeoutMs: durationToMs(raw.tcp ?? raw.udp ?? raw.ping ?? customTimeout ?? raw.timeout ?? DEFAULT_TIMEOUT),
    intervalMs: durationToMs(raw.interval),
    ...(raw.port === undefined ? {} : { port: raw.port }),
    retry: raw.retry ?? 1,
    retryDelayMs: durationToMs(raw.retry_delay ?? DEFAULT_RETRY_DELAY),
    ...(raw.warmup === undefined ? {} : { warmupMs: durationToMs(raw.warmup) }),
    inhibit: raw.inhibit ?? false,
  };
}

function resolveProbe({ http, ssl, misc, dns, udp, ping, custom }: RawHealth): HealthProbe {
  const web = http ?? ssl;
  if (web !== undefined) {
    const pages = Array.isArray(web) ? web : [web];
    return { kind: http === undefined ? 'ssl' : 'http', pages: pages.map(resolvePage) };
  }
  if (misc !== undefined)
    return { kind: 'misc', ...(typeof misc === 'string' ? { script: misc, dynamic: false } : misc) };
  if (dns !== undefined) return { kind: 'dns', name: dns.name, type: dns.type ?? 'A' };
  if (ping !== undefined) return { kind: 'ping' };
  if (custom !== undefined) return { kind: 'custom', pages: typeof custom === 'object' ? custom.pages : 1 };
  return { kind: udp === undefined ? 'tcp' : 'udp' };
}

function resolvePage(raw: RawPage): HealthCheckPage {
  const { path, host, status, digest } = typeof raw === 'string' ? { path: raw } : raw;
  return {
    path,
    ...(host === undefined ? {} : { host }),
    ...(digest === undefined ? { status: status ?? 200 } : { digest, ...(status === undefined ? {} : { status }) }),
  };
}

function resolveQuorum({ weight, up, down }: NonNullable<RawService['quorum']>): Quorum {
  return { weight, ...(up === undefined ? {} : { up }), ...(down === undefined ? {} : { down }) };
}
