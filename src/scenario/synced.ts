import type { TableConnection } from '../drivers/service-table.ts';
import { eventually } from '../eventually.ts';
import { successorsOf } from '../faults/moves.ts';
import type { FaultRun } from './fault-run.ts';

/** The sync daemon (lvs_sync_daemon) buffers connections for up to 2 s. The rest is margin. */
const SYNC_MS = 4000;

/**
 * Waits until the connection table of every possible successor satisfies `isSynced`. Returns silently on timeout; the
 * check reports the problem.
 */
export async function successorsKnow(
  { context: { bed }, moves }: FaultRun,
  enough: (known: readonly TableConnection[]) => boolean,
): Promise<void> {
  const successors = [...new Set(moves.flatMap((m) => successorsOf(m).map((n) => n.name)))];
  const look = async () => {
    const lists = await Promise.all(successors.map((successor) => bed.control(successor).connections()));
    return lists.every(enough) ? true : undefined;
  };
  await eventually(look, { within: SYNC_MS, every: 100, signal: bed.signal });
}

/**
 * If the sync daemon is enabled, waits until the backups have the master's current connections. Otherwise a newly
 * opened connection would only survive by luck.
 */
export async function connectionsSynced(run: FaultRun): Promise<void> {
  const { context, moves } = run;
  const master = moves.find((m) => m.vrrp.syncDaemon)?.from;
  if (!master) return;
  const name = ({ client, clientPort }: TableConnection) => `${client} ${clientPort}`;
  const now = (await context.bed.control(master.name).connections()).map(name);
  await successorsKnow(run, (known) => {
    const names = new Set(known.map(name));
    return now.every((connection) => names.has(connection));
  });
}
