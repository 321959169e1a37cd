/** Returns the first item with each key, in their order. Keys are compared as in a `Set`. */
export function uniqueBy<T>(items: readonly T[], getKey: (item: T) => unknown): T[] {
  const seen = new Set<unknown>();
  return items.filter((item) => !seen.has(getKey(item)) && seen.add(getKey(item)));
}
