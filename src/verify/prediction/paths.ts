import type { Fault } from '../../core/model/fault.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Service } from '../../core/model/service.ts';
import { isVirtualService } from '../../core/model/service.ts';
import type { ProbeSeries } from '../analysis/samples.ts';
import { listAllSeries } from './probe-series.ts';

/**
 * Returns the clients and services that no configuration could keep connected during these faults, because a node or a
 * link that they need has no substitute. A node counts as lost with any of its programs.
 */
export function listDisconnectedSeries(lab: Lab, faults: readonly Fault[]): readonly ProbeSeries[] {
  const nodes = lab.nodes.filter(({ name }) => !faults.some((f) => f.node === name && f.segments.length === 0));
  const getSegments = ({ name, interfaces }: LabNode) =>
    interfaces.map((i) => i.segment).filter((s) => !faults.some((f) => f.node === name && f.segments.includes(s)));
  /** Returns the nodes that are connected to one, directly or through switches. */
  const findConnected = (start: LabNode) => {
    const found = new Set([start]);
    for (const node of found) {
      const segments = node === start || node.kind === 'switch' ? getSegments(node) : [];
      for (const other of nodes) if (getSegments(other).some((s) => segments.includes(s))) found.add(other);
    }
    return [...found].map(({ name }) => name);
  };
  const reaches = nodes.filter(({ kind }) => kind === 'director').map(findConnected);
  return listAllSeries(lab).filter(({ service, client }) => {
    const servers = listPossibleServers(lab, service);
    return !reaches.some((names) => names.includes(client) && (!servers[0] || servers.some((s) => names.includes(s))));
  });
}

function listPossibleServers(lab: Lab, service: Service): readonly string[] {
  if (isVirtualService(service)) return service.realServers.filter((r) => r.weight > 0).map((r) => r.node);
  return (
    lab.blackBoxServices?.find(({ name }) => name === service.name)?.servers ??
    lab.nodes
      .filter(({ kind, serve }) => kind === 'realserver' || (kind === 'host' && serve[0]))
      .map(({ name }) => name)
  );
}
