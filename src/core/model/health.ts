import type { DnsType, HealthProbeKind } from './keywords.ts';

/** A page that a health check requests. */
export interface HealthCheckPage {
  readonly path: string;
  /** The virtual host to request. Defaults to the real server's address. */
  readonly host?: string;
  readonly status?: number;
  /** MD5 of the response body, as printed by genhash(1). */
  readonly digest?: string;
}

interface WebProbe {
  /** Requested in sequence, one page per interval. */
  readonly pages: readonly HealthCheckPage[];
}

/** The properties of each kind of probe. */
interface ProbePropertiesByKind {
  readonly tcp: unknown;
  readonly http: WebProbe;
  readonly ssl: WebProbe;
  readonly misc: {
    readonly script: string;
    /** The exit code sets the weight: for codes from 2 to 255 it is the code minus 2. */
    readonly dynamic: boolean;
  };
  readonly dns: { readonly name: string; readonly type: DnsType };
  readonly udp: unknown;
  readonly ping: unknown;
  /**
   * Checks defined in a custom keepalived.conf. They may differ between real servers; the timers are those of the
   * slowest.
   */
  readonly custom: {
    /** The maximum number of pages requested by any of the checks. */
    readonly pages: number;
  };
}

/** What a health check probes. */
export type HealthProbe = { [K in HealthProbeKind]: { readonly kind: K } & ProbePropertiesByKind[K] }[HealthProbeKind];

/** The timers and retry count of a health check. */
export interface HealthTimers {
  /** Timeout of one attempt. */
  readonly timeoutMs: number;
  readonly intervalMs: number;
  readonly retry: number;
  /** Delay before a failed attempt is retried (delay_before_retry). */
  readonly retryDelayMs: number;
}

export interface HealthCheck extends HealthTimers {
  readonly probe: HealthProbe;
  /** The port to check. Defaults to the real server's port. */
  readonly port?: number;
  /** Maximum delay before the first check after startup. Defaults to one interval. */
  readonly warmupMs?: number;
  readonly inhibit: boolean;
}

/**
 * The total weight of healthy real servers that a service requires, and the commands to run when quorum is gained or
 * lost.
 */
export interface Quorum {
  readonly weight: number;
  readonly up?: string;
  readonly down?: string;
}

/** How keepalived monitors the real servers of a service, or the address of an SNAT rule. */
export interface HealthMonitoring {
  readonly health?: HealthCheck;
  readonly quorum?: Quorum;
  /** If true, a server starts as down until a check passes. Otherwise it starts as up until a check fails. */
  readonly alpha?: boolean;
  /** Whether the quorum-down command also runs when keepalived stops. */
  readonly omega?: boolean;
}
