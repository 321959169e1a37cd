import { buffer } from 'node:stream/consumers';
import { getNode } from '../core/model/lookup.ts';
import { scriptCommand } from '../core/util/shell.ts';
import { formatBuild } from '../nodes/images/custom-build.ts';
import { ensureImages } from '../runtime/images/ensure-images.ts';
import { createCommandChange } from './changes.ts';
import { startHelper } from './containers.ts';
import { getKeepalivedImage } from './kernels/choose-kernels.ts';
import { type LabExecutor, ObservationError } from './lab-executor.ts';

/** How long a custom build may take to print its version. */
const VERSION_TIMEOUT_MS = 30_000;

/** Identifies a keepalived executable. */
export interface KeepalivedIdentity {
  /** SHA-256 of the file, in hex. */
  readonly digest: string;
  readonly version: string;
}

function parseIdentity(output: string): KeepalivedIdentity | undefined {
  const [digest, version = ''] = output.trim().split('\n');
  return digest ? { digest, version } : undefined;
}

/** Identifies the executable of a director's keepalived process. Returns undefined if it is not running. */
export async function readRunningKeepalived(executor: LabExecutor, node: string) {
  return parseIdentity(await executor.run(node, scriptCommand('upgrade', 'describe', 'running')));
}

/**
 * Copies a build of keepalived to a director without installing it, and identifies it. Builds its image if necessary.
 * @throws ObservationError if it cannot be copied.
 */
export async function copyKeepalived(executor: LabExecutor, node: string, build: string, log: (line: string) => void) {
  const { engine, lab, signal } = executor;
  const image = getKeepalivedImage(getNode(lab, node), build);
  await ensureImages(engine, [image], log);
  const id = await startHelper(executor, image);
  try {
    const describe = scriptCommand('upgrade', 'describe', 'installed');
    const identity = parseIdentity((await engine.exec(id, describe, { signal, timeoutMs: VERSION_TIMEOUT_MS })).stdout);
    const { stdout, stderr, exit } = await engine.execStream(id, scriptCommand('upgrade', 'pack'));
    stderr.resume();
    const [archive, code] = await Promise.all([buffer(stdout), exit]);
    if (!identity || code !== 0)
      throw new ObservationError(`cannot read the image of keepalived ${formatBuild(build)}`);
    await executor.run(node, scriptCommand('upgrade', 'receive'), archive);
    return identity;
  } finally {
    await engine.remove(id);
  }
}

/** Installs the copied keepalived, while the old one is stopped. The end of the test, or `lab heal`, undoes this. */
export async function installKeepalived(executor: LabExecutor, node: string): Promise<void> {
  const change = createCommandChange(`upgrade of keepalived on ${node}`, node, scriptCommand('upgrade', 'restore'));
  await executor.changes.apply([{ ...change, outlastsStep: true }], (uninterruptible) =>
    uninterruptible.run(node, scriptCommand('upgrade', 'install')),
  );
}
