// Reads the state of a lab at one moment from its timeline.

import type { Diagram, LabMoment, LaneData, Timeline, Trace } from '../../src/report/page/data.ts';

/** A node, or its link to a segment. */
export interface FaultTarget {
  readonly node: string;
  readonly segment?: string;
}

/** Returns whether a fault such as `kill:lb1/keepalived` or `loss:lb1@lan=10%` names this node or link. */
export function isFaultOn(spec: string, target: FaultTarget): boolean {
  const [, node, segment] = /^[\w-]+:([^/@+=]+)(?:@([^=]+))?/.exec(spec) ?? [];
  return node === target.node && segment === target.segment;
}

function listActiveFaults({ markers }: Timeline, timeMs: number): Timeline['markers'] {
  const latest = new Map(markers.filter((marker) => marker.timeMs <= timeMs).map((marker) => [marker.spec, marker]));
  return [...latest.values()].filter(({ kind }) => kind === 'fault');
}

/** Groups the nodes of the lanes that are active at a time by subject. */
function groupActiveNodes({ lanes, endMs }: Timeline, kind: LaneData['kind'], timeMs: number) {
  const groups = new Map<string, readonly string[]>();
  for (const { subject, node, intervals } of lanes.filter((lane) => lane.kind === kind)) {
    const isActive = intervals.some((i) => i.startMs <= timeMs && (timeMs < i.endMs || i.endMs === endMs));
    groups.set(subject, [...(groups.get(subject) ?? []), ...(isActive ? [node] : [])]);
  }
  return [...groups];
}

export function getMoment({ timeline, tables, serviceViews }: Trace, { boxes }: Diagram, timeMs: number): LabMoment {
  const activeChanges = listActiveFaults(timeline, timeMs).map(({ spec }) => spec);
  const isKilled = (node: string) => activeChanges.includes(`kill:${node}`);
  const latestTables = new Map(tables.filter((table) => table.timeMs <= timeMs).map((table) => [table.node, table]));
  return {
    nodes: boxes.map(({ name, kind }) => ({ name, kind, state: isKilled(name) ? 'killed' : 'running' })),
    masters: groupActiveNodes(timeline, 'master', timeMs).map(([instance, nodes]) => ({ instance, nodes })),
    tables: [...latestTables.values()]
      .map(({ node, serviceIndexes }) => ({ node, services: serviceIndexes.flatMap((i) => serviceViews[i] ?? []) }))
      .filter(({ node, services }) => !isKilled(node) && services.length > 0)
      .sort((a, b) => a.node.localeCompare(b.node)),
    activeChanges,
  };
}

/** Returns the faults, masters and next hops at a time, such as `lb1 loses power · master of VI_1: lb2`. */
export function describeMoment(timeline: Timeline, timeMs: number): string {
  const describe = (kind: LaneData['kind'], label: string) =>
    groupActiveNodes(timeline, kind, timeMs).map(
      ([subject, nodes]) => `${label} ${subject}: ${nodes.join(', ') || 'none'}`,
    );
  const faults = listActiveFaults(timeline, timeMs).map(({ text }) => text);
  return [faults.join(', '), ...describe('master', 'master of'), ...describe('nexthop', 'next hops to')]
    .filter(Boolean)
    .join(' · ');
}
