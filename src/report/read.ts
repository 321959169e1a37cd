import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { upgradeReport } from '../deprecations.ts';
import { countResults } from '../events.ts';
import { Failure } from '../failure.ts';
import type { Report } from './report-types.ts';

/** How many folder levels to search for reports. */
export const DEEP = 4;
/** The report of the largest lab is about 1 MiB. */
const MOST_BYTES = 64 * 1024 * 1024;

const verdict = z.enum(['passed', 'failed', 'inconclusive', 'skipped']);
const result = z.looseObject({
  id: z.string(),
  subject: z.string(),
  step: z.string(),
  verdict,
  expected: z.string().default(''),
  actual: z.string(),
  evidence: z.array(z.string()).default([]),
  ms: z.number().default(0),
  metrics: z.record(z.string(), z.number()).optional(),
  frames: z
    .array(z.object({ segment: z.string(), timeUs: z.number(), unexpected: z.literal(true).optional() }))
    .optional(),
});
/** The fields common to reports of all versions. */
export const REPORT = z.looseObject({
  lab: z.string(),
  file: z.string().optional(),
  source: z.string().default(''),
  started: z.string().default(''),
  ms: z.number().default(0),
  interrupted: z.boolean().default(false),
  error: z.string().optional(),
  errorKind: z.enum(['failed', 'usage', 'environment', 'interrupted']).optional(),
  engine: z.looseObject({
    version: z.string(),
    apiVersion: z.string().default(''),
    kernel: z.string().default(''),
    address: z.string().default(''),
  }),
  nodes: z.array(
    z.looseObject({
      name: z.string().default(''),
      kind: z.string().default(''),
      kernel: z.string(),
      kernelVersion: z.string(),
      driver: z.string().optional(),
    }),
  ),
  software: z.array(z.string()),
  results: z.array(result),
  cell: z.string().optional(),
  run: z.int().min(1).optional(),
  history: z
    .object({
      runs: z.array(z.enum(['passed', 'failed', 'inconclusive', 'error'])),
      flaky: z.boolean(),
      unstableChecks: z.array(z.object({ check: z.string(), step: z.string(), verdicts: z.array(verdict.nullable()) })),
    })
    .optional(),
  retryReasons: z.array(z.string()).default([]),
  cleanupFailures: z.array(z.string()).default([]),
});
/** Counts are recomputed from the results rather than trusted. */
const whole = REPORT.transform((one) => ({ ...one, file: one.file ?? one.lab, counts: countResults(one.results) }));
const file = z.union([whole.transform((one) => [one]), z.array(whole)]);

/**
 * Reads reports from saved `lab test --json` output, a results.json, or a folder tree of reports.
 * @throws Failure if there is no report or a file is invalid.
 */
export function readReports(path: string): readonly Report[] {
  const stat = statSync(path, { throwIfNoEntry: false });
  if (!stat) throw new Failure('no-report', { path, why: 'no such file or folder' });
  if (!stat.isDirectory()) return reportsIn(path);
  const found = resultsBelow(path);
  if (found.length === 0) throw new Failure('no-report', { path, why: 'the folder has no results.json' });
  return found.flatMap(reportsIn);
}

/** Finds results.json files recursively. */
export function resultsBelow(folder: string, deep = DEEP): readonly string[] {
  const entries = readdirSync(folder, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1));
  // Do not descend: a merged report already includes the results of its subfolders.
  if (entries.some((e) => e.isFile() && e.name === 'results.json')) return [join(folder, 'results.json')];
  return entries.flatMap((e) => {
    return e.isDirectory() && deep > 0 ? resultsBelow(join(folder, e.name), deep - 1) : [];
  });
}

/**
 * Reads a file with one report or an array of reports.
 * @throws Failure if it is invalid.
 */
export function reportsIn(path: string): readonly Report[] {
  const stat = statSync(path);
  if (!stat.isFile()) throw new Failure('no-report', { path, why: 'not a regular file' });
  if (stat.size > MOST_BYTES)
    throw new Failure('no-report', { path, why: `the file is larger than ${MOST_BYTES} bytes` });
  let value: unknown;
  try {
    value = JSON.parse(readFileSync(path, 'utf8'));
  } catch {
    throw new Failure('no-report', { path, why: 'not valid JSON' });
  }
  const parsed = file.safeParse(Array.isArray(value) ? value.map(upgradeReport) : upgradeReport(value));
  // The cast is safe because JSON has no undefined values. Unknown keys are passed through.
  if (parsed.success) return parsed.data as readonly unknown[] as readonly Report[];
  throw new Failure('no-report', { path, why: 'not in the format written by `lab test --json` or `--report`' });
}
