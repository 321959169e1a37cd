// Arrays, functions and computed values hide the rules of a script. bash shows them when it runs the script with `-x`.

import { DiskCache } from '../../core/util/disk-cache.ts';
import { shellCommand } from '../../core/util/shell.ts';

/** One command of a script or transcript. */
export interface ScriptLine {
  /** The line number, starting at 1. */
  readonly line: number;
  readonly text: string;
  /** Set if `text` is no command, but the reason why bash could not parse the script. */
  readonly isSyntaxError?: true;
}

/** The commands that each script has run, by its text and its arguments. The first format had no syntax errors. */
export const TRACES = new DiskCache<readonly ScriptLine[]>('rules-2');

/** Returns whether a script takes the arguments `start` and `stop`. */
export function hasStopBranch(script: string): boolean {
  return /^\s*(function\s+)?["']?\w*stop\w*["']?\s*[(){|]/m.test(script);
}

/** Returns the arguments with which a script runs. */
export function resolveArguments(script: string, given: readonly string[]): readonly string[] {
  return given.length === 0 && hasStopBranch(script) ? ['start'] : given;
}

/** These would fail in a container without privileges and interfaces, or only take time. */
const SKIPPED_PROGRAMS = 'ipvsadm dpip ip ifconfig route iptables modprobe sysctl arping service systemctl sudo sleep';

const TIMEOUT_SECONDS = 10;

/** The message with which bash ends a script that it cannot parse. An error in an arithmetic expression has another form. */
const SYNTAX_ERROR = '^./rules: line ([0-9]+): (syntax error( near|: unexpected end).*|unexpected EOF.*)';

/** /proc/sys is read-only in that container, so a write to it would end a script with `set -e`. */
function discardSysctlWrites(script: string): string {
  const exitsOnError = /^\s*set +(-\w*e|-o errexit)/m.test(script);
  return exitsOnError ? script.replaceAll(/> *\/proc\/sys\/[\w/.${}-]+/g, '> /dev/null') : script;
}

/** Returns a command for a disposable container. It prints the trace of a script, and fails if that hangs or gives up. */
export function buildTraceCommand(script: string, args: readonly string[]): readonly string[] {
  return shellCommand(
    `cd /usr/sbin; for name in ${SKIPPED_PROGRAMS}; do ln -sf /usr/bin/true $name; done
printf %s "$1" > rules; shift; echo 'PS4="+\\$LINENO "; BASH_XTRACEFD=9; unset BASH_ENV; set -x' > /tmp/options; ulimit -f 4000
BASH_ENV=/tmp/options timeout -s KILL ${TIMEOUT_SECONDS} bash ./rules "$@" 9> /tmp/trace > /dev/null 2> /tmp/errors ||
  { [ $? -lt 128 ] && ! grep -Eq '^[+]+[0-9]+ (exit|set -)' /tmp/trace; } || grep -Eq '${SYNTAX_ERROR}' /tmp/errors || exit
grep -E '${SYNTAX_ERROR}' /tmp/errors || true
cat /tmp/trace`,
    discardSysctlWrites(script),
    ...resolveArguments(script, args),
  );
}

/** Parses the output of that command. Leaves out assignments and the heads of compound commands. A syntax error is last. */
export function parseTrace(output: string): readonly ScriptLine[] {
  const [, errorLine, message] = new RegExp(SYNTAX_ERROR, 'm').exec(output) ?? [];
  const matches = [...output.matchAll(/^\++(\d+) (?!\w+=|for |case |\(\( )(?:sudo )?(.*)/gm)];
  const commands = matches.map(([, line, text = '']) => ({ line: Number(line), text: text.replaceAll("'", '') }));
  return message ? [...commands, { line: Number(errorLine), text: message, isSyntaxError: true }] : commands;
}
