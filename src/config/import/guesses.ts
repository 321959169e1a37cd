// An import marks its guesses with comments in the lab file. Every run recognizes some of them by their words.

export const FIXED_GATEWAY_GUESS = "gateway is a director's fixed address, which does not fail over";
