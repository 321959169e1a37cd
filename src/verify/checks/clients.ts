import type { Lab } from '../../core/model/lab.ts';
import { findUnusedClients, getAddressFamily, getNodeAddresses, getServiceClients } from '../../core/model/lookup.ts';
import { getSchedulableServers } from '../../core/model/scheduling.ts';
import type { Service } from '../../core/model/service.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { CheckSpec } from './check.ts';
import { formatTally } from './request-path.ts';
import { parseServiceRequests, type RequestResult } from './requests.ts';
import { buildRequestCommand, getRespondingServers } from './traffic.ts';

const RESPONSE_TIMEOUT_MS = 2000;
/** Enough for a round-robin scheduler to reach every real server of a small service. */
const MAX_REQUESTS_PER_CLIENT = 8;

/**
 * Describes how many requests succeeded and which real servers handled them, if known. The client gives up after three
 * failures.
 */
export function describeResponses(requests: readonly RequestResult[], label: string): string {
  const responders = getRespondingServers(requests);
  const named = responders.filter((name) => name !== '');
  return `${responders.length} of ${requests.length} ${label} succeeded${named.length === 0 ? '' : ` (${formatTally(named)})`}`;
}

/**
 * Checks that a service responds to its other clients, including any that cannot reach a VIP. The rest of the contract
 * only uses the first client.
 */
export function buildClientsChecks(lab: Lab, service: Service): readonly CheckSpec[] {
  const [first, ...more] = getServiceClients(lab, service);
  const unconnected = findUnusedClients(lab).filter((n) =>
    getNodeAddresses(n).some((a) => getAddressFamily(a) === getAddressFamily(service.vip)),
  );
  const others = [...more, ...unconnected].map((n) => n.name);
  if (!first || others.length === 0 || getServiceApp(service).oneWay) return [];
  return [
    {
      id: 'service.clients',
      subject: service.name,
      expected: `the service responds to every request from ${others.join(' and ')} as well as ${first.name}`,
      timeoutMs: RESPONSE_TIMEOUT_MS,
      intervalMs: 100,
      observe: async (testbed) => {
        const results = await Promise.all(
          others.map(async (name) => {
            const count = Math.min(2 * getSchedulableServers(service).length, MAX_REQUESTS_PER_CLIENT);
            const requests = parseServiceRequests(
              service,
              await testbed.run(name, buildRequestCommand(service, { count })),
            );
            return {
              ok: getRespondingServers(requests).length === count,
              description: describeResponses(requests, `requests from ${name}`),
            };
          }),
        );
        return { ok: results.every(({ ok }) => ok), actual: results.map(({ description }) => description).join(', ') };
      },
    },
  ];
}
