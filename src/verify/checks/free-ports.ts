import type { Service } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { ObservationError } from '../../deploy/executor.ts';
import type { CheckSpec } from './check.ts';
import { holdConnections } from './hold-connections.ts';
import { REQUESTS_PER_BATCH } from './traffic.ts';

/**
 * Checks that a LIP has enough ports: connections that are open at the same time each get a free one. (Sequential
 * connections would prove nothing: Linux reuses the port of a closing connection for the next one.)
 */
export function buildLipPortsCheck(service: Service): CheckSpec {
  return {
    id: `${service.mode}.ports`,
    subject: service.name,
    expected: `${REQUESTS_PER_BATCH} concurrent connections to ${formatEndpoint(service.vip, service.port)} each get a free LIP port`,
    timeoutMs: 0,
    intervalMs: 0,
    observe: async (testbed) => {
      const names = testbed.getActiveDirectors(service).map((d) => d.name);
      const countPortFailures = async () =>
        (await Promise.all(names.map((n) => testbed.getAdmin(n).countPortAllocationFailures()))).reduce(
          (sum, n) => sum + n,
          0,
        );
      const before = await countPortFailures();
      const requests = await holdConnections(testbed, service, { timeoutMs: 300 });
      const dropped = (await countPortFailures()) - before;
      const succeeded = requests.filter((r) => r.status === 200).length;
      if (succeeded === 0 && dropped === 0)
        throw new ObservationError(`${service.name} did not respond to any connection`);
      return {
        ok: dropped === 0,
        actual: `${names.join(' and ')}: ${dropped} connections found no free port, ${succeeded} of ${REQUESTS_PER_BATCH} succeeded`,
      };
    },
  };
}
