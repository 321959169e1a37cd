import { createWriteStream } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { commandError } from '../../../core/errors/failure.ts';
import { raceWithAbort } from '../../../core/util/abort.ts';
import { createNoAccessFailure, openRestricted, PRIVATE_MODES } from '../../../core/util/safe-files.ts';
import { getRealPath, isFile, isFolder, readChunksInFolder, statPath } from '../../../core/util/safe-read.ts';
import { shellCommand } from '../../../core/util/shell.ts';
import { requireNodeContainer, requireRunningLab } from '../../../deploy/observe.ts';
import type { ExecStream } from '../../../runtime/engine/engine.ts';
import { commonArguments, defineCommand, positional } from '../define-command.ts';
import { withSession } from '../session.ts';

/** `lab cp`: copies one file into or out of a node, as its programs see it. Folders would let a node choose local paths. */
export const cpCommand = defineCommand({
  arguments: {
    lab: commonArguments.requiredRunningLab,
    source: positional('<source>', 'File to copy: a local path, or NODE:PATH', 'file'),
    destination: positional('<destination>', 'File or existing folder: NODE:PATH, or a local path', 'file'),
  },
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
    if (to && !isFile(source)) throw commandError(`cannot copy ${source}: not a file`);
    await withSession({ quiet: true }, async ({ engine, signal }) => {
      const { id } = await requireNodeContainer(await requireRunningLab(engine, lab), remote.node);
      const run: NodeRunner = async (command, input = Readable.from([]), readOutput = text) => {
        const child = await engine.execStream(id, ['nodectl', 'exec', '--', ...command], {});
        const reason = await waitForTransfer(child, input, readOutput, signal);
        if (reason !== undefined) throw commandError(`cannot copy ${source}: ${reason}`);
      };
      await (to ? upload(run, source, to.path) : download(run, remote.path, destination));
    });
  },
});

function parseNodePath(argument: string): { readonly node: string; readonly path: string } | undefined {
  const [, node, path] = /^([^/:]+):(.+)$/s.exec(argument) ?? [];
  return node === undefined || path === undefined ? undefined : { node, path };
}

type OutputReader = (stdout: Readable) => Promise<unknown>;
/** Runs a command in the node, by default without input and output. Throws a Failure if it fails. */
type NodeRunner = (command: readonly string[], input?: Readable, readOutput?: OutputReader) => Promise<void>;

/** Writes a local file to a node, with its permissions. */
function upload(run: NodeRunner, file: string, path: string): Promise<void> {
  const script = 'file=$1; if [ -d "$1" ]; then file=$1/$2; fi; cat > "$file" && chmod "$3" -- "$file"';
  const realPath = getRealPath(file);
  const mode = ((statPath(realPath)?.mode ?? 0) & 0o777).toString(8);
  const content = Readable.from(readChunksInFolder(dirname(realPath), basename(realPath)), { objectMode: false });
  return run(shellCommand(script, path, basename(file), mode), content);
}

/** Writes a node's file to this machine. */
async function download(run: NodeRunner, path: string, destination: string): Promise<void> {
  // A mistyped path must not empty the destination.
  await run(shellCommand('[ -f "$1" ] || { echo not a file >&2; exit 1; }', path));
  const file = isFolder(destination) ? join(destination, basename(path)) : destination;
  const output = createWriteStream(file, { fd: openRestricted(file, 'w', PRIVATE_MODES.file) });
  await run(['cat', '--', path], Readable.from([]), (stdout) =>
    pipeline(stdout, output).catch((error: Error) => {
      throw createNoAccessFailure(file, error.message);
    }),
  );
}

/** Connects a command's streams and waits for it to exit. Returns an error message if it fails. */
async function waitForTransfer(child: ExecStream, input: Readable, readOutput: OutputReader, signal: AbortSignal) {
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
