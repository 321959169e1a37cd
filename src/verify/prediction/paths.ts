import type { Fault } from '../../core/model/fault.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, listServices } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import { isVirtualService } from '../../core/model/service.ts';
import { listAllSeries } from './probe-series.ts';

/** A client and a service. The service is absent if the lab declares none, and they are only discovered in a test. */
interface Connection {
  readonly client: string;
  readonly service?: Service;
}

/**
 * Returns the clients and services that no configuration could keep connected during these faults, because a node or a
 * link that they need has no substitute. A node counts as lost with any of its programs.
 */
export function listDisconnectedClients(lab: Lab, faults: readonly Fault[]): readonly Connection[] {
  const connections: readonly Connection[] = listServices(lab)[0]
    ? listAllSeries(lab)
    : lab.nodes.filter(({ kind }) => kind === 'client').map(({ name }) => ({ client: name }));
  // If no path is known even without faults, nothing can be excused.
  return connections.filter((connection) => hasPath(lab, [], connection) && !hasPath(lab, faults, connection));
}

/** Returns whether some director is connected to both the client and a server. */
function hasPath(lab: Lab, faults: readonly Fault[], { client, service }: Connection): boolean {
  const nodes = lab.nodes.filter(({ name }) => !faults.some((f) => f.node === name && f.segments.length === 0));
  const getSegments = ({ name, interfaces }: LabNode) =>
    interfaces.map((i) => i.segment).filter((s) => !faults.some((f) => f.node === name && f.segments.includes(s)));
  const findConnected = (start: LabNode) => {
    const found = new Set([start]);
    for (const node of found) {
      // A host may be a router too.
      const segments = node === start || ['switch', 'host'].includes(node.kind) ? getSegments(node) : [];
      for (const other of nodes) if (getSegments(other).some((s) => segments.includes(s))) found.add(other);
    }
    return [...found].map(({ name }) => name);
  };
  const servers = listPossibleServers(lab, service);
  return nodes
    .filter(({ kind }) => kind === 'director')
    .map(findConnected)
    .some((names) => names.includes(client) && (!servers[0] || servers.some((s) => names.includes(s))));
}

function listPossibleServers(lab: Lab, service: Service | undefined): readonly string[] {
  if (service && isVirtualService(service)) {
    const { realServers, sorry } = service;
    // A sorry server on the loopback address is each director itself.
    const substitutes = sorry
      ? [sorry.node, ...(lab.nodes.some((n) => n.name === sorry.node) ? [] : getDirectors(lab).map((n) => n.name))]
      : [];
    return [...realServers.filter((r) => r.weight > 0).map((r) => r.node), ...substitutes];
  }
  return (
    lab.blackBoxServices?.find(({ name }) => name === service?.name)?.servers ??
    lab.nodes
      .filter(({ kind, serve }) => kind === 'realserver' || (kind === 'host' && serve[0]))
      .map(({ name }) => name)
  );
}
