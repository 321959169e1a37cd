import type { TableConnection } from '../../nodes/drivers/service-table.ts';
import { getPossibleSuccessors, type VrrpFailover } from '../../nodes/faults/failovers.ts';
import type { Testbed } from '../collect/testbed.ts';

/** The sync daemon (lvs_sync_daemon) buffers connections for up to 2 s. The rest is margin. */
const SYNC_TIMEOUT_MS = 4000;

/**
 * Waits until the connection table of every possible successor satisfies `isSynced`. Returns silently on timeout; the
 * check reports the problem.
 */
export async function waitForBackupConnections(
  testbed: Testbed,
  failovers: readonly VrrpFailover[],
  isSynced: (connections: readonly TableConnection[]) => boolean,
): Promise<void> {
  const successors = [...new Set(failovers.flatMap((m) => getPossibleSuccessors(m).map((n) => n.name)))];
  const readAll = () => Promise.all(successors.map((successor) => testbed.getAdmin(successor).listConnections()));
  await testbed.poll(async () => (await readAll()).every(isSynced), SYNC_TIMEOUT_MS, 100);
}

/**
 * If the sync daemon is enabled, waits until the backups have the master's current connections. Otherwise a newly
 * opened connection would only survive by luck.
 */
export async function waitForConnectionSync(testbed: Testbed, failovers: readonly VrrpFailover[]): Promise<void> {
  const master = failovers.find((m) => m.vrrp.syncDaemon)?.from;
  if (!master) return;
  const toKey = ({ client, clientPort }: TableConnection) => `${client} ${clientPort}`;
  const masterKeys = (await testbed.getAdmin(master.name).listConnections()).map(toKey);
  await waitForBackupConnections(testbed, failovers, (connections) => {
    const backupKeys = new Set(connections.map(toKey));
    return masterKeys.every((connection) => backupKeys.has(connection));
  });
}
