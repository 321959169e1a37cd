// What a job's tasks get from the user's machine. It travels in a Secret, because the files may contain passwords and keys.

import { chmodSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import * as z from 'zod';
import { commandError, environmentError, type Failure } from '../../core/errors/failure.ts';
import { ensureFolder } from '../../core/util/safe-files.ts';
import {
  attempt,
  formatFileSize,
  getRealPath,
  isFile,
  listFolder,
  type PathAccess,
  pathExists,
  statPath,
  walkFiles,
} from '../../core/util/safe-read.ts';
import { toDisplayPath } from '../../programs/common/notes.ts';
import {
  MAX_FILE_BYTES,
  type PackedFile,
  packedFileSchema,
  packFile,
  readWholeFile,
  unpackContent,
} from './packed-file.ts';

/** The most data that Kubernetes stores in a Secret. */
const MAX_SECRET_BYTES = 1024 * 1024;

const inputSchema = z.object({
  /** The name of each task's lab in the report, by task index. */
  labs: z.array(z.string()).readonly(),
  /** The command line of `lab test`, without the options of a shard. */
  args: z.array(z.string()).readonly(),
  /** The working directory. */
  folder: z.string(),
  environment: z.record(z.string(), z.string()),
  /** The digests that `lab images push` recorded. */
  pushedDigests: z.record(z.string(), z.string()),
  /** The user's files, at their real paths. */
  files: z.array(packedFileSchema).readonly(),
  /** The symbolic links that lead to them, with the real path of each. */
  links: z.record(z.string(), z.string()),
});

/** Everything that a task needs to repeat the user's command. */
export type JobInput = z.infer<typeof inputSchema>;

/** Files, and the links to them. */
export type JobFiles = Pick<JobInput, 'files' | 'links'>;

/**
 * Packs the files that were read, and those in the builds that were located.
 * @throws Failure if they are too large, or one that exists could not be read.
 */
export function packAccessedFiles(accesses: readonly PathAccess[]): JobFiles {
  const usedPaths = new Set(accesses.filter(({ error }) => error === undefined).map(({ path }) => path));
  // A task would take such a file for a missing one, and could come to another verdict.
  const unreadable = accesses.find(({ path }) => !usedPaths.has(path) && attempt(() => isFile(path)));
  if (unreadable)
    throw commandError(`cannot send a file to the cluster: ${toDisplayPath(unreadable.path)} ${unreadable.error}`);

  const paths = [...usedPaths].flatMap((path) => (isFile(path) ? [path] : [...walkFiles(path)].filter(isFile)));
  const realPaths = [...new Set(paths.map((path) => getRealPath(path)))];
  const totalBytes = realPaths.reduce((sum, path) => sum + (statPath(path)?.size ?? 0), 0);
  if (totalBytes > MAX_FILE_BYTES) throw createTooLargeFailure(realPaths, formatFileSize(totalBytes));
  return { files: realPaths.map((path) => packFile(path)), links: Object.fromEntries(paths.flatMap(listLinks)) };
}

/** Lists the symbolic links among the parts of an absolute path, each with its real path. */
function listLinks(path: string): readonly (readonly [link: string, target: string])[] {
  const links: [string, string][] = [];
  let realPath: string = sep;
  for (const name of path.split(sep)) {
    const entry = join(realPath, name);
    realPath = getRealPath(entry);
    if (realPath !== entry) links.push([entry, realPath]);
  }
  return links;
}

function createTooLargeFailure(paths: readonly string[], size: string): Failure {
  const largest = paths
    .map((path) => ({ path, bytes: statPath(path)?.size ?? 0 }))
    .sort((a, b) => b.bytes - a.bytes)
    .slice(0, 3)
    .map(({ path, bytes }) => `\n  ${toDisplayPath(path)} (${Math.ceil(bytes / 1024)} kB)`);
  return commandError(
    `the files of this test are too large for --on kubernetes: they take ${size}, and a Secret holds ${formatFileSize(MAX_SECRET_BYTES)} of compressed files. The largest are:${largest.join('')}`,
    "test fewer labs, put large files in a node's `image`, or run `lab test --shard I/N` on machines that have the files",
  );
}

/** @throws Failure if the input does not fit in a Secret. */
export function encodeJobInput(input: JobInput): Buffer {
  const bytes = gzipSync(JSON.stringify(input));
  if (bytes.length <= MAX_SECRET_BYTES) return bytes;
  const paths = input.files.map(({ path }) => path);
  throw createTooLargeFailure(paths, `${Math.ceil(bytes.length / 1024)} kB when compressed`);
}

/** @throws Failure if the file is missing, or was not written by `encodeJobInput`. */
export function readJobInput(file: string): JobInput {
  try {
    return inputSchema.parse(JSON.parse(gunzipSync(readWholeFile(file)).toString()));
  } catch (error) {
    const reason = error instanceof z.ZodError ? 'it has another format' : (error as Error).message;
    throw commandError(`cannot read the job from ${file}: ${reason}`, 'start tasks with `lab test --on kubernetes`');
  }
}

/**
 * Creates the user's files at their original paths, so that every path in them and in the command line means the same.
 * @throws Failure if another file is in the way. It is never replaced.
 */
export function restoreFiles({ files, links }: JobFiles): void {
  for (const file of files) restoreFile(file);
  for (const [path, target] of Object.entries(links)) restoreLink(path, target);
}

function restoreFile(file: PackedFile): void {
  const { path, mode } = file;
  const bytes = unpackContent(file);
  if (isFile(path) && readWholeFile(path).equals(bytes)) return;
  if (pathExists(path)) throw createConflictFailure(path);
  ensureFolder(dirname(path));
  writeFileSync(path, bytes, { flag: 'wx', mode });
  chmodSync(path, mode); // regardless of the umask
}

function restoreLink(path: string, target: string): void {
  ensureFolder(dirname(path));
  if (!pathExists(path)) symlinkSync(target, path);
  if (!pathExists(path) || getRealPath(path) === target) return;
  if (isFile(path)) throw createConflictFailure(path);
  // The image has a folder where the user's machine has a link, such as /tmp on macOS.
  for (const { name } of listFolder(target, undefined)) restoreLink(join(path, name), join(target, name));
}

function createConflictFailure(path: string): Failure {
  return environmentError(
    'file-in-the-way',
    `cannot create ${path}, because the pod has another file there`,
    "copy the file into the lab's folder",
  );
}
