/** The hidden subcommand that shells call to get completions. */
export const ASKING = '__complete';
