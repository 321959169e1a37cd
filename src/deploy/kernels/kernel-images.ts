// Builds the images of guest kernels. A lab can often do without one that fails, because another kernel has its features.

import { Failure } from '../../core/errors/failure.ts';
import { DiskCache } from '../../core/util/disk-cache.ts';
import { getImageTag, type Image } from '../../nodes/images/images.ts';
import { UML_MODULES_IMAGE } from '../../nodes/kernels/index.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { ensureImages } from '../../runtime/images/ensure-images.ts';

/** Builds a kernel's image if the engine does not have it. Returns why that failed, or undefined. */
export type ImageProvider = (image: Image) => Promise<string | undefined>;

/** The modules fail at the very end of their build, which every run would otherwise repeat. */
const FAILED_BUILDS = new DiskCache<{ readonly timeMs: number; readonly reason: string }>('failed-builds');
const RETRY_INTERVAL_MS = 3_600_000;

/** Creates a provider that builds on an engine, and passes the progress to `log`. */
export function createImageProvider(engine: Engine, log: (text: string) => void): ImageProvider {
  const build: ImageProvider = async (image) => {
    try {
      await ensureImages(engine, [image], log);
      return undefined;
    } catch (error) {
      if (error instanceof Failure && error.reason === 'image-not-built') return error.message;
      throw error;
    }
  };
  return async (image) => {
    const tag = getImageTag(image);
    if (tag !== getImageTag(UML_MODULES_IMAGE)) return build(image);
    if (await engine.hasImage(tag)) return undefined;
    const key = [(await engine.info()).id, tag];
    const earlier = FAILED_BUILDS.read(key);
    const isRecent = earlier !== undefined && Date.now() - earlier.timeMs < RETRY_INTERVAL_MS;
    // The first line has the cause, and the rest the engine's account of it.
    const reason = isRecent ? earlier.reason : (await build(image))?.split('\n')[0];
    if (reason === undefined) return undefined;
    if (!isRecent) FAILED_BUILDS.write(key, { timeMs: Date.now(), reason });
    log(`User-Mode Linux has no iptables and nftables, so a node that needs them gets a slower kernel: ${reason}`);
    log('`lab images build --all --verbose` tries again');
    return reason;
  };
}
