import type { Counts } from '../../src/core/events.ts';

/** Returns the sum of the counts of several labs. */
export function sumCounts(labs: readonly { readonly counts: Counts }[]): Counts {
  const sum = (verdict: keyof Counts) => labs.reduce((total, lab) => total + lab.counts[verdict], 0);
  return { passed: sum('passed'), failed: sum('failed'), inconclusive: sum('inconclusive'), skipped: sum('skipped') };
}
