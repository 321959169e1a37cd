import { BASE_TAG, getImageTag, type Image, sortInBuildOrder } from '../../nodes/images/images.ts';
import type { Engine } from '../engine/engine.ts';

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
