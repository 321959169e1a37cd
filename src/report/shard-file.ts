import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { Failure } from '../core/errors/failure.ts';
import { ensureFolder, prepareOutputPath } from '../core/util/safe-files.ts';

/** Records which shard a report folder belongs to. */
const SHARD_FILE = 'shard.json';

const manifestSchema = z.object({
  shard: z.object({ index: z.int().min(1), of: z.int().min(1) }),
  labs: z.array(z.string()).readonly(),
  all: z.array(z.string()).readonly(),
});

/** A shard, the names of its labs, and the names of the labs in all shards. */
export type ShardManifest = z.infer<typeof manifestSchema>;

/** Creates the folder if needed. */
export function writeShardManifest(folder: string, manifest: ShardManifest): void {
  ensureFolder(folder);
  writeFileSync(prepareOutputPath(join(folder, SHARD_FILE)), `${JSON.stringify(manifest, null, 2)}\n`);
}

/**
 * Returns undefined if the report is not from a shard.
 * @throws Failure if the file is invalid.
 */
export function readShardManifest(folder: string): ShardManifest | undefined {
  const path = join(folder, SHARD_FILE);
  if (!statSync(path, { throwIfNoEntry: false })?.isFile()) return undefined;
  try {
    return manifestSchema.parse(JSON.parse(readFileSync(path, 'utf8')));
  } catch {
    throw new Failure('no-report', { path, reason: 'not in the format written by `lab test --shard`' });
  }
}
