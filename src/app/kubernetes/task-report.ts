// How a task's report folder gets to the user: as one line of the pod's log, which needs no shared storage.

import { writeFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import * as z from 'zod';
import { environmentError } from '../../core/errors/failure.ts';
import { encodePcap, type Frame } from '../../core/net/pcap.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { ensureFolder } from '../../core/util/safe-files.ts';
import { attempt, formatFileSize, isFile, listFolder, statPath, walkFiles } from '../../core/util/safe-read.ts';
import { toExcerptName } from '../../report/page/frames.ts';
import { readReports } from '../../report/read.ts';
import { SHARD_FILE } from '../../report/shards.ts';
import { readReportFrames } from '../../verify/recording/saved-run.ts';
import { getWorstRunVerdict, type Report } from '../../verify/results/history.ts';
import { MAX_FILE_BYTES, type PackedFile, packedFileSchema, packFile, unpackContent } from './packed-file.ts';

/** Kubernetes rotates a container's log at 10 MiB by default, and then serves only the new file. */
const MAX_PACKED_BYTES = 8 * 1024 * 1024;
const LINE_PREFIX = 'lvslab report: ';
const RESULTS_FILE = 'results.json';
const CAPTURE_SUFFIX = /\.pcap(\.gz)?$/;

/** A relative path that stays in its folder. */
const reportPathSchema = z.string().refine((path) => path.split('/').every((name) => /^\w[^\\\0]*$/.test(name)));

const taskReportSchema = z.object({
  files: z.array(packedFileSchema.extend({ path: reportPathSchema })),
  /** The paths of the files that did not fit. */
  omitted: z.array(z.string()),
});

/** A shard's report folder. */
export type TaskReport = z.infer<typeof taskReportSchema>;

/** A file in the folder of a run, or of one attempt at it. */
interface RunFile {
  readonly source: string;
  readonly reports: readonly Report[];
}

/**
 * Packs a shard's report folder, with as much evidence as fits. A capture that does not fit is reduced to the frames that
 * checks refer to, which is enough for the HTML report but not for a replay.
 * @throws Failure if not even the results fit.
 */
export function packTaskReport(folder: string, maxPackedBytes = MAX_PACKED_BYTES): TaskReport {
  const report: TaskReport = { files: [], omitted: [] };
  let remainingBytes = maxPackedBytes;
  const tryAdd = (file: PackedFile) => {
    const bytes = JSON.stringify(file).length;
    if (bytes > remainingBytes) return false;
    remainingBytes -= bytes;
    report.files.push(file);
    return true;
  };
  const tryAddWhole = (source: string) =>
    (statPath(source)?.size ?? 0) <= MAX_FILE_BYTES && tryAdd(packFile(source, relative(folder, source)));

  const resultsFiles = [...walkFiles(folder)].filter((path) => basename(path) === RESULTS_FILE);
  if (![join(folder, SHARD_FILE), ...resultsFiles].every(tryAddWhole))
    throw environmentError(
      'results-too-large',
      `the results do not fit in the ${formatFileSize(maxPackedBytes)} of a pod's log`,
      'use a smaller --repeat',
    );
  const evidence = resultsFiles.flatMap(listEvidence).sort((a, b) => getRank(a) - getRank(b));
  for (const file of evidence) {
    if (tryAddWhole(file.source)) continue;
    const path = relative(folder, file.source);
    report.omitted.push(path);
    if (CAPTURE_SUFFIX.test(path))
      tryAdd(packFile(file.source, toExcerptName(path.replace(/\.gz$/, '')), buildExcerpt(file)));
  }
  return report;
}

function listEvidence(resultsFile: string): readonly RunFile[] {
  const folder = dirname(resultsFile);
  const reports = readReports(resultsFile);
  const sources = listFolder(folder, undefined).map(({ name }) => join(folder, name));
  return sources.filter((source) => source !== resultsFile && isFile(source)).map((source) => ({ source, reports }));
}

/** Files with a lower rank are sent first: those of runs that did not pass, and within a run the captures last. */
function getRank({ source, reports }: RunFile): number {
  const hasPassed = getWorstRunVerdict(reports) === 'passed';
  return (hasPassed ? 2 : 0) + (CAPTURE_SUFFIX.test(source) ? 1 : 0);
}

/** Returns a pcap with the frames of a capture that checks refer to. */
function buildExcerpt({ source, reports }: RunFile): Buffer {
  const segment = basename(source).replace(CAPTURE_SUFFIX, '');
  const references = reports.flatMap(({ results }) => results).flatMap((result) => result.frames ?? []);
  const timesUs = new Set(references.filter((frame) => frame.segment === segment).map(({ timeUs }) => timeUs));
  const frames: Frame[] = [];
  // A damaged capture is read up to its first error.
  attempt(() => {
    for (const frame of readReportFrames(dirname(source), `${segment}.pcap`))
      if (timesUs.has(frame.timeUs)) frames.push({ ...frame, bytes: Buffer.from(frame.bytes) });
  });
  return encodePcap(frames);
}

/** Returns the line that a task prints. */
export function formatTaskReport(report: TaskReport): string {
  return LINE_PREFIX + JSON.stringify(report);
}

/** Returns undefined unless a pod's log has a complete report. */
export function parseTaskReport(log: string): TaskReport | undefined {
  const line = log.split('\n').findLast((text) => text.startsWith(LINE_PREFIX));
  return line === undefined ? undefined : parseJsonWithSchema(taskReportSchema, line.slice(LINE_PREFIX.length));
}

/**
 * Writes a report into a new folder.
 * @throws Error if a file is damaged.
 */
export function unpackTaskReport({ files }: TaskReport, folder: string): void {
  for (const file of files) {
    const path = join(folder, file.path);
    ensureFolder(dirname(path));
    writeFileSync(path, unpackContent(file), { flag: 'wx', mode: file.mode });
  }
}
