import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import * as z from 'zod';
import { getStateFolder } from '../core/util/folders.ts';
import { groupBy, sum } from '../core/util/lists.ts';
import { ensureFolder, PRIVATE_MODES } from '../core/util/safe-files.ts';
import { attempt, isFolder } from '../core/util/safe-read.ts';
import { buildRunHistory, type Report } from '../verify/results/history.ts';

/** The limit for all reports of runs without `--report`, finished or not. Only those that are in use can exceed it. */
export const MAX_TOTAL_BYTES = 500_000_000;
/** Stricter limits, for which reports of the last day are never removed. */
export const MAX_SAVED_REPORTS = 20;
export const MAX_SAVED_BYTES = 200_000_000;
const RECENT_AGE_MS = 24 * 3_600_000;
/** Leaves time to read the report of a run that ended together with others. */
const MIN_AGE_MS = 60_000;
/** A test records continuously, so an unfinished report that is not written for this long belongs to one that was killed. */
const ABANDONED_AGE_MS = 3_600_000;
const FOLDER_PREFIX = 'run-';
const FINISHED_FILE = '.finished';

/** `tests.json` stores each lab's latest outcome per working directory. */
function getStatePath(name: 'reports' | 'last-report' | 'tests.json'): string {
  return join(getStateFolder(), name);
}

/** Creates an empty report folder in the user's state folder. Call `finishSavedReport` after writing to it. */
export function createSavedReport(): string {
  ensureFolder(getStatePath('reports'), PRIVATE_MODES.folder);
  // A run that is killed removes nothing at its end.
  removeExpiredReports(getStatePath('reports'), findLastReport());
  return mkdtempSync(join(getStatePath('reports'), FOLDER_PREFIX));
}

/** Marks a report as finished, and removes the oldest reports that exceed the limits. */
export function finishSavedReport(folder: string): void {
  writeFileSync(join(folder, FINISHED_FILE), '');
  removeExpiredReports(getStatePath('reports'));
}

/** Keeps `lastReport` in any case. */
function removeExpiredReports(parent: string, lastReport?: string): void {
  // A user may have put a report of their own there.
  const names = readdirSync(parent).filter((name) => name.startsWith(FOLDER_PREFIX));
  const reports = names.map((name) => inspectReport(join(parent, name)));
  const removable = reports.filter(({ isInUse }) => !isInUse).sort((a, b) => a.ageMs - b.ageMs);
  const inUse = reports.filter(({ isInUse }) => isInUse);
  let count = inUse.length;
  let totalBytes = sum(inUse.map(({ bytes }) => bytes));
  for (const { folder, ageMs, bytes } of removable) {
    count++;
    totalBytes += bytes;
    const exceedsLimits =
      ageMs < RECENT_AGE_MS ? totalBytes > MAX_TOTAL_BYTES : count > MAX_SAVED_REPORTS || totalBytes > MAX_SAVED_BYTES;
    if (exceedsLimits && folder !== lastReport) rmSync(folder, { recursive: true, force: true });
  }
}

/** `ageMs` counts from the end of the run, or else from the last write. Another process may be removing the report. */
function inspectReport(folder: string) {
  const stat = (name: string) => attempt(() => statSync(join(folder, name)));
  const names = attempt(() => readdirSync(folder, { recursive: true, encoding: 'utf8' })) ?? [];
  const entries = ['.', ...names].flatMap((name) => stat(name) ?? []);
  const finishedMs = stat(FINISHED_FILE)?.mtimeMs;
  const ageMs = Date.now() - (finishedMs ?? entries.reduce((latestMs, { mtimeMs }) => Math.max(latestMs, mtimeMs), 0));
  const isInUse = ageMs <= (finishedMs === undefined ? ABANDONED_AGE_MS : MIN_AGE_MS);
  return { folder, ageMs, isInUse, bytes: sum(entries.map(({ size }) => size)) };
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
