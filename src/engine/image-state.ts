import type { Engine } from './engine.ts';
import { BASE_TAG, type Image, imageTag, inOrder } from './images.ts';

export interface ImageState {
  readonly name: string;
  readonly tag: string;
  readonly present: boolean;
  readonly bytes: number;
}

/** Returns the base and these images, and whether the engine has them in the right version. */
export async function imageStates(engine: Engine, images: readonly Image[]): Promise<readonly ImageState[]> {
  const wanted = [
    { name: 'base', tag: BASE_TAG },
    ...inOrder(images).map((image) => ({ name: image.name, tag: imageTag(image) })),
  ];
  return Promise.all(
    wanted.map(async ({ name, tag }) => {
      const [image] = await engine.store.list({ reference: tag });
      return { name, tag, present: image !== undefined, bytes: image?.bytes ?? 0 };
    }),
  );
}
