import { createReadStream, createWriteStream, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { commandError, EXIT_CODES } from '../../../core/errors/failure.ts';
import { createNoAccessFailure, openRestricted, PRIVATE_MODES } from '../../../core/util/safe-files.ts';
import { shellCommand } from '../../../core/util/shell.ts';
import { requireNodeContainer, requireRunningLab } from '../../../deploy/observe.ts';
import type { Engine } from '../../../runtime/engine/engine.ts';
import { raceWithAbort } from '../../../runtime/engine/streams.ts';
import { defineCommand, positional } from '../define-command.ts';
import { withSession } from '../session.ts';

/** `lab cp`: copies one file into or out of a node, as its programs see it. Folders would let a node choose local paths. */
export const cpCommand = defineCommand({
  arguments: {
    lab: positional('<lab>', 'Name of a running lab', 'running lab'),
    source: positional('<source>', 'File to copy: a local path, or NODE:PATH', 'file'),
    destination: positional('<destination>', 'File or existing folder: NODE:PATH, or a local path', 'file'),
  },
  flags: {},
  notes: [
    'A file in a node lasts until the node is recreated; to keep it, list it under `files` in the lab file.',
    'Write a local path that contains a colon as ./NAME. Only you can read a file that is copied from a node.',
  ],
  examples: ['lab cp dr-one-arm index.html rs1:/var/www/html', 'lab cp vrrp lb1:/etc/keepalived/keepalived.conf .'],
  async run({ lab, source, destination }) {
    const from = parseNodePath(source);
    const to = parseNodePath(destination);
    const remote = from ?? to;
    if (!remote || (from && to))
      throw commandError(`cannot copy ${source}: exactly one of the paths must be NODE:PATH`);
    if (to && !statSync(source, { throwIfNoEntry: false })?.isFile())
      throw commandError(`cannot copy ${source}: not a file`);
    await withSession({ quiet: true }, async ({ engine, signal }) => {
      const { id } = await requireNodeContainer(await requireRunningLab(engine, lab), remote.node);
      const node = { engine, container: id, signal };
      const reason = await (to ? upload(node, source, to.path) : download(node, remote.path, destination));
      if (reason !== undefined) throw commandError(`cannot copy ${source}: ${reason}`);
    });
    return EXIT_CODES.ok;
  },
});

function parseNodePath(argument: string): { readonly node: string; readonly path: string } | undefined {
  const [, node, path] = /^([^/:]+):(.+)$/s.exec(argument) ?? [];
  return node === undefined || path === undefined ? undefined : { node, path };
}

interface NodeConnection {
  readonly engine: Engine;
  readonly container: string;
  readonly signal: AbortSignal;
}

/** Writes a local file to a node, with its permissions. Returns an error message on failure. */
function upload(node: NodeConnection, file: string, path: string): Promise<string | undefined> {
  const script = 'file=$1; if [ -d "$1" ]; then file=$1/$2; fi; cat > "$file" && chmod "$3" -- "$file"';
  const mode = (statSync(file).mode & 0o777).toString(8);
  return runInNode(node, shellCommand(script, path, basename(file), mode), createReadStream(file), text);
}

/** Writes a node's file to this machine. Returns an error message on failure. */
async function download(node: NodeConnection, path: string, destination: string): Promise<string | undefined> {
  // A mistyped path must not empty the destination.
  const check = '[ -f "$1" ] || { echo not a file >&2; exit 1; }';
  const problem = await runInNode(node, shellCommand(check, path), Readable.from([]), text);
  if (problem !== undefined) return problem;
  const isFolder = statSync(destination, { throwIfNoEntry: false })?.isDirectory();
  const file = isFolder ? join(destination, basename(path)) : destination;
  const output = createWriteStream(file, { fd: openRestricted(file, 'w', PRIVATE_MODES.file) });
  return runInNode(node, ['cat', '--', path], Readable.from([]), (stdout) =>
    pipeline(stdout, output).catch((error: Error) => {
      throw createNoAccessFailure(file, error.message);
    }),
  );
}

/** Runs a command in a node. Returns an error message if it fails. */
async function runInNode(
  { engine, container, signal }: NodeConnection,
  command: readonly string[],
  input: Readable,
  readOutput: (stdout: Readable) => Promise<unknown>,
): Promise<string | undefined> {
  const child = await engine.execStream(container, ['nodectl', 'exec', '--', ...command], {});
  // A script that fails stops reading, and its exit code reports that.
  input.pipe(child.stdin.on('error', () => undefined));
  const inputFailure = new Promise<never>((_, reject) => input.once('error', reject));
  try {
    const outcome = Promise.all([child.exit, text(child.stderr), readOutput(child.stdout)]);
    const [code, message] = await raceWithAbort(Promise.race([outcome, inputFailure]), signal);
    return code === 0 ? undefined : message.trim() || `exit code ${code}`;
  } finally {
    child.stdin.destroy();
  }
}
