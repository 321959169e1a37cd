import { Failure } from '../failure.ts';
import type { Engine } from './engine.ts';
import { buildBase, buildImage } from './image-build.ts';
import { BASE_TAG, type Image, imageTag, inOrder, isOwn } from './images.ts';
import { pullImage, registryNamed } from './registry.ts';

type LineLogger = (line: string) => void;

export interface EnsureImagesOptions {
  /** The registry to pull from. Defaults to LAB_REGISTRY. */
  readonly registry?: string | undefined;
  /** Receives every line of a build. */
  readonly detail?: LineLogger;
}

/** Pulls missing images from the configured registry if possible, and builds them otherwise. */
export async function ensureImages(
  engine: Engine,
  images: readonly Image[],
  note: LineLogger,
  { registry, detail = () => undefined }: EnsureImagesOptions = {},
): Promise<void> {
  const from = registryNamed(registry);
  const make = async (image: Image): Promise<void> => {
    const tag = imageTag(image);
    if (await engine.hasImage(tag)) return;
    if (from !== undefined && !isOwn(image) && (await fromRegistry(engine, tag, from, note))) return;
    if (!image.on && !(await engine.hasImage(BASE_TAG))) {
      const pulled = from !== undefined && (await fromRegistry(engine, BASE_TAG, from, note));
      if (!pulled) await buildBase(engine, note, detail);
    }
    await buildImage(engine, image, note, detail);
  };
  for (const image of inOrder(images)) {
    const tag = imageTag(image);
    const before = making.get(tag) ?? Promise.resolve();
    const made = before.catch(() => undefined).then(() => make(image));
    making.set(tag, made);
    await made;
  }
}

/** The latest pull or build for each tag. Serializes the work when concurrent labs need the same image. */
const making = new Map<string, Promise<void>>();

/** Tries to pull an image. If it is unavailable or fails verification, logs the reason and returns false. */
async function fromRegistry(engine: Engine, tag: string, registry: string, note: LineLogger): Promise<boolean> {
  try {
    const why = await pullImage(engine, tag, registry, note);
    if (why !== undefined) note(`cannot pull ${tag} from ${registry}: ${why}`);
    return why === undefined;
  } catch (error) {
    if (!(error instanceof Failure) || error.reason !== 'image-refused') throw error;
    note(`${error.message}; building it locally`);
    return false;
  }
}
