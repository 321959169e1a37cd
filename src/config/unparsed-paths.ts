import { isMap, isNode, isPair, isScalar, isSeq } from 'yaml';

/** Returns the offset at which an item of a mapping or list begins: at its key, or at itself. */
export function getItemStart(item: unknown): number {
  const node = isPair(item) ? item.key : item;
  return (isNode(node) && node.range?.[0]) || 0;
}

/**
 * Returns a collection's items with their keys or indexes, starting at the last item that begins before `offset`. The
 * parser reports an unterminated item at the start of the next one.
 */
function getItemsFrom(node: unknown, offset: number): readonly (readonly [string, unknown])[] {
  if (!isMap(node) && !isSeq(node)) return [];
  const items: readonly unknown[] = node.items;
  const first = Math.max(
    0,
    items.findLastIndex((item) => getItemStart(item) < offset),
  );
  return items
    .slice(first)
    .map((item, i) =>
      isPair(item)
        ? [isScalar(item.key) ? String(item.key.value) : '', item.value]
        : ([String(first + i), item] as const),
    );
}

/** Returns the paths affected by a syntax error: from the entry that contains it to the end of its section. */
export function findUnparsedPaths(contents: unknown, offset: number): readonly string[] {
  const [[section, entries] = ['', undefined]] = getItemsFrom(contents, offset);
  return [`${section}.`, ...getItemsFrom(entries, offset).map(([entry]) => `${section}.${entry}`)];
}

/** Returns the keys that precede a syntax error within the same entry. */
export function findKeysBeforeError(contents: unknown, offset: number): readonly string[] {
  const [[section, entries] = ['', undefined]] = getItemsFrom(contents, offset);
  const [[entry, parts] = ['', undefined]] = getItemsFrom(entries, offset);
  const all = getItemsFrom(parts, 0);
  return all.slice(0, all.length - getItemsFrom(parts, offset).length).map(([key]) => `${section}.${entry}.${key}`);
}
