import { readFileSync, statSync } from 'node:fs';
import * as z from 'zod';
import { Failure } from '../core/errors/failure.ts';
import type { Report } from '../verify/results/report-types.ts';
import { readReports } from './read.ts';

/** Maps lab names to seconds. Found in merged reports and in labs/. */
export const DURATIONS_FILE = 'durations.json';

const durationsSchema = z.record(z.string(), z.number().nonnegative());

/** Returns the duration of each lab's longest run. */
export function getLabDurationsMs(reports: readonly Report[]): ReadonlyMap<string, number> {
  const durations = new Map<string, number>();
  for (const { lab, ms } of reports) durations.set(lab, Math.max(ms, durations.get(lab) ?? 0));
  return durations;
}

/** Formats a durations.json, sorted by lab to keep diffs small. */
export function formatDurations(durations: ReadonlyMap<string, number>): string {
  const rows = [...durations].sort(([a], [b]) => (a < b ? -1 : 1));
  return `${JSON.stringify(Object.fromEntries(rows.map(([lab, ms]) => [lab, Number((ms / 1000).toFixed(1))])), null, 2)}\n`;
}

/**
 * Reads each lab's duration in milliseconds from a durations.json or a report folder.
 * @throws Failure if the path is neither.
 */
export function readDurations(path: string): ReadonlyMap<string, number> {
  const stat = statSync(path, { throwIfNoEntry: false });
  if (!stat?.isFile()) return getLabDurationsMs(readReports(path));
  let value: unknown;
  try {
    value = JSON.parse(readFileSync(path, 'utf8'));
  } catch (error) {
    throw new Failure('no-durations', { path, reason: (error as Error).message });
  }
  const parsed = durationsSchema.safeParse(value);
  if (!parsed.success)
    throw new Failure('no-durations', { path, reason: 'expected an object that maps lab names to seconds' });
  return new Map(Object.entries(parsed.data).map(([lab, seconds]) => [lab, seconds * 1000]));
}
