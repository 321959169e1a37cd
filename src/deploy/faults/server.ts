import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getRealServerName } from '../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import type { BalancerAdmin } from '../../nodes/drivers/driver.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import { findRealServerRow, findTableEntry } from '../../nodes/drivers/table-entry.ts';
import type { TimestampUs } from '../../nodes/faults/fault.ts';
import type { LabExecutor } from '../executor.ts';

/** Returns each service in which a node is a real server, with its entry there. */
export function findServerMemberships(
  lab: Lab,
  node: string,
): readonly { service: VirtualService; realServer: RealServer }[] {
  return lab.services.flatMap((service) =>
    service.realServers.filter((r) => r.node === node).map((realServer) => ({ service, realServer })),
  );
}

function listRunningAdmins(executor: LabExecutor) {
  return getDirectors(executor.lab)
    .filter(({ name }) => executor.running.nodes.get(name)?.running)
    .map((director) => ({
      director,
      admin: getDriver(director).createAdmin((command) => executor.run(director.name, command), director),
    }));
}

/** Returns why draining a real server would change nothing. */
export async function findDrainObstacle(executor: LabExecutor, node: string): Promise<string | undefined> {
  const tables = await Promise.all(listRunningAdmins(executor).map(({ admin }) => admin.readTable()));
  const rows = tables.flatMap((table) =>
    findServerMemberships(executor.lab, node).flatMap(({ service, realServer }) => {
      const entry = findTableEntry(table, service)?.entry;
      return (entry && findRealServerRow(entry, realServer)) ?? [];
    }),
  );
  if (rows.length === 0) return `${node} is not in the table of any director`;
  return rows.every(({ weight }) => weight === 0) ? `${node} already has weight 0` : undefined;
}

/** Changes a real server in the table of every running director. */
export async function updateServerWeight(
  executor: LabExecutor,
  node: string,
  command: (admin: BalancerAdmin, service: VirtualService, realServer: RealServer) => readonly string[],
): Promise<TimestampUs> {
  const timestampsUs = await Promise.all(
    listRunningAdmins(executor).map(async ({ director, admin }) => {
      const directorTimesUs: TimestampUs[] = [];
      const table = await admin.readTable();
      for (const membership of findServerMemberships(executor.lab, node)) {
        const service = findTableEntry(table, membership.service)?.service ?? membership.service;
        const realServer =
          service.realServers.find((r) => getRealServerName(r) === getRealServerName(membership.realServer)) ??
          membership.realServer;
        directorTimesUs.push((await executor.runTimed(director.name, command(admin, service, realServer))).startedAtUs);
      }
      return directorTimesUs;
    }),
  );
  return timestampsUs.flat().length > 0 ? Math.min(...timestampsUs.flat()) : executor.nowUs();
}

/** Returns the programs that serve on a real server. */
export function listServerPrograms(lab: Lab, node: string): readonly string[] {
  return [...new Set(findServerMemberships(lab, node).flatMap(({ service }) => getServiceApp(service).program ?? []))];
}
