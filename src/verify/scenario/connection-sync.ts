import { pollUntil } from '../../core/util/poll.ts';
import type { TableConnection } from '../../nodes/drivers/service-table.ts';
import { getPossibleSuccessors } from '../../nodes/faults/failovers.ts';
import type { FaultRun } from './fault-run.ts';

/** The sync daemon (lvs_sync_daemon) buffers connections for up to 2 s. The rest is margin. */
const SYNC_TIMEOUT_MS = 4000;

/**
 * Waits until the connection table of every possible successor satisfies `isSynced`. Returns silently on timeout; the
 * check reports the problem.
 */
export async function waitForBackupConnections(
  { context: { testbed }, moves }: FaultRun,
  isSynced: (connections: readonly TableConnection[]) => boolean,
): Promise<void> {
  const successors = [...new Set(moves.flatMap((m) => getPossibleSuccessors(m).map((n) => n.name)))];
  const poll = async () => {
    const lists = await Promise.all(successors.map((successor) => testbed.getAdmin(successor).listConnections()));
    return lists.every(isSynced) ? true : undefined;
  };
  await pollUntil(poll, { timeoutMs: SYNC_TIMEOUT_MS, intervalMs: 100, signal: testbed.signal });
}

/**
 * If the sync daemon is enabled, waits until the backups have the master's current connections. Otherwise a newly
 * opened connection would only survive by luck.
 */
export async function waitForConnectionSync(run: FaultRun): Promise<void> {
  const { context, moves } = run;
  const master = moves.find((m) => m.vrrp.syncDaemon)?.from;
  if (!master) return;
  const toKey = ({ client, clientPort }: TableConnection) => `${client} ${clientPort}`;
  const masterKeys = (await context.testbed.getAdmin(master.name).listConnections()).map(toKey);
  await waitForBackupConnections(run, (connections) => {
    const backupKeys = new Set(connections.map(toKey));
    return masterKeys.every((connection) => backupKeys.has(connection));
  });
}
