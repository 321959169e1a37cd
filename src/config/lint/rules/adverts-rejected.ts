import { getNode, getNodeAddresses } from '../../../core/model/lookup.ts';
import { type ElectionCandidate, getVrrpElections } from '../elections.ts';
import type { LintFinding, LintRule, LintSubject } from '../rule.ts';

export const advertsRejectedRule: LintRule = {
  id: 'adverts-rejected',
  title: "directors that reject each other's adverts",
  reason:
    "keepalived accepts adverts only from a director with the same virtual_router_id, version and (in version 2) auth_pass, and only if all directors use unicast or all use the same multicast group (vrrp_check_packet in keepalived's vrrp.c). Otherwise each director assumes it is alone, becomes master and claims the addresses.",
  fix: "Use the same settings on every director of an instance, and list the other directors' addresses in unicast_peer.",
  find: (subject) =>
    getVrrpElections(subject).flatMap(({ name, candidates: [best, ...others] }) =>
      !best
        ? []
        : others.flatMap((other) => {
            const finding =
              findAuthenticationMismatch(name, best, other) ??
              findSettingMismatch(name, best, other) ??
              findMissingUnicastPeer(subject, name, best, other);
            return finding ? [finding] : [];
          }),
    ),
};

/** Finds the first setting that must match between two directors but does not. */
function findSettingMismatch(name: string, best: ElectionCandidate, other: ElectionCandidate): LintFinding | undefined {
  for (const [i, { label, value, secret, location }] of other.advertSettings.entries()) {
    const expected = best.advertSettings[i]?.value;
    if (value === expected) continue;
    const values = secret ? '' : ` (${value}, not ${expected})`;
    return {
      location,
      message: `${other.node} has a different ${label} in ${name} than ${best.node}${values}: they reject each other's adverts, and both become master`,
    };
  }
  return undefined;
}

/** Finds auth_hmac or auth_type AH on only one of two directors. A password is among the advert settings. */
function findAuthenticationMismatch(name: string, a: ElectionCandidate, b: ElectionCandidate): LintFinding | undefined {
  const signer = [a, b].find(({ authentication }) => authentication === 'auth_hmac' || authentication === 'AH');
  if (!signer || a.authentication === b.authentication) return undefined;
  return {
    location: signer.locations.instance,
    message: `${signer.node} uses ${signer.authentication} in ${name}, but ${(signer === a ? b : a).node} does not: they reject each other's adverts, and both become master`,
  };
}

/** Finds a director whose unicast peers do not include the other director. */
function findMissingUnicastPeer(
  { lab }: LintSubject,
  name: string,
  first: ElectionCandidate,
  second: ElectionCandidate,
): LintFinding | undefined {
  for (const [from, to] of [
    [first, second],
    [second, first],
  ] as const) {
    const receiver = getNode(lab, to.node);
    // A setup script may add more addresses.
    const addressesAreKnown = receiver.setup === undefined && !receiver.manual;
    if (from.peers.length === 0 || !addressesAreKnown || from.peers.some((p) => getNodeAddresses(receiver).includes(p)))
      continue;
    return {
      location: from.locations.peers,
      message: `${from.node} sends ${name} adverts to ${from.peers.join(' and ')}, not to an address of ${to.node}: ${to.node} receives none and also becomes master`,
    };
  }
  return undefined;
}
