// Starts a daemon under strace(1), and supplies or changes what keeps it from starting.

import { posix } from 'node:path';
import { listRepairCommands } from '../../cluster/daemon-repairs.ts';
import { SAFE_PATH } from '../../cluster/stand-ins.ts';
import type { DaemonRepairs } from '../../core/model/daemons.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { MissingFileKind } from '../../core/model/proxy.ts';
import { shellCommand, userShellCommand } from '../../core/util/shell.ts';
import type { LabExecutor } from '../../deploy/lab-executor.ts';
import { readFileText, renderLines } from '../../nodes/base/node-config.ts';
import { chooseFiles, type Lookups, parseLookups } from '../proxies/start.ts';
import { findFileKind } from './file-kinds.ts';

/** A daemon in the copy of a lab in which it is observed. */
export interface DaemonRehearsal {
  readonly executor: LabExecutor;
  readonly node: LabNode;
  readonly name: string;
}

function getOutputPath(name: string): string {
  return `/run/daemon-${name}`;
}

/** Returns a command that stays idle when the node boots, and runs the daemon when it is started again. */
export function traceDaemonCommand(name: string, command: string): string {
  const output = getOutputPath(name);
  const options = `-D -f --seccomp-bpf -qq -s 300 -o ${output}.trace -e status=failed -e trace=%file,bind`;
  return `[ -e ${output} ] || exec sleep infinity\nexec strace ${options} ${command} > ${output} 2>&1`;
}

/** In tenths of a second: how long a daemon may take to open a socket, and how long it must then keep running. */
const START_TICKS = { withoutSocket: 50, withSocket: 10 };

/** Starts the daemon afresh. Returns undefined if it keeps running, or else its output. */
export async function restartDaemon({ executor, node, name }: DaemonRehearsal): Promise<string | undefined> {
  const command = shellCommand(
    `svc stop "$1" || true; before=$(ss -Hlntu | wc -l); : > "$2"; svc start "$1" || true; ticks=0 listening=0
while [ $((ticks += 1)) -le $3 ] && [ $listening -lt $4 ]; do
  sleep 0.1
  svc status "$1" | grep -q " running" || { tail -c 200000 "$2" >&2; exit 1; }
  [ "$(ss -Hlntu | wc -l)" -le "$before" ] || listening=$((listening + 1))
done`,
    name,
    getOutputPath(name),
    String(START_TICKS.withoutSocket),
    String(START_TICKS.withSocket),
  );
  const { code, stderr } = await executor.tryRun(node.name, command);
  return code === 0 ? undefined : stderr;
}

const ERROR_LINE = /error|fatal|crit|fail|cannot|can't|could not|unable|unknown|not found|no such|no longer|\S:\d+: /i;
/** What a daemon says about a node, whose limits do not keep it from starting. */
const HARMLESS_LINE = /\bwarning\b|setrlimit|built with|compiled (by|with)/i;
const UNKNOWN_OPTION = /no longer exists|unknown (option|keyword)|bad option/;
const MISSING_ADDRESS = /cannot assign requested address/i;
const TIMESTAMP = /^(\[[^\]]*\]|\S*\d+-\S+ [\d:.]+|[A-Z][a-z]{2} +\d+ [\d:]+) */;

/** Lists the lines of a daemon's output that may say why it has exited. */
export function listErrors(output: string): readonly string[] {
  const lines = output
    .trim()
    .split('\n')
    .map((line) => line.replace(TIMESTAMP, '').replace(/^\w+\[[\d:]+\]:? /, ''));
  const errors = lines.filter((line) => ERROR_LINE.test(line) && !HARMLESS_LINE.test(line));
  return errors.length > 0 ? errors : lines.slice(-1);
}

/** Finds the first line of the user's that has an option which the daemon does not know, unless it is part of a block. */
function findRejectedLine(errors: readonly string[], { files }: Pick<LabNode, 'files'>) {
  const [rejected] = errors.flatMap((error) => {
    const [, first, second] = /(\/[\w./@+-]+):(\d+)/.exec(error) ?? /line (\d+) of (\/[\w./@+-]+)/.exec(error) ?? [];
    const [path = '', number] = first?.startsWith('/') ? [first, second] : [second, first];
    const line = Number(number);
    const text = readFileText(files[path]).split('\n')[line - 1];
    const isRemovable = text !== undefined && !/[{}]/.test(text) && SAFE_PATH.test(path);
    return isRemovable && UNKNOWN_OPTION.test(error) ? { path, line, error: error.replace(/^.*?:\d+: /, '') } : [];
  });
  return rejected;
}

/** Unbound reserves a descriptor for each TCP connection that a thread may have. A node cannot raise its hard limit. */
const TOO_FEW_DESCRIPTORS = /not enough fds/;
const CONNECTION_COUNT = /^\s*(incoming|outgoing)-num-tcp:\s*\d+\s*(#.*)?$/;

/** Lists the lines that size a daemon for more connections than a node allows. */
function listOversizedLines(errors: readonly string[], { files }: Pick<LabNode, 'files'>) {
  const error = errors.find((one) => TOO_FEW_DESCRIPTORS.test(one));
  if (error === undefined) return [];
  const paths = Object.keys(files).filter((path) => SAFE_PATH.test(path));
  return paths.flatMap((path) => {
    const lines = readFileText(files[path]).split('\n');
    return lines.flatMap((text, i) =>
      CONNECTION_COUNT.test(text) ? { path, line: i + 1, error, exceedsLimit: true } : [],
    );
  });
}

const KEY_MISMATCH = /key.values.mismatch|check_private_key|key.*(do|does) not match/i;

/** Lists the certificates that the user has given, if a stand-in for a key does not match one. */
function listUnmatchedCertificates(repairs: DaemonRepairs, errors: readonly string[], node: Pick<LabNode, 'files'>) {
  if (!Object.values(repairs.files).includes('pem') || !errors.some((error) => KEY_MISMATCH.test(error))) return [];
  const isCertificate = (path: string) => readFileText(node.files[path]).includes('BEGIN CERTIFICATE');
  return Object.keys(node.files)
    .filter((path) => SAFE_PATH.test(path) && !(path in repairs.files))
    .filter((path) => isCertificate(path) && findFileKind(path, node) === 'pem');
}

/** Returns the repairs with one more that may cure these errors, or undefined if there is none. */
export function addRepair(
  repairs: DaemonRepairs,
  errors: readonly string[],
  lookups: Lookups,
  node: Pick<LabNode, 'files'>,
): DaemonRepairs | undefined {
  const rejected = findRejectedLine(errors, node);
  const isRemoved = repairs.rejectedLines.some(({ path, line }) => path === rejected?.path && line === rejected.line);
  if (rejected && !isRemoved) return { ...repairs, rejectedLines: [...repairs.rejectedLines, rejected] };
  const oversized = repairs.rejectedLines.some((one) => one.exceedsLimit) ? [] : listOversizedLines(errors, node);
  if (oversized.length > 0) return { ...repairs, rejectedLines: [...repairs.rejectedLines, ...oversized] };
  const bindError = errors.find((error) => MISSING_ADDRESS.test(error));
  if (bindError !== undefined && repairs.bindError === undefined) return { ...repairs, bindError };
  const unmatched = listUnmatchedCertificates(repairs, errors, node).map((path) => [path, 'pem'] as const);
  if (unmatched.length > 0) return { ...repairs, files: { ...repairs.files, ...Object.fromEntries(unmatched) } };
  // A relative name looks like a file in the root folder, but a machine may well have a folder such as /data.
  const isNew = ([path, kind]: readonly [string, MissingFileKind]) =>
    !(path in repairs.files) && (kind === 'folder' ? path : posix.dirname(path)) !== '/';
  const files = Object.entries(chooseFiles(errors, errors, lookups, repairs.files))
    .filter(isNew)
    .map(([path, guess]) => [path, guess === 'folder' ? guess : (findFileKind(path, node) ?? guess)] as const);
  return files.length > 0 ? { ...repairs, files: { ...repairs.files, ...Object.fromEntries(files) } } : undefined;
}

/** Most daemons report only their first error, so each attempt adds one repair. */
const MAX_ATTEMPTS = 30;

/** Starts the daemon with the repairs that it needs. The result has its first error if none helps. */
export async function startDaemon(rehearsal: DaemonRehearsal): Promise<{ repairs: DaemonRepairs; error?: string }> {
  const { executor, node, name } = rehearsal;
  let repairs: DaemonRepairs = { files: {}, rejectedLines: [] };
  for (let attempt = 1; ; attempt++) {
    const output = await restartDaemon(rehearsal);
    if (output === undefined) return { repairs };
    const errors = listErrors(output);
    const readTrace = shellCommand('grep -sF ENOENT "$1.trace" | tail -n 5000', getOutputPath(name));
    const next = addRepair(repairs, errors, parseLookups(await executor.run(node.name, readTrace)), node);
    if (!next || attempt === MAX_ATTEMPTS) return { repairs, error: errors[0] || 'it exits without a message' };
    repairs = next;
    await executor.tryRun(node.name, userShellCommand(renderLines(listRepairCommands(repairs))));
  }
}
