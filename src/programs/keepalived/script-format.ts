/**
 * Returns why execve(2) rejects a file, or undefined if it may run. keepalived 2.3.3 counts such a file as successful and
 * logs nothing (system_call_script in lib/notify.c).
 */
export function explainUnexecutable(script: string): string | undefined {
  if (script.startsWith('\x7fELF')) return undefined;
  if (!script.startsWith('#!')) return /^\s+#!/.test(script) ? 'it has white space before #!' : 'it has no #! line';
  return /^#![^\s]+\r/.test(script) ? 'it has Windows line endings' : undefined;
}

/** A command that keepalived passes to /bin/sh instead of executing it (check_script_secure in lib/notify.c). */
export const SOCKET_REDIRECTION = /^<\s*\/dev\/tcp\//;

const BASH_SYNTAX = /\[\[ |\[ [^\]\n]* == |^[ \t]*(?:function|source|let|declare) |\/dev\/tcp\//m;

/** Returns whether a command, or the script that it runs, works only where /bin/sh is bash. */
export function needsBashAsSh(command: string, script = ''): boolean {
  const usesSh = /^(?:\S*\/)?sh\s/.test(command) || /^#!.*[ /]sh\b/.test(script);
  return (
    SOCKET_REDIRECTION.test(command) ||
    (usesSh && BASH_SYNTAX.test(`${command}\n${script.replaceAll(/^[ \t]*#.*/gm, '')}`))
  );
}

/** Splits a command into arguments as keepalived does, without a shell. */
export function splitCommand(command: string): readonly string[] {
  if (SOCKET_REDIRECTION.test(command)) return ['sh', '-c', command];
  return (command.match(/'[^']*'|"[^"]*"|\S+/g) ?? []).map((word) => word.replace(/^(["'])(.*)\1$/, '$2'));
}
