import { existsSync, readdirSync, readFileSync, realpathSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve, sep } from 'node:path';
import { Failure } from '../core/errors/failure.ts';
import { toPrintableJson } from '../core/text/escape.ts';
import { copyRestricted, getDerivedModes, listRegularFiles } from '../core/util/permissions.ts';
import { ensureFolder } from '../core/util/safe-files.ts';
import { formatJunit } from '../verify/results/report.ts';
import type { Report } from '../verify/results/report-types.ts';
import { DURATIONS_FILE, formatDurations, getLabDurationsMs } from './durations.ts';
import {
  compareStrings,
  findInvalidLabNames,
  findShardMismatch,
  getReportSubfolder,
  type MergedReports,
  mergeStoredReports,
  type StoredReport,
} from './merge.ts';
import { MAX_REPORT_DEPTH, readReportFile } from './read.ts';
import { readShardManifest, type ShardManifest } from './shard-file.ts';

/**
 * Reads and merges report folders.
 * @throws Failure if a folder has no report, or the shards do not belong together.
 */
export function mergeReportFolders(folders: readonly string[]): MergedReports {
  const scans = folders.map((folder) => {
    const path = resolve(folder);
    if (!statSync(path, { throwIfNoEntry: false })?.isDirectory())
      throw new Failure('no-report', { path: folder, reason: 'no such folder' });
    const found = scanFolder(path, MAX_REPORT_DEPTH);
    if (found.stored.length === 0 && found.shards.length === 0)
      throw new Failure('no-report', { path: folder, reason: 'the folder has no results.json' });
    return found;
  });
  // Deduplicate: a folder may be listed twice, or together with its parent.
  const stored = [
    ...new Map(scans.flatMap((f) => f.stored).map((k) => [JSON.stringify([k.folder, k.report.lab]), k])).values(),
  ];
  const shards = scans.flatMap((f) => f.shards);
  const reason =
    findShardMismatch(shards) ??
    findInvalidLabNames(stored.map((k) => k.report)).map((name) => `"${name}" is not a valid lab name`)[0];
  if (reason !== undefined) throw new Failure('reports-differ', { reason });
  return mergeStoredReports(stored, shards);
}

/** Finds reports and shard manifests recursively, stopping at any folder that has a results.json. */
function scanFolder(
  folder: string,
  depth: number,
): { stored: readonly StoredReport[]; shards: readonly ShardManifest[] } {
  const manifest = readShardManifest(folder);
  const shards = manifest ? [manifest] : [];
  const path = join(folder, 'results.json');
  if (existsSync(path)) {
    const [first, ...rest] = readReportFile(path);
    const isMerged = rest.length > 0 || (first !== undefined && existsSync(join(folder, getReportSubfolder(first))));
    const stored = first
      ? [first, ...rest].map((report) => ({ report, folder: getEvidenceFolder(folder, report, isMerged) }))
      : [];
    return { stored, shards };
  }
  const folders = readdirSync(folder, { withFileTypes: true }).filter((e) => e.isDirectory() && depth > 0);
  const children = folders.map((e) => scanFolder(join(folder, e.name), depth - 1));
  return { stored: children.flatMap((f) => f.stored), shards: [...shards, ...children.flatMap((f) => f.shards)] };
}

function getEvidenceFolder(folder: string, report: Report, isMerged: boolean): string {
  return isMerged ? join(folder, getReportSubfolder(report)) : folder;
}

/** Writes a merged report to a new or empty folder. Returns the reports it contains. */
export function writeMergedFolder(out: string, { stored, missing }: MergedReports): readonly Report[] {
  const entries = existsSync(out) ? readdirSync(out) : [];
  if (entries.length > 0) throw new Failure('folder-not-empty', { folder: out });
  const reports = [...stored.map((k) => k.report), ...missing].sort((a, b) => compareStrings(a.lab, b.lab));
  // A merged report that was saved without evidence has its results in the parent folder.
  const sources = stored.flatMap(({ folder }) => listRegularFiles(existsSync(folder) ? folder : dirname(folder)));
  const modes = getDerivedModes(sources, out);
  const options = { mode: modes.file, flag: 'wx' };
  ensureFolder(out, modes.folder);
  for (const { report, folder } of stored) {
    if (!existsSync(folder)) continue; // the report has no saved evidence
    copyRestricted(realpathSync(folder), join(out, getReportSubfolder(report)), modes);
  }
  writeFileSync(join(out, 'results.json'), toPrintableJson(reports, 2), options);
  writeFileSync(join(out, 'junit.xml'), formatJunit(reports), options);
  writeFileSync(join(out, 'events.ndjson'), mergeEventLogs(stored), options);
  const durations = getLabDurationsMs(stored.map((k) => k.report));
  writeFileSync(join(out, DURATIONS_FILE), formatDurations(durations), options);
  return reports;
}

/** Merges the events of all runs chronologically, tagging each with its report folder. */
function mergeEventLogs(stored: readonly StoredReport[]): string {
  const lines = stored.flatMap(({ report, folder }) => {
    const path = join(folder, 'events.ndjson');
    if (!existsSync(path)) return [];
    return readFileSync(path, 'utf8')
      .split('\n')
      .flatMap((line) => parseEventLine(line, getReportSubfolder(report).replaceAll(sep, '/')));
  });
  return lines
    .sort((a, b) => compareStrings(a.at, b.at))
    .map((line) => `${toPrintableJson(line)}\n`)
    .join('');
}

/** Skips invalid lines, such as the truncated last line of a killed run. */
function parseEventLine(line: string, report: string): readonly { readonly at: string; readonly report: string }[] {
  try {
    const event = JSON.parse(line) as { readonly at: string } | null;
    return event && typeof event.at === 'string' ? [{ ...event, report }] : [];
  } catch {
    return [];
  }
}
