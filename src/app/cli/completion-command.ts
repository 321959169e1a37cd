/** The hidden subcommand that shells call to get completions. */
export const COMPLETION_COMMAND = '__complete';
