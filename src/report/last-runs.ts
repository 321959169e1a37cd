import { readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import * as z from 'zod';
import { makeFolder } from '../own-file.ts';
import { historyOf } from './history.ts';
import type { Report } from './report-types.ts';

const shape = z.record(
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
function stateFile(): string {
  return join(process.env['XDG_STATE_HOME'] ?? join(homedir(), '.local', 'state'), 'lvslab', 'tests.json');
}

function remembered(): z.infer<typeof shape> {
  try {
    return shape.parse(JSON.parse(readFileSync(stateFile(), 'utf8')));
  } catch {
    return {}; // missing, or written by another version
  }
}

/** Returns the latest outcomes of the labs tested from `folder`. */
export function lastRuns(folder: string): readonly LastRun[] {
  return Object.entries(remembered()[folder] ?? {}).map(([lab, run]) => ({ lab, ...run }));
}

/** Takes reports grouped by lab. A lab passed only if all its runs passed. */
export function runsIn(reports: readonly (readonly Report[])[]): readonly LastRun[] {
  return reports.flatMap((runs) => {
    const [first] = runs;
    if (!first) return [];
    return { lab: first.lab, argument: first.file, passed: historyOf(runs).runs.every((r) => r === 'passed') };
  });
}

/** Records the outcomes of labs tested from `folder`. Returns an error message on failure. */
export function remember(folder: string, runs: readonly LastRun[]): string | undefined {
  const at = new Date().toISOString();
  const all = remembered();
  const here = Object.fromEntries(runs.map(({ lab, argument, passed }) => [lab, { argument, passed, at }]));
  try {
    makeFolder(dirname(stateFile()));
    writeFileSync(stateFile(), JSON.stringify({ ...all, [folder]: { ...all[folder], ...here } }, null, 1));
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}
