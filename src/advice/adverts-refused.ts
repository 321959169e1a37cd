import { addressesOf, nodeOf } from '../model/lookup.ts';
import { type ElectionCandidate, electionsOf } from './elections.ts';
import type { LintFinding, LintRule, LintSubject } from './rule.ts';

export const advertsRefused: LintRule = {
  id: 'adverts-rejected',
  title: "directors that reject each other's adverts",
  why: "keepalived accepts adverts only from a director with the same virtual_router_id, version and (in version 2) auth_pass, and only if all directors use unicast or all use the same multicast group (vrrp_check_packet in keepalived's vrrp.c). Otherwise each director assumes it is alone, becomes master and claims the addresses.",
  instead:
    "Use the same settings on every director of an instance, and list the other directors' addresses in unicast_peer.",
  find: (subject) =>
    electionsOf(subject).flatMap(({ name, candidates: [best, ...others] }) =>
      !best
        ? []
        : others.flatMap((other) => {
            const found = differing(name, best, other) ?? unheard(subject, name, best, other);
            return found ? [found] : [];
          }),
    ),
};

/** Finds the first setting that must match between two directors but does not. */
function differing(name: string, best: ElectionCandidate, other: ElectionCandidate): LintFinding | undefined {
  for (const [i, { what, value, secret, at }] of other.claims.entries()) {
    const right = best.claims[i]?.value;
    if (value === right) continue;
    const values = secret ? '' : ` (${value}, not ${right})`;
    return {
      at,
      message: `${other.node} has a different ${what} in ${name} than ${best.node}${values}: they reject each other's adverts, and both become master`,
    };
  }
  return undefined;
}

/** Finds a director whose unicast peers do not include the other director. */
function unheard(
  { lab }: LintSubject,
  name: string,
  one: ElectionCandidate,
  two: ElectionCandidate,
): LintFinding | undefined {
  for (const [from, to] of [
    [one, two],
    [two, one],
  ] as const) {
    const receiver = nodeOf(lab, to.node);
    // A setup script may add more addresses.
    const known = receiver.setup === undefined && !receiver.manual;
    if (from.peers.length === 0 || !known || from.peers.some((p) => addressesOf(receiver).includes(p))) continue;
    return {
      at: from.at.peers,
      message: `${from.node} sends ${name} adverts to ${from.peers.join(' and ')}, not to an address of ${to.node}: ${to.node} receives none and also becomes master`,
    };
  }
  return undefined;
}
