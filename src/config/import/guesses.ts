// An import marks its guesses with comments in the lab file. Every run recognizes some of them by their words.

export const FIXED_GATEWAY_GUESS = "gateway is a director's fixed address, which does not fail over";

export const MARK_GUESS = 'a firewall rule marks the packets of';

const ADDRESS_GUESSES = [
  /is unknown; using the free address /,
  /: inferred from .* alone$/,
  /addresses on this segment are known$/,
  /is a link between directors and a router$/,
  /the client network is unknown/,
];

/** Returns whether a guess only chooses an address or a subnet, where another would do as well. */
export function isAddressGuess(text: string): boolean {
  return ADDRESS_GUESSES.some((pattern) => pattern.test(text));
}
