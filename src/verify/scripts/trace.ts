// Runs a script under strace(1), and reads from its system calls what it looks for.

import { posix } from 'node:path';
import { getNode } from '../../core/model/lookup.ts';
import type { UserScript } from '../../core/model/user-files.ts';
import { shellCommand } from '../../core/util/shell.ts';
import type { LabExecutor } from '../../deploy/executor.ts';
import { withEnvironment } from '../../nodes/base/node-config.ts';

/** One run of a script. */
export interface ScriptRun {
  /** Whether it exited with 0 and left keepalived running. Many scripts report a failure by stopping keepalived. */
  readonly succeeded: boolean;
  readonly exitCode: number;
  readonly stderr: string;
  /** The programs that it started, in order. */
  readonly commands: readonly TracedCommand[];
  /** The paths that it used, and those that did not exist. */
  readonly foundPaths: readonly string[];
  readonly missingPaths: readonly string[];
  /** The missing folders in which it tried to create a file. */
  readonly missingFolders: readonly string[];
  /** The addresses that it contacted, with the port for TCP. */
  readonly contacts: readonly { readonly address: string; readonly port: number | undefined }[];
  /** Whether it read the table of sockets. */
  readonly listsSockets: boolean;
}

export interface TracedCommand {
  readonly argv: readonly string[];
  readonly exitCode: number | undefined;
  /** Whether it read the table of processes. */
  readonly listsProcesses: boolean;
}

/** Long enough for a script that sleeps between attempts. */
const TIMEOUT_SECONDS = 20;

/** Runs a script in its director. */
export async function traceScript(executor: LabExecutor, { node, argv }: UserScript): Promise<ScriptRun> {
  // The inner shell ends strace, which would otherwise wait for any daemon that the script starts.
  const command = shellCommand(
    `set +e; cd /; export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin; out=/run/script-trace; seconds=$1; shift; echo 124 > $out.code
timeout -s KILL "$seconds" strace -f -q -s 512 -o $out -e status=successful,failed -e trace=%file,socket,connect,sendto \\
  sh -c '"$@" 2> /run/script-trace.err; echo $? > /run/script-trace.code; kill -s KILL $PPID' sh "$@" > $out.log 2>&1 < /dev/null
[ -s $out ] || { cat $out.log >&2; exit 1; }
sleep 0.05; cat $out.code; pidof -q keepalived; echo $?; tail -n 1 $out.err | head -c 200 | tr -d '\\n'; echo; grep -Ev '"/proc/[0-9]+/(exe|root|status|environ)"' $out | head -c 4000000; pidof -q keepalived || svc start keepalived`,
    String(TIMEOUT_SECONDS),
    ...withEnvironment(getNode(executor.lab, node), argv),
  );
  const [code, keepalivedCode, stderr = '', ...lines] = (await executor.run(node, command)).split('\n');
  return { ...parseTrace(lines), succeeded: code === '0' && keepalivedCode === '0', exitCode: Number(code), stderr };
}

function parseStrings(text: string): readonly string[] {
  return [...text.matchAll(/"((?:\\.|[^"\\])*)"/g)].map(([, value = '']) => value.replaceAll(/\\(["\\])/g, '$1'));
}

/** Parses the lines of `strace -f`, each of which starts with a process ID. */
export function parseTrace(lines: readonly string[]): Omit<ScriptRun, 'succeeded' | 'exitCode' | 'stderr'> {
  const commands: { argv: readonly string[]; exitCode: number | undefined; listsProcesses: boolean }[] = [];
  const commandsByPid = new Map<string, (typeof commands)[number]>();
  const isTcpByDescriptor = new Map<string, boolean>();
  const [found, missing, missingFolders] = [new Set<string>(), new Set<string>(), new Set<string>()];
  const contacts: ScriptRun['contacts'][number][] = [];
  for (const line of lines) {
    const [, pid = '', call = '', args = '', result = ''] = /^(\d+) +(\w+)\((.*)\) += (.*)$/.exec(line) ?? [];
    const [, exitedPid = '', exitCode] = /^(\d+) +\+\+\+ exited with (\d+)/.exec(line) ?? [];
    const command = commandsByPid.get(pid || exitedPid);
    const [path = '', ...argv] = parseStrings(args);
    const [, port, address] = /_port=htons\((\d+)\).*?"([\d.:a-f]+)"/.exec(args) ?? [];
    if (command && exitCode) command.exitCode = Number(exitCode);
    if (command && /^\/proc(\/?|\/\d+\/(stat|cmdline))$/.test(path) && !path.includes(`/${pid}/`))
      command.listsProcesses = true;
    if (call === 'execve' && result === '0')
      commandsByPid.set(
        pid,
        commands[commands.push({ argv, exitCode: undefined, listsProcesses: false }) - 1] as (typeof commands)[number],
      );
    if (call === 'socket') isTcpByDescriptor.set(`${pid} ${result}`, args.includes('SOCK_STREAM'));
    else if (address)
      contacts.push({
        address: address.replace(/^::ffff:/, ''),
        port: isTcpByDescriptor.get(`${pid} ${Number.parseInt(args, 10)}`) ? Number(port) : undefined,
      });
    else if (!path.startsWith('/') || call === 'sendto') continue;
    else if (!result.includes('ENOENT')) found.add(path);
    else if (args.includes('O_CREAT')) missingFolders.add(posix.dirname(path));
    else if (call !== 'connect') missing.add(path);
  }
  return {
    // The first is the shell that runs the script.
    commands: commands.slice(1),
    foundPaths: [...found],
    missingPaths: [...missing].filter((path) => !found.has(path)),
    missingFolders: [...missingFolders],
    contacts,
    listsSockets: lines.some((line) => /NETLINK_SOCK_DIAG|\/net\/tcp6?"/.test(line)),
  };
}
