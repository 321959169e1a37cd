import type { Engine } from './engine.ts';
import { BASE_TAG, type Image, imageTag, inOrder } from './images.ts';

export interface ImageState {
  readonly name: string;
  readonly tag: string;
  readonly present: boolean;
  readonly bytes: number;
}

/** Reports whether the engine has the current version of the base image and of each given image. */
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
