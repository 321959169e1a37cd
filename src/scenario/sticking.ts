import { clientsOf, eachOf, fromMany } from '../checks/many.ts';
import { faults } from '../faults/index.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import { SOURCES } from '../model/client-addresses.ts';
import { formatMs } from '../net/duration.ts';
import { MissedObservationError } from '../plan/hand.ts';
import type { FaultCase, FaultRun } from './fault-run.ts';
import { successorsKnow } from './synced.ts';

/** The real servers that each client address reached, and when (`performance.now()`). */
interface ClientAssignments {
  readonly servers: ReadonlyMap<string, readonly string[]>;
  readonly since: number;
}

export function sticksPromise({ lab, step, service }: FaultCase): CheckExpectation {
  const [made] = faults[step.fault.kind].words(step.fault);
  return {
    id: 'fault.sticky',
    subject: service.name,
    expected: `${eachOf(clientsOf(lab, service, SOURCES))} keeps its real server after ${made}`,
  };
}

/** Records which real server each of many clients reaches, then waits for the connections to sync to the backups. */
export async function clientsKnown(run: FaultRun): Promise<ClientAssignments> {
  const since = performance.now();
  const servers = await fromMany(run.context.bed, run.service, clientsOf(run.lab, run.service, SOURCES), 1);
  await successorsKnow(run, (known) => {
    const clients = new Set(known.map((c) => c.client));
    return [...servers.keys()].every((client) => clients.has(client));
  });
  return { servers, since };
}

/** Reorders clients so that a round-robin scheduler would give half of them a different server, wherever it starts. */
function halves<T>(all: readonly T[]): readonly T[] {
  return [...all.filter((_, i) => i % 2 === 0), ...all.filter((_, i) => i % 2 === 1)];
}

/**
 * Checks that each client still reaches the same real server.
 * @throws ObservationError if clients moved after the persistence timeout had expired.
 */
export async function judgeSticking(run: FaultRun, { servers, since }: ClientAssignments): Promise<void> {
  const { context, service } = run;
  // Change the order, or a fresh round-robin scheduler would reproduce the same assignments.
  const after = await fromMany(context.bed, service, servers.size, 1, halves);
  const moved = [...servers].filter(([client, [server]]) => after.get(client)?.[0] !== server);
  const passed = performance.now() - since;
  const { persistence } = service;
  if (moved.length > 0 && persistence && passed > persistence.time)
    throw new MissedObservationError(`the persistence timeout had already expired after ${formatMs(passed)}`);
  context.report(
    sticksPromise(run),
    moved.length === 0 ? 'passed' : 'failed',
    `${moved.length} of ${servers.size} clients moved to another real server`,
  );
}
