// Loading is synchronous, so no timer can show that it takes long. The amount of text says so in advance.

import { resolve } from 'node:path';
import { sum } from '../../core/util/lists.ts';
import { configReads } from '../../programs/common/files.ts';
import { print } from '../../report/terminal/print.ts';

/** Less than this is loaded in about a second. */
const LARGE_INPUT_BYTES = 64 * 1024;

/** Runs `work`, and prints one line as soon as it has read a large amount of configuration. JSON output gets none. */
export async function withLoadingNote<T>(
  { json }: { readonly json?: boolean | undefined },
  work: () => T | Promise<T>,
): Promise<T> {
  if (json) return work();
  const sizesBytes = new Map<string, number>();
  const onRead = (path: string, sizeBytes: number) => {
    sizesBytes.set(resolve(path), sizeBytes);
    if (sum([...sizesBytes.values()]) < LARGE_INPUT_BYTES) return;
    configReads.off('read', onRead);
    print('reading a large configuration');
  };
  configReads.on('read', onRead);
  try {
    return await work();
  } finally {
    configReads.off('read', onRead);
  }
}
