import type { HealthTimers } from '../../core/model/service.ts';
import type { TableEntryKey } from './table-entry.ts';

/** One health checker of a running keepalived. */
export interface CheckerStatus extends HealthTimers {
  /** As keepalived prints it: `[10.0.0.100]:tcp:80`, `FWM 7` or `[GROUP]:0`. */
  readonly virtualServer: string;
  /** The real server's address. */
  readonly realServer: string;
  readonly port: number;
  /** The checker's keyword, such as TCP_CHECK. */
  readonly method: string;
  /** The endpoint that it connects to, or an empty string. */
  readonly destination: string;
  /** `pending`: no result yet. `retrying`: the last attempt failed, but retries remain. */
  readonly state: 'suspended' | 'pending' | 'passing' | 'retrying' | 'down';
  readonly warmupMs: number;
  readonly pages: number;
}

/** The state of the process that runs a director's health checks. */
export interface CheckerProcess {
  /** Absent if the process is not running. */
  readonly uptimeMs?: number;
  /** Absent if keepalived does not report them, like version 2.0.10. */
  readonly checkers?: readonly CheckerStatus[];
}

/** Returns the name of the virtual_server_group that lvslab writes for a single service. */
export function formatServerGroupName({ protocol, address, port }: TableEntryKey): string {
  return `${address}-${port}${protocol === 'tcp' ? '' : `-${protocol}`}`;
}

/**
 * Selects the checkers of a table entry. Those of a virtual_server_group carry only the group's name, so they are
 * matched by real server unless lvslab named the group.
 */
export function selectEntryCheckers(
  checkers: readonly CheckerStatus[],
  { protocol, address, port }: TableEntryKey,
  realServers: readonly { readonly address: string; readonly port: number }[],
): CheckerStatus[] {
  const name = protocol === 'fwm' ? `FWM ${address}` : `[${address}]:${protocol}:${port}`;
  const groupPrefix = `[${formatServerGroupName({ protocol, address, port })}]:`;
  const direct = checkers.filter((c) => c.virtualServer === name || c.virtualServer.startsWith(groupPrefix));
  if (direct.length > 0) return direct;
  const grouped = checkers.filter((c) => /\]:\d+$/.test(c.virtualServer));
  return realServers.flatMap((server) => {
    const onHost = grouped.filter((c) => c.realServer === server.address);
    const onPort = onHost.filter((c) => c.port === server.port);
    return onPort.length > 0 ? onPort : onHost;
  });
}
