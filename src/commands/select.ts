import { statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Failure } from '../failure.ts';
import { type LabOptions, loadLab } from '../library/load-lab.ts';
import { warnDeprecatedInPattern } from '../output/deprecation-warnings.ts';
import { DURATIONS, readDurations } from '../report/durations.ts';
import { byLab } from '../report/history.ts';
import { type LastRun, lastRuns, runsIn } from '../report/last-runs.ts';
import { readReports } from '../report/read.ts';
import type { ShardManifest } from '../report/shard-file.ts';
import { divide, type Shard } from '../report/shards.ts';
import { grepLab } from '../scenario/grep.ts';

/** A lab to test: its command-line argument and overrides. */
export interface TestTarget extends LabOptions {
  readonly argument: string;
  /** The label of its matrix cell. */
  readonly cell?: string;
  readonly timeout: number;
}

/** Options that filter labs and steps. */
export interface TestSelection {
  readonly grep?: RegExp;
  readonly shard?: Shard;
  readonly durations?: string;
  readonly lastFailed?: boolean;
  readonly failedIn?: string;
  /** The `--on` target. Remote runs use the durations to decide which labs start first. */
  readonly on?: string;
}

/** Returns the labs selected by `--last-failed` or `--failed-in`, or undefined if neither is set. */
export function failedEarlier({ lastFailed, failedIn }: TestSelection): readonly LastRun[] | undefined {
  if (!lastFailed && failedIn === undefined) return undefined;
  const runs = failedIn === undefined ? lastRuns(resolve()) : runsIn(byLab(readReports(failedIn)));
  return runs.filter((run) => !run.passed);
}

/** Applies the filters and sharding. Does not need an engine. */
export function select(
  wanted: readonly TestTarget[],
  selection: TestSelection,
  failed: readonly LastRun[] | undefined,
): { readonly wanted: readonly TestTarget[]; readonly divided?: ShardManifest } {
  const { grep, shard } = selection;
  if (grep) warnDeprecatedInPattern(grep);
  if (selection.durations !== undefined && !shard && selection.on === undefined)
    throw new Failure('durations-without-shard', {});
  if (!grep && !shard && !failed) return { wanted };
  const named = wanted.map((w) => ({ w, ...known(w) }));
  const left = named
    .filter(({ name }) => !failed || failed.some((run) => run.lab === name))
    .filter(({ lab }) => !grep || !lab || grepLab(lab, grep));
  if (grep && left.length === 0 && named.length > 0)
    throw new Failure('nothing-matches', { pattern: grep.source, labs: named.length });
  if (!shard) return { wanted: left.map(({ w }) => w) };
  const all = left.map(({ name }) => name).sort();
  const labs = divide(all, shard.of, durations(selection.durations))[shard.index - 1] ?? [];
  return {
    wanted: left.filter(({ name }) => labs.includes(name)).map(({ w }) => w),
    divided: { shard, labs, all },
  };
}

/** Returns a target's instance name, and its lab if the file can be loaded. A running lab may have no file. */
function known(wanted: TestTarget): { readonly name: string; readonly lab?: ReturnType<typeof loadLab> } {
  try {
    const lab = loadLab(wanted.argument, wanted);
    return { name: lab.name, lab };
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    return { name: wanted.name ?? wanted.argument };
  }
}

/**
 * Returns the recorded duration of each lab in milliseconds. Local run history is ignored, so that all machines shard
 * alike.
 */
export function durations(path: string | undefined): ReadonlyMap<string, number> {
  if (path !== undefined) return readDurations(path);
  const usual = join('labs', DURATIONS);
  return statSync(usual, { throwIfNoEntry: false }) ? readDurations(usual) : new Map();
}
