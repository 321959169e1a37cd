/**
 * Accepts only string literal types, and is `never` for interpolated strings. This works because only a literal key is
 * required in a Record.
 */
type StringLiteral<S extends string> = Record<never, never> extends Record<S, 1> ? never : S;

/**
 * Builds the argv for a shell snippet that exits on the first error. Data must be passed as arguments ($1, $2, ...).
 * The type rejects interpolation to prevent shell injection.
 */
export function shellCommand<const S extends string>(
  program: S & StringLiteral<S>,
  ...args: readonly string[]
): readonly string[] {
  return ['sh', '-ec', program, 'sh', ...args];
}

/** Parses the script whose path follows. /bin/sh is bash on many distributions, and a script may turn extglob on. */
export const SHELL_SYNTAX_COMMAND = ['bash', '-O', 'extglob', '-n'] as const;

/**
 * Builds the argv that runs a command line from the lab file unchanged. Stdin is /dev/null so that it cannot block on
 * input.
 */
export function userShellCommand(command: string): readonly string[] {
  return ['sh', '-c', 'exec sh -c "$1" < /dev/null', 'sh', command];
}

/**
 * Builds the argv for a script in images/node/lib. Anything longer than a line or two belongs there, where shellcheck
 * covers it.
 */
export function scriptCommand(name: string, ...args: readonly string[]): readonly [string, ...string[]] {
  return [`${NODE_SCRIPTS_FOLDER}/${name}.sh`, ...args];
}

/** Removes the comments from shell code. `#` starts one only outside quotes and at the start of a word (POSIX sh, 2.3). */
export function stripShellComments(code: string): string {
  return code.replaceAll(/('[^']*'|"(?:\\.|[^"\\])*"|\\.)|(?<=^|[\s;&|])#[^\n]*/gs, '$1');
}

export const NODE_SCRIPTS_FOLDER = '/usr/local/lib/lab';

/**
 * Quotes a word for any POSIX shell, if it needs that (POSIX sh, 2.2.2). A line break stays in the result, because dash
 * has no `$'...'`.
 */
export function quoteArgument(text: string): string {
  return /^[\w./:@%=+-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`;
}

/** Returns the command with which a script's interpreter checks its syntax, without the path. Undefined if the lab lacks that interpreter. */
export function getSyntaxCommand(path: string, script: string): readonly string[] | undefined {
  const [, name = path.endsWith('.sh') ? 'sh' : ''] = /^#! ?\S*\/(?:env +)?([\w.]+)/.exec(script) ?? [];
  if (/^(ba|da)?sh$/.test(name)) return SHELL_SYNTAX_COMMAND;
  return name === 'python3'
    ? [name, '-c', 'import ast, sys; ast.parse(open(sys.argv[1], "rb").read(), sys.argv[1])']
    : undefined;
}

/** Words that a shell takes literally, separated by spaces. */
export const PLAIN_ARGUMENTS = /^[\w./:@%=,+ -]+$/;

export function splitArguments(text = ''): readonly string[] {
  return text.match(/\S+/g) ?? [];
}
