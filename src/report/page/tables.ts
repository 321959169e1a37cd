import type { Lab } from '../../core/model/lab.ts';
import { findNodeByAddress, getRealServerName } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import {
  findCandidateEntries,
  formatTableEntryKey,
  type ServiceTable,
  type TableRealServer,
} from '../../nodes/drivers/table-entry.ts';
import type { ServiceView } from './data.ts';

/** Matches a table entry to a real server by address, using the port to break ties. */
function findRealServerName(
  service: VirtualService | undefined,
  { address, port }: TableRealServer,
): string | undefined {
  const candidates = service?.realServers.filter((r) => r.address === address) ?? [];
  const realServer = candidates.find((r) => r.port === port) ?? candidates[0];
  return realServer && getRealServerName(realServer);
}

/** Labels a table's entries with the lab's service and node names. */
export function toServiceViews(lab: Lab, table: ServiceTable): readonly ServiceView[] {
  return table.services.map((entry): ServiceView => {
    const service = lab.services.find((s) => findCandidateEntries(table, s).some((f) => f.entry === entry));
    return {
      name: service?.name ?? formatTableEntryKey(entry),
      entry: formatTableEntryKey(entry),
      scheduler: entry.scheduler,
      realServers: entry.realServers.map((r) => ({
        node:
          findRealServerName(service, r) ??
          findNodeByAddress(lab, r.address)?.name ??
          formatEndpoint(r.address, r.port),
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
