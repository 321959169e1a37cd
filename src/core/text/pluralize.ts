/** Formats a count with its noun: `1 node`, `5 nodes`, `1,200 nodes`. */
export function pluralize(count: number, noun: string): string {
  // Skip toLocaleString for small numbers, because locale data is slow to load.
  return `${count < 1000 ? count : count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`.replace(
    /([^aeiou])ys$/,
    '$1ies',
  );
}
