import { createVipLabel, listLabelVips } from '../../src/report/page/address-labels.ts';
import type { Diagram, DiagramLabel, LabMoment, RealServerView, TableView } from '../../src/report/page/data.ts';

/** A short label for a node's current state. */
export interface NodeBadge {
  readonly tone: 'master' | 'good' | 'idle' | 'bad';
  readonly text: string;
  /** Metrics to show instead of the node kind. */
  readonly detail?: string;
}

/**
 * Returns a status badge for each node: master or backup, a real server's weights (or "out" if it is in no table), or
 * the state of a node that is not running.
 * @param hasCounters Adds connection statistics. A recorded table has those of its last change, so they would mislead.
 */
export function buildNodeBadges(
  { nodes, masters, tables }: LabMoment,
  hasCounters = false,
): Readonly<Record<string, NodeBadge>> {
  const describe = (servers: readonly RealServerView[]) =>
    hasCounters && servers.length > 0 ? { detail: formatConnectionStats(servers) } : {};
  const badges = nodes.flatMap(({ name, kind, state }): readonly (readonly [string, NodeBadge])[] => {
    const masterCount = masters.filter((m) => m.nodes.includes(name)).length;
    if (masterCount === 0 && state !== 'running')
      return [[name, { tone: 'bad', text: state === 'not responding' ? 'silent' : state }]];
    if (kind === 'director' && masters.length > 0) {
      const targets = tables.filter((t) => t.node === name).flatMap((t) => t.services.flatMap((s) => s.realServers));
      const details = describe(targets);
      if (masterCount === 0) return [[name, { tone: 'idle', text: 'backup', ...details }]];
      const text = masterCount === masters.length ? 'master' : `master ${masterCount}/${masters.length}`;
      return [[name, { tone: 'master', text, ...details }]];
    }
    if (kind !== 'realserver' || tables.length === 0) return [];
    const entries = tables.flatMap((t) => t.services.flatMap((s) => s.realServers.filter((r) => r.node === name)));
    if (entries.length === 0) return [[name, { tone: 'bad', text: 'out' }]];
    const weights = [...new Set(entries.map((r) => r.weight))].sort((a, b) => a - b);
    const tone = weights.some((w) => w > 0) ? 'good' : 'idle';
    return [[name, { tone, text: `weight ${weights.join(', ')}`, ...describe(entries) }]];
  });
  return Object.fromEntries(badges);
}

/** Returns the diagram without the VIPs of nodes that are down, and of directors that are not the master for them. */
export function hideAbsentVips(
  { picture, instancesByVip }: { readonly picture: Diagram; readonly instancesByVip: Readonly<Record<string, string>> },
  { nodes, masters }: LabMoment,
): Diagram {
  const hasVip = (name: string, vip: string) => {
    const node = nodes.find((n) => n.name === name);
    const instance = node?.kind === 'director' ? instancesByVip[vip] : undefined;
    if (instance === undefined) return node?.state === 'running' && !node.absentVips?.includes(vip);
    return masters.some((m) => m.instance === instance && m.nodes.includes(name));
  };
  const selectLabels = (name: string, labels: readonly DiagramLabel[]) =>
    labels.flatMap((label) => {
      if (label.kind !== 'vip') return label;
      const present = listLabelVips(label).filter((vip) => hasVip(name, vip));
      if (present.length === 0) return [];
      return label.vips ? createVipLabel(present, label.place) : label;
    });
  return {
    ...picture,
    links: picture.links.map((link) => ({ ...link, labels: selectLabels(link.node, link.labels) })),
    boxes: picture.boxes.map((box) => ({ ...box, lines: selectLabels(box.name, box.lines) })),
  };
}

/** Returns, by service name, one line per director with its traffic to each real server. */
export function describeServiceTraffic(tables: readonly TableView[]): Readonly<Record<string, readonly string[]>> {
  const flows: Record<string, string[]> = {};
  for (const { node, services } of tables)
    for (const { name, realServers } of services) {
      const targets = realServers.map((r) => `${r.node} (${formatConnectionStats([r])})`);
      flows[name] = [
        ...(flows[name] ?? []),
        `→ ${node} (${formatConnectionStats(realServers)}) → ${targets.join(', ') || 'no real servers'}`,
      ];
    }
  return flows;
}

function formatConnectionStats(realServers: readonly RealServerView[]): string {
  const sum = (getValue: (realServer: RealServerView) => number) =>
    realServers.reduce((total, realServer) => total + getValue(realServer), 0);
  return `${sum((r) => r.active)} open, ${Math.round(sum((r) => r.rate ?? 0))}/s`;
}
