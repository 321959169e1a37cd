import type { DnsType, HealthProbeKind } from './words.ts';

/** A page that a health check requests. */
export interface Page {
  readonly path: string;
  /** The virtual host that is asked for; the real server's own address if absent. */
  readonly host?: string;
  readonly status?: number;
  /** MD5 of the response body, as printed by genhash(1). */
  readonly digest?: string;
}

interface WebProbe {
  /** Requested one after the other, each in an interval of its own. */
  readonly pages: readonly Page[];
}

/** The properties of each kind of probe. */
interface ProbeOf {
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
  /** Checks of the directors' own configurations, which may differ between real servers; the times are those of the slowest. */
  readonly custom: {
    /** The most pages that one of them requests. */
    readonly pages: number;
  };
}

/** What a health check probes. */
export type HealthProbe = { [K in HealthProbeKind]: { readonly kind: K } & ProbeOf[K] }[HealthProbeKind];

/** When a health check asks, and for how long; times in milliseconds. */
export interface HealthTimes {
  /** Timeout of one attempt. */
  readonly timeout: number;
  readonly every: number;
  readonly retry: number;
  /** Pause before a failed attempt is repeated (delay_before_retry). */
  readonly pause: number;
}

/** A health check. */
export interface HealthCheck extends HealthTimes {
  readonly probe: HealthProbe;
  /** The port that is checked; undefined for the real server's own port. */
  readonly port?: number;
  /** The longest time for which the first check after a start waits, in milliseconds; an interval if absent. */
  readonly warmup?: number;
  readonly inhibit: boolean;
}

/** The weight of live real servers that a service needs, and the commands that run when it is reached or lost. */
export interface Quorum {
  readonly weight: number;
  readonly up?: string;
  readonly down?: string;
}

/** What keepalived checks about the servers of a service or the address of an SNAT rule, and what it does about it. */
export interface Supervision {
  readonly health?: HealthCheck;
  readonly quorum?: Quorum;
  /** Whether a server counts as down until its first good check; else it counts as up until one fails. */
  readonly alpha?: boolean;
  /** Whether the command for a lost quorum also runs when keepalived stops. */
  readonly omega?: boolean;
}
