/**
 * Matches a lost session in bgpd (bgp log-neighbor-changes) or a lost adjacency in ospfd and ospf6d
 * (log-adjacency-changes).
 */
const LOST = /%ADJCHANGE: neighbor \S+ .*\bDown\b|AdjChg: .* -> (Deleted|Down|Init)\b/;

/** Finds the last neighbour-down message in FRR log lines. */
export function lostWords(lines: readonly string[]): string | undefined {
  return lines.findLast((line) => LOST.test(line))?.match(LOST)?.[0];
}
