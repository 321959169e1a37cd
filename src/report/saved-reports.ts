import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import * as z from 'zod';
import { getStateFolder } from '../core/util/folders.ts';
import { groupBy, sum } from '../core/util/lists.ts';
import { ensureFolder, PRIVATE_MODES } from '../core/util/safe-files.ts';
import { attempt, isFolder } from '../core/util/safe-read.ts';
import { buildRunHistory, type Report } from '../verify/results/history.ts';

/** Limits for the reports of runs without `--report`. The newest one is kept whatever its size. */
export const MAX_SAVED_REPORTS = 20;
export const MAX_SAVED_BYTES = 200_000_000;
/** A report of the last day is kept beyond those limits, up to this total. */
export const MAX_RECENT_BYTES = 2_000_000_000;
const RECENT_AGE_MS = 24 * 3_600_000;
/** Leaves time to read the report of a run that ended together with others. */
const MIN_AGE_MS = 60_000;
/** A report that is still unfinished after this time belongs to a process that was killed. */
const ABANDONED_AGE_MS = 7 * 24 * 3_600_000;
/** Marks a report as finished and holds its size in bytes. */
const SIZE_FILE = '.size';

/** `tests.json` stores each lab's latest outcome per working directory. */
function getStatePath(name: 'reports' | 'last-report' | 'tests.json'): string {
  return join(getStateFolder(), name);
}

/** Creates an empty report folder in the user's state folder. Call `finishSavedReport` after writing to it. */
export function createSavedReport(): string {
  ensureFolder(getStatePath('reports'), PRIVATE_MODES.folder);
  return mkdtempSync(join(getStatePath('reports'), 'run-'));
}

/** Marks a report as finished, and removes the oldest finished reports that exceed the limits. */
export function finishSavedReport(folder: string): void {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  writeFileSync(join(folder, SIZE_FILE), String(sum(names.map((name) => statSync(join(folder, name)).size))));
  removeExpiredReports(getStatePath('reports'));
}

function removeExpiredReports(parent: string): void {
  const reports = readdirSync(parent).map((name) => inspectReport(join(parent, name)));
  const sizes: number[] = [];
  for (const { folder, ageMs, bytes } of reports.sort((a, b) => a.ageMs - b.ageMs)) {
    if (bytes !== undefined) sizes.push(bytes);
    const exceedsLimits =
      ageMs < RECENT_AGE_MS
        ? sum(sizes) > MAX_RECENT_BYTES
        : sizes.length > MAX_SAVED_REPORTS || sum(sizes) > MAX_SAVED_BYTES;
    const isExpired = bytes === undefined ? ageMs > ABANDONED_AGE_MS : ageMs > MIN_AGE_MS && exceedsLimits;
    if (isExpired) rmSync(folder, { recursive: true, force: true });
  }
}

/** `bytes` is absent if the report is unfinished, or if another process is removing it. */
function inspectReport(folder: string): { readonly folder: string; readonly ageMs: number; readonly bytes?: number } {
  const getAgeMs = (path: string) => Date.now() - (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Date.now());
  const sizeFile = join(folder, SIZE_FILE);
  const size = attempt(() => readFileSync(sizeFile, 'utf8'));
  if (size === undefined) return { folder, ageMs: getAgeMs(folder) };
  return { folder, bytes: Number(size), ageMs: getAgeMs(sizeFile) };
}

/** Records the report folder of the run that ended last. A concurrent reader gets either the old or the new one. */
export function setLastReport(folder: string): void {
  ensureFolder(getStateFolder(), PRIVATE_MODES.folder);
  const draft = `${getStatePath('last-report')}.${process.pid}`;
  writeFileSync(draft, resolve(folder));
  renameSync(draft, getStatePath('last-report'));
}

/** Returns the report folder of the run that ended last, if it still exists. */
export function findLastReport(): string | undefined {
  const folder = attempt(() => readFileSync(getStatePath('last-report'), 'utf8'));
  return folder && attempt(() => isFolder(folder)) ? folder : undefined;
}

const stateSchema = z.record(z.string(), z.record(z.string(), z.object({ argument: z.string(), passed: z.boolean() })));

/** The outcome of a lab's most recent test. */
export interface LastRun {
  /** The name under which it ran. */
  readonly lab: string;
  /** The command-line argument that selected it. */
  readonly argument: string;
  readonly passed: boolean;
}

/** The state is empty if its file is missing, or was written by another version. */
function readState(): z.infer<typeof stateSchema> {
  return attempt(() => stateSchema.parse(JSON.parse(readFileSync(getStatePath('tests.json'), 'utf8')))) ?? {};
}

/** Returns the latest outcomes of the labs tested from `folder`. */
export function readLastRuns(folder: string): readonly LastRun[] {
  return Object.entries(readState()[folder] ?? {}).map(([lab, run]) => ({ lab, ...run }));
}

/** A lab passed only if all its runs passed. Skipped labs keep their earlier outcome. */
export function toLastRuns(reports: readonly Report[]): readonly LastRun[] {
  const tested = [...groupBy(reports, ({ lab }) => lab)].filter(([, [first]]) => first.skipReason === undefined);
  return tested.map(([lab, runs]) => {
    const passed = buildRunHistory(runs).runs.every((verdict) => verdict === 'passed');
    return { lab, argument: runs[0].file, passed };
  });
}

/** Records the outcomes of labs tested from `folder`. Returns an error message on failure. */
export function saveLastRuns(folder: string, runs: readonly LastRun[]): string | undefined {
  const state = readState();
  const updates = Object.fromEntries(runs.map(({ lab, argument, passed }) => [lab, { argument, passed }]));
  state[folder] = { ...state[folder], ...updates };
  try {
    ensureFolder(getStateFolder());
    writeFileSync(getStatePath('tests.json'), JSON.stringify(state, null, 1));
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}
