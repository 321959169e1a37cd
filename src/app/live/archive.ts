import { createReadStream, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { pack } from 'tar-stream';
import { getCopyMode } from '../../core/util/permissions.ts';

/** Streams a folder's files (not its subfolders) as a .tar.gz with the top-level folder `name`. */
export function createTarball(folder: string, name: string): Readable {
  const tar = pack();
  const addFiles = async () => {
    for (const file of readdirSync(folder, { withFileTypes: true }).filter((e) => e.isFile())) {
      const path = join(folder, file.name);
      const { size, mtime, mode } = statSync(path);
      await pipeline(
        createReadStream(path),
        tar.entry({ name: `${name}/${file.name}`, size, mtime, mode: getCopyMode(mode) }),
      );
    }
    tar.finalize();
  };
  addFiles().catch((error: Error) => tar.destroy(error));
  const gzip = createGzip();
  pipeline(tar, gzip).catch((error: Error) => gzip.destroy(error));
  return gzip;
}
