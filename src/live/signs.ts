import type { NodeBadge } from '../page/data.ts';
import type { LiveRealServer, LiveState, LiveTable } from './data.ts';

/**
 * Returns a status badge for each node: master or backup, a real server's weights (or "out" if it is in no table), or
 * the state of a node that is not running. Includes connection statistics.
 */
export function signsOf({ nodes, masters, tables }: LiveState): Readonly<Record<string, NodeBadge>> {
  const signs = nodes.flatMap(({ name, kind, state }): readonly (readonly [string, NodeBadge])[] => {
    const own = masters.filter((m) => m.nodes.includes(name)).length;
    if (own === 0 && state !== 'running')
      return [[name, { tone: 'bad', text: state === 'not responding' ? 'silent' : state }]];
    if (kind === 'director' && masters.length > 0) {
      const given = tables.filter((t) => t.node === name).flatMap((t) => t.services.flatMap((s) => s.reals));
      const more = given.length > 0 ? { more: figuresOf(given) } : {};
      if (own === 0) return [[name, { tone: 'idle', text: 'backup', ...more }]];
      const text = own === masters.length ? 'master' : `master ${own}/${masters.length}`;
      return [[name, { tone: 'master', text, ...more }]];
    }
    if (kind !== 'realserver' || tables.length === 0) return [];
    const entries = tables.flatMap((t) => t.services.flatMap((s) => s.reals.filter((r) => r.node === name)));
    if (entries.length === 0) return [[name, { tone: 'bad', text: 'out' }]];
    const weights = [...new Set(entries.map((r) => r.weight))].sort((a, b) => a - b);
    const tone = weights.some((w) => w > 0) ? 'good' : 'idle';
    return [[name, { tone, text: `weight ${weights.join(', ')}`, more: figuresOf(entries) }]];
  });
  return Object.fromEntries(signs);
}

/** Returns, by service name, one line per director with its traffic to each real server. */
export function flowsOf(tables: readonly LiveTable[]): Readonly<Record<string, readonly string[]>> {
  const flows: Record<string, string[]> = {};
  for (const { node, services } of tables)
    for (const { name, reals } of services) {
      const given = reals.map((r) => `${r.node} (${figuresOf([r])})`);
      flows[name] = [
        ...(flows[name] ?? []),
        `→ ${node} (${figuresOf(reals)}) → ${given.join(', ') || 'no real servers'}`,
      ];
    }
  return flows;
}

function figuresOf(reals: readonly LiveRealServer[]): string {
  const sum = (of: (real: LiveRealServer) => number) => reals.reduce((total, real) => total + of(real), 0);
  return `${sum((r) => r.active)} open, ${Math.round(sum((r) => r.rate ?? 0))}/s`;
}
