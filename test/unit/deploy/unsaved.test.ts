import { expect, it } from 'vitest';
import { getMirrorName } from '../../../src/deploy/containers.ts';
import { requireSavedWork } from '../../../src/deploy/machines/unsaved.ts';
import type { Container, Engine } from '../../../src/runtime/engine/engine.ts';

it('guards a lab that it cannot read only if the lab has blank nodes', async () => {
  const guard = (name: string) =>
    requireSavedWork({} as Engine, { name: 'old', nodes: new Map(), containers: [{ name } as Container] });
  await expect(guard(getMirrorName('old'))).rejects.toThrow('old has blank nodes');
  await expect(guard('old-client')).resolves.toBeUndefined();
});
