import { clientsOf, eachOf, fromMany } from '../checks/many.ts';
import { faults } from '../faults/index.ts';
import type { Promised } from '../model/check-summary.ts';
import { SOURCES } from '../model/client-addresses.ts';
import { formatMs } from '../net/duration.ts';
import { Outpaced } from '../plan/hand.ts';
import type { Case, Run } from './fault-run.ts';
import { successorsKnow } from './synced.ts';

/** Clients by address, with the real servers that they reached, and the time (of performance.now()). */
interface Clients {
  readonly servers: ReadonlyMap<string, readonly string[]>;
  readonly since: number;
}

/** Returns the promise about clients that must stay with their servers. */
export function sticksPromise({ lab, step, service }: Case): Promised {
  const [made] = faults[step.fault.kind].words(step.fault);
  return {
    id: 'fault.sticky',
    subject: service.name,
    expected: `${eachOf(clientsOf(lab, service, SOURCES))} keeps its real server after ${made}`,
  };
}

/**
 * Sends requests from many clients to the service and returns their real servers, after every director that may take
 * over has had time to learn of them.
 */
export async function clientsKnown(run: Run): Promise<Clients> {
  const since = performance.now();
  const servers = await fromMany(run.context.bed, run.service, clientsOf(run.lab, run.service, SOURCES), 1);
  await successorsKnow(run, (known) => {
    const clients = new Set(known.map((c) => c.client));
    return [...servers.keys()].every((client) => clients.has(client));
  });
  return { servers, since };
}

/**
 * Returns every second client, then the others: if servers take turns, half of the clients get another server in this
 * order, whichever server is first.
 */
function halves<T>(all: readonly T[]): readonly T[] {
  return [...all.filter((_, i) => i % 2 === 0), ...all.filter((_, i) => i % 2 === 1)];
}

/**
 * Checks that each client still reaches its real server. Throws CannotObserve if so much time has passed that it need
 * not.
 */
export async function judgeSticking(run: Run, { servers, since }: Clients): Promise<void> {
  const { context, service } = run;
  // In a different order: a scheduler that starts anew and takes turns would assign the same servers in the same order.
  const after = await fromMany(context.bed, service, servers.size, 1, halves);
  const moved = [...servers].filter(([client, [server]]) => after.get(client)?.[0] !== server);
  const passed = performance.now() - since;
  const { persistence } = service;
  if (moved.length > 0 && persistence && passed > persistence.time)
    throw new Outpaced(`${formatMs(passed)} passed: the persistence time was over`);
  context.report(
    sticksPromise(run),
    moved.length === 0 ? 'passed' : 'failed',
    `${moved.length} of ${servers.size} were sent to another real server`,
  );
}
