import { randomBytes } from 'node:crypto';
import { LABEL } from '../core/model/docker-labels.ts';
import { getImageTag, type Image } from '../nodes/images/images.ts';
import { getContainerName, HELPER_KIND } from '../runtime/engine/labels.ts';
import type { LabExecutor } from './executor.ts';

/**
 * Starts an idle container without privileges or links, and returns its ID. It is removed with the lab. A stopped one
 * would not survive `docker container prune`.
 */
export async function startHelper(
  { engine, running }: LabExecutor,
  image: Image,
  labels: Readonly<Record<string, string>> = {},
): Promise<string> {
  const id = await engine.create({
    name: `${getContainerName(running.name, HELPER_KIND)}.${randomBytes(4).toString('hex')}`,
    image: getImageTag(image),
    hostname: HELPER_KIND,
    labels: {
      ...running.lab.labels,
      ...labels,
      [LABEL.lab]: running.name,
      [LABEL.kind]: HELPER_KIND,
      [LABEL.fabric]: running.fabric.id,
    },
    needs: { capabilities: [], devices: [], tmpfs: {}, writableNetSysctls: false, memoryMb: 128 },
    command: ['sleep', 'infinity'],
  });
  await engine.start(id);
  return id;
}
