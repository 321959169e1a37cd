import { readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import type { KernelName } from '../../core/model/keywords.ts';
import type { CustomBuilds } from '../../core/model/lab.ts';
import { ensureFolder } from '../../core/util/safe-files.ts';
import { getImageTag, type Image, insertBelowCustomFiles } from '../../nodes/images/images.ts';
import { kernels } from '../../nodes/kernels/index.ts';
import type { KernelAvailability, KernelProbeTarget } from '../../nodes/kernels/kernel.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { hasHttpStatus } from '../../runtime/engine/engine-error.ts';

type ProbeCache = Readonly<Record<string, KernelAvailability>>;

/** Returns the path of the probe cache, which is keyed by engine, kernel and image and is safe to delete. */
function getCachePath(): string {
  return join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'lvslab', 'kernels.json');
}

function readCache(): ProbeCache {
  try {
    return JSON.parse(readFileSync(getCachePath(), 'utf8')) as ProbeCache;
  } catch {
    return {};
  }
}

function saveToCache(key: string, value: KernelAvailability): void {
  try {
    ensureFolder(dirname(getCachePath()));
    writeFileSync(getCachePath(), JSON.stringify({ ...readCache(), [key]: value }, null, 1));
  } catch {
    // Without a writable cache, the next run takes a second longer.
  }
}

/** Shortens a container creation error if it is caused by a device missing on the host. */
function simplifyDeviceError(message: string, devices: readonly string[]): string {
  const missingDevice = /no such file or directory|no such device/i.test(message)
    ? devices.find((device) => message.includes(device))
    : undefined;
  return missingDevice === undefined ? message : `${missingDevice} does not exist on the engine's host`;
}

/** Returns the target's image with the kernel's layer added, if it has one. */
export function getImageWithKernel(
  name: KernelName,
  target: Pick<KernelProbeTarget, 'image'>,
  builds?: CustomBuilds,
): Image {
  const image = target.image(builds);
  const { image: addKernelLayer } = kernels[name];
  return addKernelLayer ? insertBelowCustomFiles(image, (parent) => addKernelLayer(parent, builds)) : image;
}

/**
 * Tests whether a kernel supports the target on this engine, and caches a positive result. The image must exist.
 * @throws EngineError if the engine denies access.
 */
export async function probeKernel(
  engine: Engine,
  name: KernelName,
  target: KernelProbeTarget,
  options: { skipCache?: boolean; builds?: CustomBuilds | undefined } = {},
): Promise<KernelAvailability> {
  const { capabilityProbe } = target;
  const info = await engine.info();
  const image = getImageTag(getImageWithKernel(name, target, options.builds));
  const key = [info.id, info.kernel, image, name, target.name].join(' ');
  const cached = readCache()[key];
  if (cached && !options.skipCache) return cached;
  const kernel = kernels[name];
  const needs = {
    ...kernel.needs,
    memoryMb: kernel.needs.memoryMb + target.needs.memoryMb,
    devices: [...new Set([...kernel.needs.devices, ...target.needs.devices])],
  };
  const result = await engine
    .runOnce(image, kernel.buildProbeCommand(capabilityProbe), needs, { 'lvslab.probe': name })
    .catch((error: unknown) => {
      if (hasHttpStatus(error, 403)) throw error; // not a kernel problem
      return { code: 1, stdout: `\n${simplifyDeviceError((error as Error).message, needs.devices)}` };
    });
  const [version = '', ...rest] = result.stdout.trim().split('\n');
  const usable = result.code === 0;
  const reason = usable
    ? [capabilityProbe.successMessage, ...rest.slice(-1)].join(': ')
    : (rest.filter((l) => l.trim() !== '').at(-1) ?? version ?? 'the probe printed nothing');
  const availability: KernelAvailability = { usable, version, reason };
  // Failures are not cached, because a missing device or module may be fixed at any time.
  if (usable) saveToCache(key, availability);
  return availability;
}
