import { distance } from 'fastest-levenshtein';

const BEGINNING = 3;

/**
 * Returns the closest candidate that differs in at most a third of its letters or, failing that, the only candidate
 * that starts with `word`.
 */
export function nearest(word: string, candidates: Iterable<string>): string | undefined {
  let best: string | undefined;
  let least = Number.POSITIVE_INFINITY;
  const begun: string[] = [];
  for (const candidate of candidates) {
    const d = distance(word.toLowerCase(), candidate.toLowerCase());
    if (d < least && d <= Math.max(1, Math.floor(Math.max(word.length, candidate.length) / 3))) {
      least = d;
      best = candidate;
    }
    if (word.length >= BEGINNING && candidate.startsWith(word)) begun.push(candidate);
  }
  return best ?? (begun.length === 1 ? begun[0] : undefined);
}

/** Returns `; did you mean "x"?` if a candidate is near, else an empty string. */
export function didYouMean(word: string, candidates: Iterable<string>): string {
  const near = nearest(word, candidates);
  return near === undefined ? '' : `; did you mean "${near}"?`;
}
