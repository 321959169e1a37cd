import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { usageError } from '../core/errors/failure.ts';
import { compareStrings } from '../core/util/lists.ts';
import { ensureFolder, prepareOutputPath } from '../core/util/safe-files.ts';
import { isFile, requireFile } from '../core/util/safe-read.ts';
import type { Report } from '../verify/results/history.ts';
import { createNoReportFailure, readReports, readReportText } from './read.ts';

/** One of several parts of a set of labs. `index` goes from 1 to `of`. */
export type Shard = ShardManifest['shard'];

/** Parses text such as `2/8`. Returns undefined if it is invalid. */
export function parseShard(text: string): Shard | undefined {
  const [, index = 0, of = 0] = /^(\d{1,4})\/(\d{1,4})$/.exec(text)?.map(Number) ?? [];
  return index >= 1 && index <= of ? { index, of } : undefined;
}

/**
 * Splits labs into shards of similar duration by assigning each lab, longest first, to the least loaded shard. Labs
 * with no recorded duration get the median. The result depends only on names and durations, so it is the same on every
 * machine.
 */
export function splitIntoShards(
  labs: readonly string[],
  shardCount: number,
  durationsMs: ReadonlyMap<string, number>,
): readonly (readonly string[])[] {
  const knownMs = labs.flatMap((lab) => durationsMs.get(lab) ?? []).sort((a, b) => a - b);
  const medianMs = knownMs[Math.floor(knownMs.length / 2)] ?? 1;
  const weight = (lab: string) => durationsMs.get(lab) ?? medianMs;
  const order = [...labs].sort((a, b) => weight(b) - weight(a) || compareStrings(a, b));
  const shards = Array.from({ length: shardCount }, (): { labs: string[]; ms: number } => ({ labs: [], ms: 0 }));
  for (const lab of order) {
    const lightest = shards.reduce((best, shard) => (shard.ms < best.ms ? shard : best));
    lightest.labs.push(lab);
    lightest.ms += weight(lab);
  }
  return shards.map((shard) => shard.labs);
}

/** Records which shard a report folder belongs to. */
export const SHARD_FILE = 'shard.json';

const manifestSchema = z.object({
  shard: z.object({ index: z.int().min(1), of: z.int().min(1) }),
  labs: z.array(z.string()).readonly(),
  all: z.array(z.string()).readonly(),
  runs: z.int().min(1).default(1),
});

/** A shard, the names of its labs and of those in all shards, and how often each lab must run. */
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
  const text = readReportText(folder, SHARD_FILE);
  if (text === undefined) return undefined;
  try {
    return manifestSchema.parse(JSON.parse(text));
  } catch {
    throw createNoReportFailure(path, 'not in the format written by `lab test --shard`');
  }
}

/** Maps lab names to seconds. Found in merged reports and in labs/. */
export const DURATIONS_FILE = 'durations.json';

const MAX_DURATIONS_BYTES = 64 * 1024 * 1024;

const durationsSchema = z.record(z.string(), z.number().nonnegative());

/** Returns the duration of each lab's longest run. */
export function getLabDurationsMs(reports: readonly Report[]): ReadonlyMap<string, number> {
  const durations = new Map<string, number>();
  for (const { lab, ms } of reports) durations.set(lab, Math.max(ms, durations.get(lab) ?? 0));
  return durations;
}

/** Formats a durations.json, sorted by lab to keep diffs small. */
export function formatDurations(durations: ReadonlyMap<string, number>): string {
  const rows = [...durations].sort(([a], [b]) => compareStrings(a, b));
  return `${JSON.stringify(Object.fromEntries(rows.map(([lab, ms]) => [lab, Number((ms / 1000).toFixed(1))])), null, 2)}\n`;
}

/**
 * Reads each lab's duration in milliseconds from a durations.json or a report folder.
 * @throws Failure if the path is neither.
 */
export function readDurations(path: string): ReadonlyMap<string, number> {
  if (!isFile(path)) return getLabDurationsMs(readReports(path));
  const text = requireFile(path, { rootDir: undefined, maxBytes: MAX_DURATIONS_BYTES }).bytes.toString();
  try {
    const parsed = durationsSchema.safeParse(JSON.parse(text));
    if (!parsed.success) throw new Error('expected an object that maps lab names to seconds');
    return new Map(Object.entries(parsed.data).map(([lab, seconds]) => [lab, seconds * 1000]));
  } catch (error) {
    const hint = 'specify a report folder, or a durations.json written by `lab report merge`';
    throw usageError('no-durations', `${path} has no durations: ${(error as Error).message}`, hint);
  }
}
