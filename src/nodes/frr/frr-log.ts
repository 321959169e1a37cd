/**
 * Matches a lost session in bgpd (bgp log-neighbor-changes) or a lost adjacency in ospfd and ospf6d
 * (log-adjacency-changes).
 */
const NEIGHBOUR_DOWN = /%ADJCHANGE: neighbor \S+ .*\bDown\b|AdjChg: .* -> (Deleted|Down|Init)\b/;

/** Finds the last neighbour-down message in FRR log lines. */
export function findNeighbourDownMessage(lines: readonly string[]): string | undefined {
  return lines.findLast((line) => NEIGHBOUR_DOWN.test(line))?.match(NEIGHBOUR_DOWN)?.[0];
}
