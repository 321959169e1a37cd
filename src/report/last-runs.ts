import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import * as z from 'zod';
import { ensureFolder } from '../core/util/safe-files.ts';
import { getStateFolder } from '../core/util/state-folder.ts';
import { buildRunHistory } from '../verify/results/history.ts';
import type { Report } from '../verify/results/report-types.ts';

const stateSchema = z.record(
  z.string(),
  z.record(z.string(), z.object({ argument: z.string(), passed: z.boolean(), at: z.string() })),
);

/** The outcome of a lab's most recent test. */
export interface LastRun {
  /** The name under which it ran. */
  readonly lab: string;
  /** The command-line argument that selected it. */
  readonly argument: string;
  readonly passed: boolean;
}

/** The file stores each lab's latest outcome per working directory. */
function getStateFile(): string {
  return join(getStateFolder(), 'tests.json');
}

function readState(): z.infer<typeof stateSchema> {
  try {
    return stateSchema.parse(JSON.parse(readFileSync(getStateFile(), 'utf8')));
  } catch {
    return {}; // missing, or written by another version
  }
}

/** Returns the latest outcomes of the labs tested from `folder`. */
export function readLastRuns(folder: string): readonly LastRun[] {
  return Object.entries(readState()[folder] ?? {}).map(([lab, run]) => ({ lab, ...run }));
}

/** Takes reports grouped by lab. A lab passed only if all its runs passed. Skipped labs keep their earlier outcome. */
export function toLastRuns(reports: readonly (readonly Report[])[]): readonly LastRun[] {
  return reports.flatMap((runs) => {
    const [first] = runs;
    if (!first || first.skipReason !== undefined) return [];
    return { lab: first.lab, argument: first.file, passed: buildRunHistory(runs).runs.every((r) => r === 'passed') };
  });
}

/** Records the outcomes of labs tested from `folder`. Returns an error message on failure. */
export function saveLastRuns(folder: string, runs: readonly LastRun[]): string | undefined {
  const timestamp = new Date().toISOString();
  const state = readState();
  const updates = Object.fromEntries(
    runs.map(({ lab, argument, passed }) => [lab, { argument, passed, at: timestamp }]),
  );
  try {
    ensureFolder(dirname(getStateFile()));
    writeFileSync(getStateFile(), JSON.stringify({ ...state, [folder]: { ...state[folder], ...updates } }, null, 1));
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}
