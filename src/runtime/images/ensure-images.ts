import { Failure } from '../../core/errors/failure.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import { BASE_TAG, getImageTag, type Image, isCustomImage, sortInBuildOrder } from '../../nodes/images/images.ts';
import type { Engine } from '../engine/engine.ts';
import type { StoredImage } from '../engine/image-store.ts';
import { buildBaseImage, buildImage, removeStages } from './image-build.ts';
import { type LineLogger, pullImage, resolveRegistry } from './registry.ts';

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
  const pull = async (tag: string) => sourceRegistry !== undefined && tryPull(engine, tag, sourceRegistry, log);
  const ensureImage = async (image: Image): Promise<void> => {
    const tag = getImageTag(image);
    if ((await engine.hasImage(tag)) || (!isCustomImage(image) && (await pull(tag)))) return;
    const lacksBase = !image.parent && !(await engine.hasImage(BASE_TAG));
    if (lacksBase && !(await pull(BASE_TAG))) await buildBaseImage(engine, log, logDetail);
    await buildImage(engine, image, log, logDetail);
  };
  // An image that exists does not need those that it was built from, which the guest of virtual time lacks.
  const missing: Image[] = [];
  for (const [tag, image] of new Map(images.map((image) => [getImageTag(image), image])))
    if (!(await engine.hasImage(tag))) missing.push(image);
  for (const image of sortInBuildOrder(missing)) {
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

export interface ImageState {
  readonly name: string;
  readonly tag: string;
  readonly present: boolean;
  readonly bytes: number;
}

/** Reports whether the engine has the current version of the base image and of each given image. */
export async function getImageStates(engine: Engine, images: readonly Image[]): Promise<readonly ImageState[]> {
  const required = [
    { name: 'base', tag: BASE_TAG },
    ...sortInBuildOrder(images).map((image) => ({ name: image.name, tag: getImageTag(image) })),
  ];
  return Promise.all(
    required.map(async ({ name, tag }) => {
      const [image] = await engine.store.list({ reference: tag });
      return { name, tag, present: image !== undefined, bytes: image?.bytes ?? 0 };
    }),
  );
}

/** Returns whether an image belongs to this version of lvslab, or is a custom image based on one that does. */
export function isCurrentImage(
  image: StoredImage,
  currentTags: ReadonlySet<string>,
  images: readonly StoredImage[],
): boolean {
  if (image.tags.some((tag) => currentTags.has(tag))) return true;
  if (image.labels[LABEL.custom] === undefined) return false;
  const parentTag = image.labels[LABEL.parent] ?? '';
  const parent = images.find((other) => other.tags.includes(parentTag));
  return currentTags.has(parentTag) || (parent !== undefined && isCurrentImage(parent, currentTags, images));
}

/**
 * Removes images built by other versions of lvslab, identified by a digest label that matches their tag. Keeps images
 * that are in use and custom images based on a current image. `retained` has the outdated ones that cannot be removed.
 */
export async function pruneImages(engine: Engine, tags: readonly string[]) {
  const currentTags = new Set(tags);
  const images = await engine.store.list({ reference: 'lvslab/*' });
  const used = await engine.store.listUsedIds();
  const removed: { tag: string; bytes: number }[] = [];
  const retained: { tag: string; reason: string }[] = [];
  // Newest first, so that children are removed before their parents.
  for (const image of [...images].sort((a, b) => b.createdAtSeconds - a.createdAtSeconds)) {
    const tag = image.labels[LABEL.digest] ?? '';
    if (!image.tags.includes(tag) || isCurrentImage(image, currentTags, images)) continue;
    if (used.has(image.id)) retained.push({ tag, reason: 'in use by a container' });
    else if (await engine.store.remove(tag)) removed.push({ tag, bytes: image.bytes });
    else retained.push({ tag, reason: 'required by another image or container' });
  }
  return { removed, retained };
}

/** Removes dangling images left by killed builds. Returns the number of bytes freed. */
export async function pruneStages(engine: Engine): Promise<number> {
  return (await removeStages(engine, LABEL.build)) + (await removeStages(engine, LABEL.digest));
}
