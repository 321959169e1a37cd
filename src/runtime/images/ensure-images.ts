import { Failure } from '../../core/errors/failure.ts';
import { BASE_TAG, getImageTag, type Image, isCustomImage, sortInBuildOrder } from '../../nodes/images/images.ts';
import type { Engine } from '../engine/engine.ts';
import { buildBaseImage, buildImage } from './image-build.ts';
import { pullImage, resolveRegistry } from './registry.ts';

type LineLogger = (line: string) => void;

export interface EnsureImagesOptions {
  /** The registry to pull from. Defaults to LAB_REGISTRY. */
  readonly registry?: string | undefined;
  /** Receives every line of a build. */
  readonly logDetail?: LineLogger;
}

/** Pulls missing images from the configured registry if possible, and builds them otherwise. */
export async function ensureImages(
  engine: Engine,
  images: readonly Image[],
  log: LineLogger,
  { registry, logDetail = () => undefined }: EnsureImagesOptions = {},
): Promise<void> {
  const sourceRegistry = resolveRegistry(registry);
  const ensureImage = async (image: Image): Promise<void> => {
    const tag = getImageTag(image);
    if (await engine.hasImage(tag)) return;
    if (sourceRegistry !== undefined && !isCustomImage(image) && (await tryPull(engine, tag, sourceRegistry, log)))
      return;
    if (!image.parent && !(await engine.hasImage(BASE_TAG))) {
      const pulled = sourceRegistry !== undefined && (await tryPull(engine, BASE_TAG, sourceRegistry, log));
      if (!pulled) await buildBaseImage(engine, log, logDetail);
    }
    await buildImage(engine, image, log, logDetail);
  };
  for (const image of sortInBuildOrder(images)) {
    const tag = getImageTag(image);
    const previous = pendingImages.get(tag) ?? Promise.resolve();
    const pending = previous.catch(() => undefined).then(() => ensureImage(image));
    pendingImages.set(tag, pending);
    await pending;
  }
}

/** The latest pull or build for each tag. Serializes the work when concurrent labs need the same image. */
const pendingImages = new Map<string, Promise<void>>();

/** Tries to pull an image. If it is unavailable or fails verification, logs the reason and returns false. */
async function tryPull(engine: Engine, tag: string, registry: string, log: LineLogger): Promise<boolean> {
  try {
    const reason = await pullImage(engine, tag, registry, log);
    if (reason !== undefined) log(`cannot pull ${tag} from ${registry}: ${reason}`);
    return reason === undefined;
  } catch (error) {
    if (!(error instanceof Failure) || error.reason !== 'image-verification-failed') throw error;
    log(`${error.message}; building it locally`);
    return false;
  }
}
