import type { Lab } from '../../core/model/lab.ts';
import { findNodeByAddress, getRealServerName } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import {
  findCandidateEntries,
  formatTableEntryKey,
  type ServiceTable,
  type TableService,
} from '../../programs/drivers/table-entry.ts';
import type { ServiceView, TableSnapshot, Trace } from './data.ts';

/** Labels a table's entries with the lab's service and node names. */
export function toServiceViews(lab: Lab, table: ServiceTable): readonly ServiceView[] {
  return createServiceViewBuilder(lab)(table);
}

/** Like `toServiceViews`, for a series of tables. An entry that they share as an object gets one view. */
export function createServiceViewBuilder(lab: Lab): (table: ServiceTable) => readonly ServiceView[] {
  const views = new Map<TableService, ServiceView>();
  return (table) => {
    const services = new Map<TableService, VirtualService>();
    for (const service of lab.services)
      for (const { entry } of findCandidateEntries(table, service)) services.getOrInsert(entry, service);
    const buildView = (entry: TableService) => toServiceView(lab, entry, services.get(entry));
    return table.services.map((entry) => views.getOrInsertComputed(entry, buildView));
  };
}

/** Lists each view once, because a large table changes little between two snapshots. */
export function packTables(snapshots: readonly TableSnapshot[]): Pick<Trace, 'tables' | 'serviceViews'> {
  const indexes = new Map<ServiceView, number>();
  const tables = snapshots.map(({ services, ...snapshot }) => ({
    ...snapshot,
    serviceIndexes: services.map((view) => indexes.getOrInsert(view, indexes.size)),
  }));
  return { tables, serviceViews: [...indexes.keys()] };
}

function toServiceView(lab: Lab, entry: TableService, service: VirtualService | undefined): ServiceView {
  // The address identifies a real server, and the port breaks ties.
  const findName = (address: string, port: number) => {
    const candidates = service?.realServers.filter((r) => r.address === address) ?? [];
    const realServer = candidates.find((r) => r.port === port) ?? candidates[0];
    return realServer ? getRealServerName(realServer) : findNodeByAddress(lab, address)?.name;
  };
  return {
    name: service?.name ?? formatTableEntryKey(entry),
    entry: formatTableEntryKey(entry),
    scheduler: entry.scheduler,
    realServers: entry.realServers.map((r) => ({
      node: findName(r.address, r.port) ?? formatEndpoint(r.address, r.port),
      address: formatEndpoint(r.address, r.port),
      forward: r.forward,
      weight: r.weight,
      active: r.activeConnections,
      inactive: r.inactiveConnections,
      ...(r.rate ? { rate: r.rate.connections } : {}),
    })),
  };
}
