// All network namespaces of a kernel share the limit of its neighbour table, which real machines would each have for themselves.

import * as z from 'zod';
import { environmentError } from '../core/errors/failure.ts';
import { getAddressFamily, getDirectors } from '../core/model/lookup.ts';
import { listNeighbourServers } from '../core/model/neighbour-servers.ts';
import { DEFAULT_MAX_NEIGHBOURS } from '../core/model/sysctl-tuning.ts';
import type { LabExecutor } from './lab-executor.ts';
import { getRunningKernels } from './reconcile.ts';

const TABLE_NAMES = { 4: 'arp_cache', 6: 'ndisc_cache' } as const;
/** The output of `ip -json ntable show`, in which only the entry without a device has the limit (ip-ntable(8)). */
const tablesSchema = z.array(z.object({ thresh3: z.number().optional() }));

/**
 * Checks that the engine's kernel can hold the neighbours of all directors that run on it.
 * @throws Failure if it cannot.
 */
export async function requireNeighbourCapacity(
  executor: Pick<LabExecutor, 'lab' | 'running' | 'runInFabric'>,
): Promise<void> {
  const { lab, running } = executor;
  const kernels = getRunningKernels(running);
  const directors = getDirectors(lab).filter(({ name }) => kernels.get(name) === 'host');
  const neighbours = directors.flatMap((director) => listNeighbourServers(lab, director));
  for (const [family, { length: count }] of Map.groupBy(neighbours, getAddressFamily)) {
    if (count < DEFAULT_MAX_NEIGHBOURS) continue;
    const output = await executor.runInFabric(['ip', '-json', 'ntable', 'show', 'name', TABLE_NAMES[family]]);
    const limit = tablesSchema.parse(JSON.parse(output)).find(({ thresh3 }) => thresh3)?.thresh3 ?? Infinity;
    if (count < limit) continue;
    const name = `net.ipv${family}.neigh.default.gc_thresh3`;
    throw environmentError(
      'too-many-neighbours',
      `the directors of ${lab.name} have ${count} neighbours in all, but they share the engine's kernel, whose ${name} is ${limit}`,
      `test in virtual time, or run \`sysctl -w ${name}=${2 * count}\` on the engine's machine`,
    );
  }
}
