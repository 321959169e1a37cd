/** Counts distinct values: `rs1 ×10, rs2 ×10`. */
export function formatTally(values: readonly string[], ifEmpty = 'none'): string {
  const counts = new Map<string, number>();
  for (const v of values) counts.set(v, (counts.get(v) ?? 0) + 1);
  return [...counts].map(([v, n]) => `${v} ×${n}`).join(', ') || ifEmpty;
}

/** Lists the first `max` items and counts the rest: `a, b and 3 more`. */
export function formatFirstItems(items: readonly string[], max: number): string {
  return `${items.slice(0, max).join(', ')}${items.length > max ? ` and ${items.length - max} more` : ''}`;
}
