import { distance } from 'fastest-levenshtein';

const MIN_PREFIX_LENGTH = 3;

/**
 * Returns the closest candidate that differs in at most a third of its letters or, failing that, the only candidate
 * that starts with `word`.
 */
export function findClosestMatch(word: string, candidates: Iterable<string>): string | undefined {
  const all = [...candidates];
  const [closest] = all
    .map((candidate) => ({ candidate, edits: distance(word.toLowerCase(), candidate.toLowerCase()) }))
    .filter(({ candidate, edits }) => edits <= Math.max(1, word.length / 3, candidate.length / 3))
    .sort((a, b) => a.edits - b.edits);
  const completions = all.filter((candidate) => word.length >= MIN_PREFIX_LENGTH && candidate.startsWith(word));
  return closest?.candidate ?? (completions.length === 1 ? completions[0] : undefined);
}

/** Returns `; did you mean "x"?` if the nearest candidate is similar but not identical, else an empty string. */
export function didYouMean(word: string, candidates: Iterable<string>): string {
  const suggestion = findClosestMatch(word, candidates);
  return suggestion === undefined || suggestion === word ? '' : `; did you mean "${suggestion}"?`;
}
