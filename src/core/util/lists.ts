/** Returns the first item with each key, in their order. Keys are compared as in a `Set`. */
export function uniqueBy<T>(items: readonly T[], getKey: (item: T) => unknown): T[] {
  const seen = new Set<unknown>();
  return items.filter((item) => !seen.has(getKey(item)) && seen.add(getKey(item)));
}

/** Groups items by key, in the order in which the keys first appear. Its type says that no group is empty. */
export function groupBy<T, K>(items: Iterable<T>, getKey: (item: T) => K): Map<K, [T, ...T[]]> {
  return Map.groupBy(items, (item) => getKey(item)) as Map<K, [T, ...T[]]>;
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

/** Returns the distinct strings in an order that does not depend on theirs. */
export function toSortedSet(texts: readonly string[]): string[] {
  return [...new Set(texts)].sort(compareStrings);
}

/** Maps each key to the first item that has it, as `find` would return. An item may have any number of keys. */
export function indexBy<T, K>(items: Iterable<T>, listKeys: (item: T) => readonly K[]): ReadonlyMap<K, T> {
  const index = new Map<K, T>();
  for (const item of items) for (const key of listKeys(item)) index.getOrInsert(key, item);
  return index;
}

/** Maps each key to the items that have it, in their order. An item may have any number of keys. */
export function groupByEach<T, K>(
  items: Iterable<T>,
  listKeys: (item: T) => readonly K[],
): ReadonlyMap<K, readonly T[]> {
  const groups = new Map<K, T[]>();
  for (const item of items) for (const key of new Set(listKeys(item))) groups.getOrInsert(key, []).push(item);
  return groups;
}
