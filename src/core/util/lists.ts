/** Returns the first item with each key, in their order. Keys are compared as in a `Set`. */
export function uniqueBy<T>(items: readonly T[], getKey: (item: T) => unknown): T[] {
  const seen = new Set<unknown>();
  return items.filter((item) => !seen.has(getKey(item)) && seen.add(getKey(item)));
}

/** Groups items by key, in the order in which the keys first appear. Like `Map.groupBy`, which Node 20 lacks. */
export function groupBy<T, K>(items: Iterable<T>, getKey: (item: T) => K): Map<K, [T, ...T[]]> {
  const groups = new Map<K, [T, ...T[]]>();
  for (const item of items) {
    const key = getKey(item);
    const group = groups.get(key);
    if (group) group.push(item);
    else groups.set(key, [item]);
  }
  return groups;
}

/** Like `groupBy`, but returns only the groups. */
export function listGroups<T>(items: Iterable<T>, getKey: (item: T) => unknown): [T, ...T[]][] {
  return [...groupBy(items, getKey).values()];
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

/** Orders strings by code unit, so that the result does not depend on the locale. */
export function compareStrings(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
