import { getRealServerName } from '../../core/model/lookup.ts';
import type { Service } from '../../core/model/service.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { CheckSpec } from './check.ts';
import { formatTally } from './request-path.ts';
import { getRespondingServers, REQUESTS_PER_BATCH, sendRequests } from './traffic.ts';

const ROUND_ROBIN_SCHEDULERS: readonly Service['scheduler'][] = ['rr', 'wrr'];

/**
 * Checks one-packet scheduling. Without it, all datagrams from one client port form one connection and go to one real
 * server. Only round-robin schedulers make the difference visible.
 */
export function buildOnePacketChecks(service: Service): readonly CheckSpec[] {
  const { realServers, scheduler, ops, persistence } = service;
  const weightedServers = realServers.filter((r) => r.weight > 0);
  if (
    !ops ||
    persistence ||
    weightedServers.length < 2 ||
    !ROUND_ROBIN_SCHEDULERS.includes(scheduler) ||
    !getServiceApp(service).identifiesServer
  )
    return [];
  const cycleLength =
    scheduler === 'rr' ? weightedServers.length : weightedServers.reduce((sum, r) => sum + r.weight, 0);
  const count = Math.max(REQUESTS_PER_BATCH, 2 * cycleLength);
  return [
    {
      id: 'scheduler.ops',
      subject: service.name,
      expected: `${count} datagrams from one client port are scheduled individually and spread over ${weightedServers.map(getRealServerName).join(', ')}`,
      timeoutMs: 0,
      intervalMs: 0,
      observe: async (testbed) => {
        const responders = getRespondingServers(await sendRequests(testbed, service, { count, onePort: true }));
        return {
          ok: responders.length === count && weightedServers.every((r) => responders.includes(getRealServerName(r))),
          actual: formatTally(responders),
        };
      },
    },
  ];
}
