import { diffArrays } from 'diff';

/** A statement or a line, with the text by which it is compared. */
export interface Comparable<T> {
  readonly text: string;
  readonly block?: readonly T[] | undefined;
}

/** Adjacent statements of one tree, and those that the other tree has in their place. One of the lists may be empty. */
export interface TreeDifference<T> {
  readonly removed: readonly T[];
  readonly added: readonly T[];
  /** Whether each list has one statement, and these have the same keyword. Their blocks are compared separately. */
  readonly isReplacement: boolean;
  /** The statement of the first tree whose block has the difference. */
  readonly parent: T | undefined;
  /** The statement of that block that precedes the difference. */
  readonly previous: T | undefined;
}

type Matcher<T> = (ours: T, theirs: T) => boolean;

/** Bounds the work on unrelated files, which grows with the square of this number. They then differ as a whole. */
const MAX_EDITS = 1000;

/** Returns the first word of a statement. That of an entry in a list of addresses is empty. */
export function getKeyword({ text }: { readonly text: string }): string {
  const [word = ''] = text.trimStart().split(/[\s=]/, 1);
  return /^[\d[]/.test(word) ? '' : word;
}

/**
 * Lists the differences between two trees, in the order of their statements. A list of lines is a tree without blocks.
 * @param isSame Compares two statements without their blocks. By default, their texts must be equal.
 */
export function compareTrees<T extends Comparable<T>>(
  ourTree: readonly T[],
  theirTree: readonly T[],
  isSame: Matcher<T> = (ours, theirs) => ours.text === theirs.text,
): readonly TreeDifference<T>[] {
  const isSameTree: Matcher<T> = (ours, theirs) => {
    if (!isSame(ours, theirs)) return false;
    const [ourBlock = [], theirBlock = []] = [ours.block, theirs.block];
    return ourBlock.length === theirBlock.length && countMatches(ourBlock, theirBlock, isSameTree) === ourBlock.length;
  };
  const hasSameKeyword: Matcher<T> = (ours, theirs) => getKeyword(ours) === getKeyword(theirs);

  function* compareBlocks(ours: readonly T[], theirs: readonly T[], parent?: T): Iterable<TreeDifference<T>> {
    let previous: T | undefined;
    for (const { removed, added, pair } of align(ours, theirs, [isSameTree, isSame, hasSameKeyword])) {
      if (!pair || !isSame(...pair)) yield { removed, added, isReplacement: pair !== undefined, parent, previous };
      if (pair) yield* compareBlocks(pair[0].block ?? [], pair[1].block ?? [], pair[0]);
      previous = removed.at(-1) ?? previous;
    }
  }
  return [...compareBlocks(ourTree, theirTree)];
}

/** A part of two aligned lists: a pair of items that match, or else the items between two pairs. */
interface Segment<T> {
  readonly removed: readonly T[];
  readonly added: readonly T[];
  readonly pair?: readonly [ours: T, theirs: T];
}

/** Aligns two lists. Each matcher gets the items that the previous one has left between two of its pairs. */
function* align<T>(ours: readonly T[], theirs: readonly T[], matchers: readonly Matcher<T>[]): Iterable<Segment<T>> {
  const [matches, ...weakerMatchers] = matchers;
  if (!matches || ours.length === 0 || theirs.length === 0) {
    if (ours.length + theirs.length > 0) yield { removed: ours, added: theirs };
    return;
  }
  let [ourStart, theirStart] = [0, 0];
  for (const [ourIndex, theirIndex] of findMatchingIndexes(ours, theirs, matches)) {
    yield* align(ours.slice(ourStart, ourIndex), theirs.slice(theirStart, theirIndex), weakerMatchers);
    const pair = [ours[ourIndex], theirs[theirIndex]] as [T, T];
    yield { removed: [pair[0]], added: [pair[1]], pair };
    [ourStart, theirStart] = [ourIndex + 1, theirIndex + 1];
  }
  yield* align(ours.slice(ourStart), theirs.slice(theirStart), weakerMatchers);
}

/** Finds a longest common subsequence. The common end is matched first, so that an added block keeps its closing brace. */
function* findMatchingIndexes<T>(ours: readonly T[], theirs: readonly T[], matches: Matcher<T>) {
  const startLength = countMatches(ours, theirs, matches);
  const endLength = countMatches(ours.slice(startLength).reverse(), theirs.slice(startLength).reverse(), matches);
  const getMiddle = (items: readonly T[]) => items.slice(startLength, items.length - endLength);
  const [ourMiddle, theirMiddle] = [getMiddle(ours), getMiddle(theirs)];
  const changes = diffArrays(ourMiddle, theirMiddle, { comparator: matches, maxEditLength: MAX_EDITS }) ?? [
    { count: ourMiddle.length, removed: true },
    { count: theirMiddle.length, added: true },
  ];
  const runs: readonly { count: number; removed?: boolean; added?: boolean }[] = [
    { count: startLength },
    ...changes,
    { count: endLength },
  ];
  let [ourIndex, theirIndex] = [0, 0];
  for (const { count, removed, added } of runs) {
    if (removed) ourIndex += count;
    else if (added) theirIndex += count;
    else for (let i = 0; i < count; i++) yield [ourIndex++, theirIndex++] as const;
  }
}

/** Counts the items at the start of two lists that match. */
function countMatches<T>(ours: readonly T[], theirs: readonly T[], matches: Matcher<T>): number {
  const index = ours.findIndex((item, i) => i >= theirs.length || !matches(item, theirs[i] as T));
  return index < 0 ? ours.length : index;
}
