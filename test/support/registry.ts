import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { realClock } from '../../src/core/util/clock.ts';
import { findFreePort } from './port.ts';

/** The Debian package is unpacked here because installing it would start a system service. */
const FOLDER = resolve('node_modules/.cache/docker-registry');
const PROGRAM = `${FOLDER}/usr/bin/docker-registry`;
const UNPACK = 'mkdir -p "$0" && cd "$0" && apt-get download -q docker-registry && dpkg-deb -x docker-registry_*.deb .';

/** Why a registry cannot be started on this machine, or undefined if it can. */
export const registrySkipReason = tryInstallRegistry();

function tryInstallRegistry(): string | undefined {
  if (existsSync(PROGRAM)) return undefined;
  const { status, error, stderr } = spawnSync('sh', ['-c', UNPACK, FOLDER], { encoding: 'utf8', timeout: 60_000 });
  return status === 0 ? undefined : `cannot download Debian's docker-registry: ${error?.message ?? stderr.trim()}`;
}

/** A network namespace on the host and the address to listen on inside it. */
interface RegistryLocation {
  readonly network: string;
  readonly address: string;
  readonly port?: number;
}

/**
 * Starts a registry on a free loopback port or in a network namespace. Images are stored under `folder`, so registries
 * that share a folder serve the same images.
 */
export async function startRegistry(
  folder: string,
  location?: RegistryLocation,
): Promise<{ readonly name: string; stop(): Promise<void> }> {
  const port = location?.port ?? (await findFreePort());
  const name = `${location?.address ?? '127.0.0.1'}:${port}`;
  const wrapInNamespace = (...command: string[]) =>
    location ? ['ip', 'netns', 'exec', location.network, ...command] : command;
  const storageDir = join(folder, 'registry');
  mkdirSync(storageDir, { recursive: true });
  const conf = join(folder, `registry-${port}.yml`);
  const settings = {
    version: 0.1,
    log: { level: 'error' },
    storage: { filesystem: { rootdirectory: storageDir } },
    http: { addr: name },
  };
  writeFileSync(conf, JSON.stringify(settings));
  const [program = '', ...args] = wrapInNamespace(PROGRAM, 'serve', conf);
  const child: ChildProcess = spawn(program, args, { stdio: 'ignore' });
  const closed = new Promise<void>((resolve) => child.once('close', () => resolve()));
  const pingScript = `fetch('http://${name}/v2/').then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))`;
  const [node = '', ...pingArgs] = wrapInNamespace(process.execPath, '-e', pingScript);
  const isReady = await realClock.pollUntil(() => (spawnSync(node, pingArgs).status === 0 ? true : undefined), {
    timeoutMs: 30_000,
    intervalMs: 100,
  });
  if (!isReady) {
    child.kill();
    throw new Error(`the registry at ${name} did not respond`);
  }
  return {
    name,
    stop: async () => {
      child.kill();
      await closed;
    },
  };
}
