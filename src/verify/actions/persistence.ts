import { ObservationError } from '../../core/errors/observation-error.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { getLabDrivers } from '../../nodes/drivers/index.ts';
import { belongsToService, findTableEntry } from '../../nodes/drivers/table-entry.ts';
import type { VrrpFailover } from '../../nodes/faults/failovers.ts';
import { getActiveDirector } from '../analysis/directors.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Action } from './action.ts';
import { waitForBackupConnections } from './connection-sync.ts';
import { sendBatch, sendFromClients } from './requests.ts';

const MAX_POLL_INTERVAL_MS = 1000;

async function countTemplates(testbed: Testbed, service: VirtualService): Promise<number> {
  const director = getActiveDirector(testbed.recording, service).name;
  const tableService = findTableEntry(testbed.recording.table(director), service)?.service ?? service;
  return (await testbed.getAdmin(director).listTemplates()).filter((t) => belongsToService(t, tableService)).length;
}

/** Counts the persistence templates of a service on its active director, more often as their timeout nears. */
export function createTemplateCountAction(
  service: VirtualService,
): Action<{ readonly startUs: number; readonly count: number }> {
  const { timeoutMs = 0 } = service.persistence ?? {};
  const run = async (testbed: Testbed) => {
    const { nowUs, stageStartUs } = testbed.recording;
    const remainingMs = timeoutMs - (nowUs - stageStartUs) / 1000;
    await testbed.sleep(Math.max(remainingMs / 4, Math.min(timeoutMs / 100, MAX_POLL_INTERVAL_MS)));
    const startUs = await testbed.sync();
    return { startUs, count: await countTemplates(testbed, service) };
  };
  return { name: 'count persistence templates', repeatMs: 0, run };
}

/**
 * Sends requests once the old templates have expired. If an aborted connection keeps a template alive, the kernel gives
 * it a new timeout that also applies to later connections (ip_vs_conn_expire in ip_vs_conn.c).
 */
export function createNewTemplateAction(service: VirtualService, persistenceMs: number, count: number) {
  const run = async (testbed: Testbed) => {
    const drivers = getLabDrivers(testbed.lab);
    const lifetimeMs = persistenceMs + Math.max(...drivers.map((d) => d.templateExtensionMs));
    const timeoutMs = lifetimeMs + 2 * Math.max(...drivers.map((d) => d.maxExpiryDelayMs(lifetimeMs)));
    for (const deadlineMs = testbed.clock.nowMs() + timeoutMs; (await countTemplates(testbed, service)) > 0; ) {
      if (testbed.clock.nowMs() > deadlineMs)
        throw new ObservationError('the director still has a persistence template for an earlier client');
      await testbed.sleep(persistenceMs / 20);
    }
    return sendBatch(testbed, service, { count });
  };
  return { name: 'create a persistence template', run };
}

/** Sends a request from each of many clients, before a fault and after it. */
export function createAffinityActions(service: VirtualService, clients: number, failovers: readonly VrrpFailover[]) {
  const assign = async (testbed: Testbed) => {
    const batch = await sendFromClients(testbed, service, clients, 1);
    await waitForBackupConnections(testbed, failovers, (synced) =>
      batch.requests.every(({ source }) => synced.some(({ client }) => client === source)),
    );
    return batch;
  };
  // In this order, a fresh round-robin scheduler moves half of the clients, wherever it starts.
  const evensThenOdds = (sources: readonly string[]) => [0, 1].flatMap((n) => sources.filter((_, i) => i % 2 === n));
  const revisit = (testbed: Testbed) => sendFromClients(testbed, service, clients, 1, evensThenOdds);
  return {
    before: { name: `assign the clients of ${service.name}`, run: assign },
    after: { name: 'reconnect clients', run: revisit },
  };
}
