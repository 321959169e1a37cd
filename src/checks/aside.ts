import { findEntry, rowOf } from '../drivers/entry.ts';
import { realName } from '../model/lookup.ts';
import type { RealServer, Service } from '../model/service.ts';
import { byCommand } from '../plan/changes.ts';
import { ObservationError } from '../plan/hand.ts';
import type { Testbed } from './bed.ts';

/**
 * How a real server is taken out of service. `removed` deletes it from the table, which also invalidates its
 * persistence templates. `drained` sets its weight to 0, so it gets no new connections.
 */
export type ServerExclusion = 'removed' | 'drained';

/**
 * Runs `work` with real servers excluded on every active director, then restores them with their previous weights.
 * @throws ObservationError if a server is not in the table.
 */
export async function without<T>(
  bed: Testbed,
  service: Service,
  reals: readonly RealServer[],
  how: ServerExclusion,
  work: () => Promise<T>,
): Promise<T> {
  const changes = await Promise.all(
    bed.carriers(service).map(async ({ name }) => {
      const found = findEntry(await bed.control(name).servers(), service);
      return reals.map((own) => {
        const real = found?.service.reals.find((r) => realName(r) === realName(own));
        const row = found && real && rowOf(found.entry, real);
        if (!row) throw new ObservationError(`${realName(own)} is not in the table of ${name}`);
        return { director: name, service: found.service, real, weight: row.weight };
      });
    }),
  );
  const removed = how === 'removed';
  const every = changes.flat().map(({ director, service: listed, real, weight }) => {
    const control = bed.control(director);
    return {
      director,
      command: removed ? control.removeServer(listed, real) : control.setWeight(listed, real, 0),
      change: byCommand(
        `${realName(real)} ${removed ? 'removed from' : 'drained in'} ${service.name} on ${director}`,
        director,
        removed ? control.restoreServer(listed, real, weight) : control.restoreWeight(listed, real, weight),
      ),
    };
  });
  return bed.changes.during(
    every.map((e) => e.change),
    async (steady) => {
      for (const { director, command } of every) await steady.run(director, command);
    },
    work,
  );
}
