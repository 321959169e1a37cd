// Only names and paths that match these patterns go into generated commands.
export const SAFE_NAME = /^\w[\w.-]*$/;
export const PLAIN_COMMAND = /^[\w ./:=,@-]+$/;
export const SAFE_PATH = /^(\/[\w.@+-]+)+$/;

/** Returns where a stand-in for a program goes, or undefined if that is no path that the lab can create. */
export function getStandInPath(program: string): string | undefined {
  if (SAFE_NAME.test(program)) return `/usr/local/bin/${program}`;
  return SAFE_PATH.test(program) && !program.includes('/../') ? program : undefined;
}
