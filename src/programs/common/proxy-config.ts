// What a lab needs to know about a proxy's configuration. The proxy itself validates and runs it.

import type { ProxyTimers } from '../../core/model/user-files.ts';
import { type Address, parseAddress } from '../../core/net/cidr.ts';
import type { LocalFile } from './config-folder.ts';
import type { CheckResponses } from './health-check.ts';
import type { ConfigLocation } from './notes.ts';

export type ProxyProgram = 'haproxy' | 'nginx';

/** A port of a backend server, and what the proxy expects there. */
export interface BackendPort {
  readonly port: number;
  readonly protocol: 'tcp' | 'tls' | 'udp';
  readonly expectsProxyHeader: boolean;
}

export interface BackendServer extends BackendPort {
  /** An address, a host name, or the absolute path of a Unix socket on the director. */
  readonly host: string;
  /** The port of the health check, if that is another one. */
  readonly check?: BackendPort | undefined;
  /** The name that the proxy requires in its certificate without sending it. */
  readonly certificateName?: string | undefined;
  /** Whether it gets requests only while the others are down, or never. */
  readonly isSpare: boolean;
  /** Set if the proxy never stops using it, however it fails. */
  readonly isUnchecked?: boolean;
}

export interface Backend extends CheckResponses {
  readonly name: string;
  readonly servers: readonly BackendServer[];
  /** Whether the servers' TLS is that of the clients, if the proxy only forwards bytes. */
  readonly forwardsTls: boolean;
  /** Whether a few dozen clients reach every server that is not a spare. */
  readonly usesAllServers: boolean;
  /** Set if clients stay with the server that took over, after their own is back. */
  readonly isSticky?: boolean;
}

/** A request, and the backend that it leads to. Without one, the proxy responds itself. */
export interface ProxyRoute {
  readonly request: { readonly host?: string | undefined; readonly path?: string | undefined };
  readonly backend: Backend | undefined;
}

export interface Listener {
  readonly location: ConfigLocation;
  /** Undefined for every address of the families in `families`. */
  readonly address: Address | undefined;
  readonly families: readonly (4 | 6)[];
  readonly port: number;
  readonly protocol: 'tcp' | 'udp';
  readonly usesTls: boolean;
  /** Whether the proxy forwards the bytes without reading them as HTTP. */
  readonly isTransparent: boolean;
  /** Whether rules may refuse a request of the lab's clients. */
  readonly mayRefuse: boolean;
  /** Empty if it serves only statistics or a health page. */
  readonly routes: readonly ProxyRoute[];
  /** Why the lab's clients cannot use it. */
  readonly obstacle?: string | undefined;
}

/** A file that a configuration reads, by what the lab must put there if it is not supplied. */
export interface RequiredFile {
  readonly path: string;
  readonly kind: 'bundle' | 'certificate' | 'key' | 'authority' | 'dhparam' | 'empty' | 'error-page' | 'own';
}

export interface ProxyConfig {
  readonly program: ProxyProgram;
  /** The paths of the files that it was read from. */
  readonly sources: readonly string[];
  readonly command: string;
  /** The command that validates the files. */
  readonly check: string;
  readonly packages: readonly string[];
  /** The user's files by their path in the node, the main one first, and the lab's additions as text. */
  readonly files: ReadonlyMap<string, LocalFile | string>;
  readonly missingFiles: readonly RequiredFile[];
  readonly folders: readonly string[];
  readonly accounts: readonly { readonly user: string; readonly group: string | undefined }[];
  /** The socket to which it sends syslog messages, as seen from outside its chroot. */
  readonly logSocket: string | undefined;
  readonly listeners: readonly Listener[];
  readonly backends: readonly Backend[];
  readonly timers: ProxyTimers;
}

/** A backend on one of these ports is assumed to speak TLS if the proxy only forwards its bytes. */
export const TLS_PORTS: readonly number[] = [443, 6443, 8443];

/** Splits `HOST:PORT`, `[ADDRESS]:PORT` or HAProxy's `ADDRESS:PORT` with an IPv6 address. */
export function splitEndpoint(text: string): { readonly host: string; readonly port: number | undefined } {
  const [, host = text, port] = /^(.*):(\d*)(?:-\d+)?$/.exec(text) ?? [];
  return { host: host.replace(/^\[(.*)\]$/, '$1'), port: port ? Number(port) : undefined };
}

const UNITS_MS: Record<string, number> = { us: 0.001, ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Parses a duration such as `500`, `2s` or `1m`. `unitMs` applies to a plain number. */
export function parseProxyDurationMs(text: string | undefined, unitMs: number): number | undefined {
  const [, value, unit = ''] = /^(\d+)(us|ms|s|m|h|d)?$/.exec(text ?? '') ?? [];
  return value === undefined ? undefined : Number(value) * (UNITS_MS[unit] ?? unitMs);
}

/** Returns the address of a listener on `host`, and why the lab's clients cannot use one with these needs. */
export function readBinding(host: string, needs: Record<'proxyHeader' | 'clientCertificate', boolean>) {
  const isWildcard = ['', '*', '0.0.0.0', '::'].includes(host);
  const address = isWildcard ? undefined : parseAddress(host);
  if (needs.proxyHeader) return { address, obstacle: 'it expects the PROXY protocol' };
  if (needs.clientCertificate) return { address, obstacle: 'it requires a client certificate' };
  return { address, obstacle: isWildcard || address ? undefined : `it binds to the name ${host}` };
}

export function listensOn({ address, families }: Listener, vip: Address): boolean {
  return address ? address.text === vip.text : families.includes(vip.family);
}
