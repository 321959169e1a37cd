import { readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Engine } from '../engine/engine.ts';
import { type Image, imageTag, withBelow } from '../engine/images.ts';
import { isStatus } from '../engine/refusal.ts';
import type { CustomBuilds } from '../model/lab.ts';
import type { KernelName } from '../model/words.ts';
import { makeFolder } from '../own-file.ts';
import { kernels } from './index.ts';
import type { KernelAvailability, KernelProbeTarget } from './kernel.ts';

type ProbeCache = Readonly<Record<string, KernelAvailability>>;

/** Returns the path of the probe cache, which is keyed by engine, kernel and image and is safe to delete. */
function cacheFile(): string {
  return join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'lvslab', 'kernels.json');
}

function remembered(): ProbeCache {
  try {
    return JSON.parse(readFileSync(cacheFile(), 'utf8')) as ProbeCache;
  } catch {
    return {};
  }
}

function remember(key: string, value: KernelAvailability): void {
  try {
    makeFolder(dirname(cacheFile()));
    writeFileSync(cacheFile(), JSON.stringify({ ...remembered(), [key]: value }, null, 1));
  } catch {
    // Without a writable cache, the next run takes a second longer.
  }
}

/** Shortens a container creation error if it is caused by a device missing on the host. */
function withoutDevice(said: string, devices: readonly string[]): string {
  const lacks = /no such file or directory|no such device/i.test(said)
    ? devices.find((device) => said.includes(device))
    : undefined;
  return lacks === undefined ? said : `${lacks} does not exist on the engine's host`;
}

/** Returns the target's image with the kernel's layer added, if it has one. */
export function imageWith(name: KernelName, of: Pick<KernelProbeTarget, 'image'>, builds?: CustomBuilds): Image {
  const image = of.image(builds);
  const { image: withKernel } = kernels[name];
  return withKernel ? withBelow(image, (on) => withKernel(on, builds)) : image;
}

/**
 * Tests whether a kernel supports the target on this engine, and caches a positive result. The image must exist.
 * @throws EngineError if the engine denies access.
 */
export async function probeKernel(
  engine: Engine,
  name: KernelName,
  tried: KernelProbeTarget,
  options: { again?: boolean; builds?: CustomBuilds | undefined } = {},
): Promise<KernelAvailability> {
  const { trial } = tried;
  const info = await engine.info();
  const image = imageTag(imageWith(name, tried, options.builds));
  const key = [info.id, info.kernel, image, name, tried.name].join(' ');
  const before = remembered()[key];
  if (before && !options.again) return before;
  const kernel = kernels[name];
  const needs = {
    ...kernel.needs,
    memoryMb: kernel.needs.memoryMb + tried.needs.memoryMb,
    devices: [...new Set([...kernel.needs.devices, ...tried.needs.devices])],
  };
  const result = await engine
    .runOnce(image, kernel.probe(trial), needs, { 'lvslab.probe': name })
    .catch((error: unknown) => {
      if (isStatus(error, 403)) throw error; // not a kernel problem
      return { code: 1, stdout: `\n${withoutDevice((error as Error).message, needs.devices)}` };
    });
  const [version = '', ...rest] = result.stdout.trim().split('\n');
  const usable = result.code === 0;
  const why = usable
    ? [trial.works, ...rest.slice(-1)].join(': ')
    : (rest.filter((l) => l.trim() !== '').at(-1) ?? version ?? 'the probe printed nothing');
  const found: KernelAvailability = { usable, version, why };
  // Failures are not cached, because a missing device or module may be fixed at any time.
  if (usable) remember(key, found);
  return found;
}
