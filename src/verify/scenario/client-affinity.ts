import type { CheckExpectation } from '../../core/model/check-summary.ts';
import { SOURCE_ADDRESS_COUNT } from '../../core/model/client-addresses.ts';
import { formatMs } from '../../core/net/duration.ts';
import { MissedObservationError } from '../../deploy/executor.ts';
import { faultDefinitions } from '../../nodes/faults/index.ts';
import { countAvailableClients, describeEachClient, mapClientsToServers } from '../checks/client-addresses.ts';
import { waitForBackupConnections } from './connection-sync.ts';
import type { FaultCase, FaultRun } from './fault-run.ts';

/** The real servers that each client address reached, and when (`performance.now()`). */
interface ClientAssignments {
  readonly servers: ReadonlyMap<string, readonly string[]>;
  readonly startMs: number;
}

export function declareAffinityCheck({ lab, step, service }: FaultCase): CheckExpectation {
  const [faultDescription] = faultDefinitions[step.fault.kind].describe(step.fault);
  return {
    id: 'fault.sticky',
    subject: service.name,
    expected: `${describeEachClient(countAvailableClients(lab, service, SOURCE_ADDRESS_COUNT))} keeps its real server after ${faultDescription}`,
  };
}

/** Records which real server each of many clients reaches, then waits for the connections to sync to the backups. */
export async function recordClientAssignments(run: FaultRun): Promise<ClientAssignments> {
  const startMs = performance.now();
  const servers = await mapClientsToServers(
    run.context.testbed,
    run.service,
    countAvailableClients(run.lab, run.service, SOURCE_ADDRESS_COUNT),
    1,
  );
  await waitForBackupConnections(run, (connections) => {
    const clients = new Set(connections.map((c) => c.client));
    return [...servers.keys()].every((client) => clients.has(client));
  });
  return { servers, startMs };
}

/** Reorders clients so that a round-robin scheduler would give half of them a different server, wherever it starts. */
function evensThenOdds<T>(items: readonly T[]): readonly T[] {
  return [...items.filter((_, i) => i % 2 === 0), ...items.filter((_, i) => i % 2 === 1)];
}

/**
 * Checks that each client still reaches the same real server.
 * @throws ObservationError if clients moved after the persistence timeout had expired.
 */
export async function evaluateAffinity(run: FaultRun, { servers, startMs }: ClientAssignments): Promise<void> {
  const { context, service } = run;
  // Change the order, or a fresh round-robin scheduler would reproduce the same assignments.
  const after = await mapClientsToServers(context.testbed, service, servers.size, 1, evensThenOdds);
  const moved = [...servers].filter(([client, [server]]) => after.get(client)?.[0] !== server);
  const elapsedMs = performance.now() - startMs;
  const { persistence } = service;
  if (moved.length > 0 && persistence && elapsedMs > persistence.timeoutMs)
    throw new MissedObservationError(`the persistence timeout had already expired after ${formatMs(elapsedMs)}`);
  context.report(
    declareAffinityCheck(run),
    moved.length === 0 ? 'passed' : 'failed',
    `${moved.length} of ${servers.size} clients moved to another real server`,
  );
}
