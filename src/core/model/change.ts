// The test of a change: how a version behaves, and the stages of the rollout from one version to the other.

import { createHash } from 'node:crypto';
import { formatEndpoint } from '../net/cidr.ts';
import { formatList } from '../text/format.ts';
import { maskCredentials } from '../text/secrets.ts';
import { isVirtualService, type Service } from './service.ts';

export type Version = 'old' | 'new';
export type Versions<T> = Readonly<Record<Version, T>>;

export function mapVersions<T>(getValue: (version: Version, other: Version) => T): Versions<T> {
  return { old: getValue('old', 'new'), new: getValue('new', 'old') };
}

/** What running programs report about themselves. For example, `virtual service tcp 10.0.0.100:80` has the value `wrr`. */
export type Settings = Readonly<Record<string, string>>;

/** What applications rely on, although no rule of a proxy names it. The keys are values of `--accept`. */
export const HTTP_FEATURES = {
  post: 'a POST request of 1 kB',
  query: 'the query string',
  upgrade: 'the Upgrade header',
};
export type HttpFeature = keyof typeof HTTP_FEATURES;

/** What a client gets for a request. */
export interface ObservedResponse {
  /** The HTTP status, 200 for a response in another protocol, or 0 for none. */
  readonly status: number;
  /** The target of a redirect, without its query. */
  readonly redirect?: string;
  readonly isLoop?: boolean;
  /** All servers of the proxy's backend that responded, each as `ADDRESS:PORT`. Empty if the proxy responded itself. */
  readonly backend?: readonly string[];
  /** The headers of the response, and the lines of the request as its server received it. Values that may vary are left out. */
  readonly headers?: readonly string[];
  readonly forwarded?: readonly string[];
  /** Whether each variation of the request reaches a server. Undefined if that cannot be seen. */
  readonly features?: Readonly<Record<HttpFeature, boolean | undefined>>;
  /** For each of many client addresses, the servers that responded to its requests. */
  readonly serversByClient?: Readonly<Record<string, readonly string[]>>;
}

/** How a healthy lab behaves. */
export interface Snapshot {
  /** By `getRequestLabel`. */
  readonly responses: Readonly<Record<string, ObservedResponse>>;
  /** By node. */
  readonly settings: Readonly<Record<string, Settings>>;
  /** The directors that have each VRRP address. */
  readonly owners: Readonly<Record<string, readonly string[]>>;
}

export const SNAPSHOT_FILE = 'snapshot.json';

/** A service that works in both versions, and so must work during the rollout. */
export interface RolloutService {
  readonly name: string;
  /** Its status in each version. */
  readonly statuses: readonly number[];
  /** Set behind an HTTP proxy, which may close a connection between two requests (RFC 9112, section 9.5). */
  readonly mayCloseConnections: boolean;
  /** What survives a failover in both versions. */
  readonly survives: 'nothing' | 'service' | 'connections';
}

/** Returns a text such as `10.0.0.100:80` or `10.0.0.100:53/udp`. */
export function formatServicePort({ vip, port, protocol }: Service): string {
  return `${formatEndpoint(vip, port)}${protocol === 'tcp' ? '' : `/${protocol}`}`;
}

/**
 * Names a service by what clients send, as in `10.0.0.100:443 shop.example.org/api over TLS`. Its own name may differ
 * between two versions.
 */
export function getRequestLabel(service: Service): string {
  const { method = 'GET', host = '', path = '/', headers = {}, sendsProxyHeader } = service.request ?? {};
  const extras = [
    ...Object.entries(headers).map(([name, value]) => formatHeader(name, value)),
    ...(sendsProxyHeader ? ['a PROXY header'] : []),
  ];
  return [
    formatServicePort(service),
    method !== 'GET' && method,
    (host || path !== '/') && `${host}${maskCredentials(path)}`,
    extras[0] && `with ${formatList(extras)}`,
    service.app === 'https' && !isVirtualService(service) && 'over TLS',
  ]
    .filter(Boolean)
    .join(' ');
}

const PUBLIC_HEADER =
  /^(host|server|connection|upgrade|user-agent|vary|(accept|content|cache|access-control|strict|x-forwarded|x-frame)\b.*)$/i;

/** Returns `NAME: VALUE`. A value that may be secret is replaced by a digest, which is too short to confirm a guess. */
export function formatHeader(name: string, value: string): string {
  return `${name}: ${PUBLIC_HEADER.test(name) ? value : `#${createHash('sha256').update(value).digest('hex').slice(0, 3)}`}`;
}

/** Returns whether a client got what it asked for, rather than an error of the load balancer. */
export function isServed(response: ObservedResponse | undefined): boolean {
  const { status = 0, isLoop, backend } = response ?? {};
  return status > 0 && !isLoop && status < (backend?.length === 0 ? 400 : 500);
}
