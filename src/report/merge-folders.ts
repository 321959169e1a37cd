import { existsSync, readdirSync, readFileSync, realpathSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve, sep } from 'node:path';
import { upgradeEvent } from '../deprecations.ts';
import { Failure } from '../failure.ts';
import { makeFolder } from '../own-file.ts';
import { copyRestricted, getDerivedModes, listRegularFiles } from '../permissions.ts';
import { visibleJson } from '../visible.ts';
import { DURATIONS, durationsOf, formatDurations } from './durations.ts';
import { folderOf, type MergedReports, merge, mismatch, oddNames, type StoredReport } from './merge.ts';
import { DEEP, reportsIn } from './read.ts';
import { junit } from './report.ts';
import type { Report } from './report-types.ts';
import { readShard, type ShardManifest } from './shard-file.ts';

/**
 * Reads and merges report folders.
 * @throws Failure if a folder has no report, or the shards do not belong together.
 */
export function readMerged(folders: readonly string[]): MergedReports {
  const all = folders.map((folder) => {
    const path = resolve(folder);
    if (!statSync(path, { throwIfNoEntry: false })?.isDirectory())
      throw new Failure('no-report', { path: folder, why: 'no such folder' });
    const found = below(path, DEEP);
    if (found.kept.length === 0 && found.shards.length === 0)
      throw new Failure('no-report', { path: folder, why: 'the folder has no results.json' });
    return found;
  });
  // Deduplicate: a folder may be listed twice, or together with its parent.
  const kept = [
    ...new Map(all.flatMap((f) => f.kept).map((k) => [JSON.stringify([k.folder, k.report.lab]), k])).values(),
  ];
  const shards = all.flatMap((f) => f.shards);
  const why =
    mismatch(shards) ?? oddNames(kept.map((k) => k.report)).map((name) => `"${name}" is not a valid lab name`)[0];
  if (why !== undefined) throw new Failure('reports-differ', { why });
  return merge(kept, shards);
}

/** Finds reports and shard manifests recursively, stopping at any folder that has a results.json. */
function below(folder: string, deep: number): { kept: readonly StoredReport[]; shards: readonly ShardManifest[] } {
  const own = readShard(folder);
  const shards = own ? [own] : [];
  const path = join(folder, 'results.json');
  if (existsSync(path)) {
    const [first, ...rest] = reportsIn(path);
    const merged = rest.length > 0 || (first !== undefined && existsSync(join(folder, folderOf(first))));
    const kept = first ? [first, ...rest].map((report) => ({ report, folder: at(folder, report, merged) })) : [];
    return { kept, shards };
  }
  const folders = readdirSync(folder, { withFileTypes: true }).filter((e) => e.isDirectory() && deep > 0);
  const inside = folders.map((e) => below(join(folder, e.name), deep - 1));
  return { kept: inside.flatMap((f) => f.kept), shards: [...shards, ...inside.flatMap((f) => f.shards)] };
}

function at(folder: string, report: Report, merged: boolean): string {
  return merged ? join(folder, folderOf(report)) : folder;
}

/** Writes a merged report to a new or empty folder. Returns the reports it contains. */
export function writeMerged(out: string, { kept, missing }: MergedReports): readonly Report[] {
  const entries = existsSync(out) ? readdirSync(out) : [];
  if (entries.length > 0) throw new Failure('folder-not-empty', { folder: out });
  const reports = [...kept.map((k) => k.report), ...missing].sort((a, b) =>
    a.lab < b.lab ? -1 : a.lab > b.lab ? 1 : 0,
  );
  // A merged report that was saved without evidence has its results in the parent folder.
  const sources = kept.flatMap(({ folder }) => listRegularFiles(existsSync(folder) ? folder : dirname(folder)));
  const modes = getDerivedModes(sources, out);
  const options = { mode: modes.file, flag: 'wx' };
  makeFolder(out, modes.folder);
  for (const { report, folder } of kept) {
    if (!existsSync(folder)) continue; // the report has no saved evidence
    copyRestricted(realpathSync(folder), join(out, folderOf(report)), modes);
  }
  writeFileSync(join(out, 'results.json'), visibleJson(reports, 2), options);
  writeFileSync(join(out, 'junit.xml'), junit(reports), options);
  writeFileSync(join(out, 'events.ndjson'), events(kept), options);
  const lasted = durationsOf(kept.map((k) => k.report));
  writeFileSync(join(out, DURATIONS), formatDurations(lasted), options);
  return reports;
}

/** Merges the events of all runs chronologically, tagging each with its report folder. */
function events(kept: readonly StoredReport[]): string {
  const lines = kept.flatMap(({ report, folder }) => {
    const path = join(folder, 'events.ndjson');
    if (!existsSync(path)) return [];
    return readFileSync(path, 'utf8')
      .split('\n')
      .flatMap((line) => eventOf(line, folderOf(report).replaceAll(sep, '/')));
  });
  return lines
    .sort((a, b) => (a.at < b.at ? -1 : a.at > b.at ? 1 : 0))
    .map((line) => `${visibleJson(line)}\n`)
    .join('');
}

/** Skips invalid lines, such as the truncated last line of a killed run. */
function eventOf(line: string, report: string): readonly { readonly at: string; readonly report: string }[] {
  try {
    const event = upgradeEvent(JSON.parse(line)) as { readonly at: string } | null;
    return event && typeof event.at === 'string' ? [{ ...event, report }] : [];
  } catch {
    return [];
  }
}
