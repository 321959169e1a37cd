/** Formats a count with its noun: `1 node`, `5 nodes`, `1,200 nodes`. */
export function counted(n: number, noun: string): string {
  // Skip toLocaleString for small numbers, because locale data is slow to load.
  return `${n < 1000 ? n : n.toLocaleString('en')} ${noun}${n === 1 ? '' : 's'}`.replace(/([^aeiou])ys$/, '$1ies');
}
