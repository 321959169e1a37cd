import { LABEL } from '../../core/model/docker-labels.ts';
import type { Engine } from '../engine/engine.ts';
import type { StoredImage } from '../engine/image-store.ts';
import { removeStages } from './image-build.ts';

export interface PruneResult {
  readonly removed: readonly { readonly tag: string; readonly bytes: number }[];
  /** Outdated images that could not be removed. */
  readonly retained: readonly { readonly tag: string; readonly reason: string }[];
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
 * that are in use and custom images based on a current image.
 */
export async function pruneImages(engine: Engine, tags: readonly string[]): Promise<PruneResult> {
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
