import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { eventually } from '../../src/eventually.ts';
import { freePort } from '../port.ts';

/** The Debian package is unpacked here because installing it would start a system service. */
const FOLDER = resolve('node_modules/.cache/docker-registry');
const PROGRAM = `${FOLDER}/usr/bin/docker-registry`;
const UNPACK = 'mkdir -p "$0" && cd "$0" && apt-get download -q docker-registry && dpkg-deb -x docker-registry_*.deb .';

/** Why a registry cannot be started on this machine, or undefined if it can. */
export const noRegistry = whyNot();

function whyNot(): string | undefined {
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
  place?: RegistryLocation,
): Promise<{ readonly name: string; stop(): Promise<void> }> {
  const port = place?.port ?? (await freePort());
  const name = `${place?.address ?? '127.0.0.1'}:${port}`;
  const inside = (...command: string[]) => (place ? ['ip', 'netns', 'exec', place.network, ...command] : command);
  const files = join(folder, 'registry');
  mkdirSync(files, { recursive: true });
  const conf = join(folder, `registry-${port}.yml`);
  const settings = {
    version: 0.1,
    log: { level: 'error' },
    storage: { filesystem: { rootdirectory: files } },
    http: { addr: name },
  };
  writeFileSync(conf, JSON.stringify(settings));
  const [program = '', ...words] = inside(PROGRAM, 'serve', conf);
  const child: ChildProcess = spawn(program, words, { stdio: 'ignore' });
  const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
  const ask = `fetch('http://${name}/v2/').then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))`;
  const [node = '', ...asks] = inside(process.execPath, '-e', ask);
  const answers = await eventually(() => (spawnSync(node, asks).status === 0 ? true : undefined), {
    within: 30_000,
    every: 100,
  });
  if (!answers) {
    child.kill();
    throw new Error(`the registry at ${name} did not respond`);
  }
  return {
    name,
    stop: async () => {
      child.kill();
      await ended;
    },
  };
}
