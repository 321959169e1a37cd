import { distance } from 'fastest-levenshtein';

const MIN_PREFIX_LENGTH = 3;

/**
 * Returns the closest candidate that differs in at most a third of its letters or, failing that, the only candidate
 * that starts with `word`.
 */
export function findClosestMatch(word: string, candidates: Iterable<string>): string | undefined {
  let best: string | undefined;
  let minDistance = Number.POSITIVE_INFINITY;
  const prefixMatches: string[] = [];
  for (const candidate of candidates) {
    const editDistance = distance(word.toLowerCase(), candidate.toLowerCase());
    if (
      editDistance < minDistance &&
      editDistance <= Math.max(1, Math.floor(Math.max(word.length, candidate.length) / 3))
    ) {
      minDistance = editDistance;
      best = candidate;
    }
    if (word.length >= MIN_PREFIX_LENGTH && candidate.startsWith(word)) prefixMatches.push(candidate);
  }
  return best ?? (prefixMatches.length === 1 ? prefixMatches[0] : undefined);
}

/** Returns `; did you mean "x"?` if the nearest candidate is similar but not identical, else an empty string. */
export function didYouMean(word: string, candidates: Iterable<string>): string {
  const suggestion = findClosestMatch(word, candidates);
  return suggestion === undefined || suggestion === word ? '' : `; did you mean "${suggestion}"?`;
}
