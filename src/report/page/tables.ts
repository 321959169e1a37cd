import type { Lab } from '../../core/model/lab.ts';
import { findNodeByAddress, getRealServerName } from '../../core/model/lookup.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { findCandidateEntries, formatTableEntryKey, type ServiceTable } from '../../programs/drivers/table-entry.ts';
import type { ServiceView } from './data.ts';

/** Labels a table's entries with the lab's service and node names. */
export function toServiceViews(lab: Lab, table: ServiceTable): readonly ServiceView[] {
  return table.services.map((entry): ServiceView => {
    const service = lab.services.find((s) => findCandidateEntries(table, s).some((f) => f.entry === entry));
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
  });
}
