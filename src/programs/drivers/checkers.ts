import type { HealthTimers } from '../../core/model/service.ts';
import { groupBy } from '../../core/util/lists.ts';
import { memoize } from '../../core/util/memoize.ts';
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

/** Matches what follows the name of a virtual_server_group. */
const GROUP_SUFFIX = /(?<=\]):\d+$/;

const indexCheckers = memoize((checkers: readonly CheckerStatus[]) => {
  const grouped = checkers.filter(({ virtualServer }) => GROUP_SUFFIX.test(virtualServer));
  return {
    byVirtualServer: groupBy(checkers, ({ virtualServer }) => virtualServer.replace(GROUP_SUFFIX, '')),
    groupedByRealServer: groupBy(grouped, ({ realServer }) => realServer),
  };
});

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
  const group = `[${formatServerGroupName({ protocol, address, port })}]`;
  const { byVirtualServer, groupedByRealServer } = indexCheckers(checkers);
  const direct = [name, group].flatMap((key) => byVirtualServer.get(key) ?? []);
  if (direct.length > 0) return direct;
  return realServers.flatMap((server) => {
    const onHost = groupedByRealServer.get(server.address) ?? [];
    const onPort = onHost.filter((c) => c.port === server.port);
    return onPort.length > 0 ? onPort : onHost;
  });
}
