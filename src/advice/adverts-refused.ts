import { addressesOf, nodeOf } from '../model/lookup.ts';
import { type Candidate, electionsOf } from './elections.ts';
import type { Finding, Rule, Subject } from './rule.ts';

export const advertsRefused: Rule = {
  id: 'adverts-rejected',
  title: 'directors that do not take each other’s adverts',
  why: 'keepalived takes an advert only from a director with the same virtual_router_id, version and auth_pass (in version 2), and all of them send by unicast or all to one group (vrrp_check_packet in keepalived’s vrrp.c). Otherwise each director believes that it is alone: several are master, and all have the addresses.',
  instead: 'Write the same on every director of an instance, and the addresses of the others as unicast_peer.',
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
function differing(name: string, best: Candidate, other: Candidate): Finding | undefined {
  for (const [i, { what, value, secret, at }] of other.claims.entries()) {
    const right = best.claims[i]?.value;
    if (value === right) continue;
    const values = secret ? '' : ` (${value}, not ${right})`;
    return {
      at,
      message: `${other.node} has another ${what} in ${name} than ${best.node}${values}: neither takes the other’s adverts, and both become master`,
    };
  }
  return undefined;
}

/** Finds a director whose unicast peers do not include the other director. */
function unheard({ lab }: Subject, name: string, one: Candidate, two: Candidate): Finding | undefined {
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
      message: `${from.node} sends its adverts of ${name} to ${from.peers.join(' and ')}, which ${to.node} does not have: ${to.node} hears none, and becomes master, too`,
    };
  }
  return undefined;
}
