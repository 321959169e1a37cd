import type { App as AppName, Protocol, ServedProtocol } from '../../core/model/keywords.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import type { NodeConfig } from '../base/node-config.ts';
import type { Image } from '../images/images.ts';

/** What a port serves: a protocol from the node's `serve` list (`443/tls`), or the app of a service. */
export type PortKind = ServedProtocol | AppName | `${'tcp' | 'tls'} with PROXY protocol`;

/** A port that a server listens on. */
export interface ServerPort {
  readonly port: number;
  readonly portKind: PortKind;
  /**
   * The destination addresses of service traffic. Empty for a port from the `serve` list, which accepts any address.
   */
  readonly addresses: readonly string[];
  /** For FTP, the ports of passive data connections, as `FIRST-LAST`. */
  readonly passivePorts?: string | undefined;
}

/**
 * Limits a server's ports on one node, either to a maximum or (`singlePortKind`) to a single port. `label` is used in
 * the error message.
 */
type PortLimit =
  | { readonly max: number; readonly portKinds: readonly PortKind[]; readonly label: string }
  | { readonly singlePortKind: PortKind; readonly label: string };

/** Server software that listens on a node's service ports and the ports in its `serve` list. */
export interface ServerDefinition {
  /** The transports it listens on. The first is used for the readiness check. */
  readonly transports: readonly [Protocol, ...Protocol[]];
  /** The program name in `svc`. Absent if a user script starts the server. */
  readonly program?: string;
  /** Adds the server to a node's image. Absent if the image already includes it. */
  image?(parent: Image): Image;
  /** Builds the node configuration for serving one or more ports. */
  buildConfig(node: LabNode, ports: readonly ServerPort[]): Partial<NodeConfig>;
  readonly portLimits: readonly PortLimit[];
  /** Set for servers that are slow to start listening. */
  readonly startTimeoutMs?: number;
}

type HttpProbeMode = 'http' | 'https' | 'http3' | 'websocket' | 'download' | 'sctp';
/** The mode argument of `probe` (images/node/src/probe/probe.c). */
export type ProbeMode = HttpProbeMode | 'raw' | 'ftp' | 'connect' | 'udp' | 'syslog' | 'dns-udp' | 'dns-tcp';

/** How the client tools talk to an app: by HTTP request, DNS query or datagram, or by just reading its banner. */
interface AppClientOptions {
  /** Arguments for `request` (images/node/src/request/request.c). */
  readonly requestArgs: readonly string[];
  readonly probeMode: ProbeMode;
}

/** An application behind a service: its server, and how clients use it. */
export interface AppDefinition extends ServerDefinition {
  /** Set if the app shares its server with another app or port kind. */
  readonly sharedServer?: ServerDefinition;
  /** The scheme of its URL (default http). */
  readonly scheme?: string;
  /** The kind of port that it uses on real servers. */
  readonly portKind: PortKind;
  readonly client: AppClientOptions;
  /** Interval between new connections during an outage measurement, for servers that cannot handle 40 per second. */
  readonly probeIntervalMs?: number;
  /** The server never responds. A request succeeds when the capture shows that a real server received it. */
  readonly oneWay?: true;
  /** Whether a response identifies the real server that sent it. */
  readonly identifiesServer: boolean;
  /** Whether its clients close the connection before they have read everything: a reset from the client is expected. */
  readonly clientClosesEarly: boolean;
  /**
   * Returns a client command that prints one response as a user would see it, retrying until it succeeds. Defaults to
   * the `request` tool.
   */
  buildDemoCommand?(service: Service): readonly string[];
  /** Size of the `/big` response, if there is one. It spans many packets to exercise the path MTU. */
  readonly largeResponseBytes?: number;
  /** Returns a command that sends large requests like `request -b`, for protocols that `request` does not speak. */
  buildLargeCommand?(service: Service, count: number, timeoutMs: number, bytes: number): readonly string[];
  /** Returns how many of `flows` connections can be held open and queried repeatedly. A UDP flow counts as one. */
  countPersistentFlows(flows: number): number;
  /** Returns a command that holds connection number `n` open like `probe`, for protocols that `probe` does not speak. */
  buildPersistentCommand?(service: Service, kind: 'held' | 'idle', n: number): readonly string[];
}

/** Returns the `nodectl await` condition for a listening port. */
export function getListenCondition({ transports }: Pick<ServerDefinition, 'transports'>, port: number): string {
  return `${transports[0]}:${port}`;
}

export function getPortKind(protocol: ServedProtocol, expectsProxyHeader = false): PortKind {
  return expectsProxyHeader && (protocol === 'tcp' || protocol === 'tls')
    ? `${protocol} with PROXY protocol`
    : protocol;
}
