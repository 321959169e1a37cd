import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { withTemporaryFolder } from '../../../src/core/util/folders.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';
import { packFiles } from '../../../src/runtime/fabric/wiring.ts';
import { loadImages } from '../../../src/runtime/images/image-file.ts';

it('rejects an image archive that ends in the middle of a layer', () =>
  withTemporaryFolder('images', async (folder) => {
    const file = join(folder, 'images.tar');
    const archive = await packFiles({ '/layer': 'x'.repeat(10_000) });
    writeFileSync(file, archive.subarray(0, 5000));
    await expect(loadImages({} as Engine, [], file)).rejects.toThrow(`cannot load ${file}: Unexpected end of data`);
  }));
