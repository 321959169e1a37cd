import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { Failure } from '../failure.ts';
import { makeFolder, ownPath } from '../own-file.ts';

/** Records which shard a report folder belongs to. */
const SHARD_FILE = 'shard.json';

const shape = z.object({
  shard: z.object({ index: z.int().min(1), of: z.int().min(1) }),
  labs: z.array(z.string()).readonly(),
  all: z.array(z.string()).readonly(),
});

/** A shard, the names of its labs, and the names of the labs in all shards. */
export type ShardManifest = z.infer<typeof shape>;

/** Creates the folder if needed. */
export function noteShard(folder: string, divided: ShardManifest): void {
  makeFolder(folder);
  writeFileSync(ownPath(join(folder, SHARD_FILE)), `${JSON.stringify(divided, null, 2)}\n`);
}

/**
 * Returns undefined if the report is not from a shard.
 * @throws Failure if the file is invalid.
 */
export function readShard(folder: string): ShardManifest | undefined {
  const path = join(folder, SHARD_FILE);
  if (!statSync(path, { throwIfNoEntry: false })?.isFile()) return undefined;
  try {
    return shape.parse(JSON.parse(readFileSync(path, 'utf8')));
  } catch {
    throw new Failure('no-report', { path, why: 'not in the format written by `lab test --shard`' });
  }
}
