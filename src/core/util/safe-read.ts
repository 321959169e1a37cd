import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readdirSync,
  readlinkSync,
  readSync,
  realpathSync,
  type Stats,
  statSync,
} from 'node:fs';
import { isAbsolute, join, relative, resolve, sep } from 'node:path';
import { fail, ok, type Result } from '../errors/result.ts';

/** The content and permissions of a local file. */
export interface FileContent {
  readonly bytes: Buffer;
  /** Permission bits (chmod(2)). */
  readonly mode: number;
}

/** Limits for reading a file. */
export interface ReadLimits {
  /**
   * The real path of the folder that must contain the file once symlinks are resolved. Undefined allows any location.
   */
  readonly rootDir: string | undefined;
  readonly maxBytes: number;
}

/** The read, write and execute bits (inode(7)). A copy has another owner, so it never inherits setuid, setgid or sticky. */
const PERMISSION_MASK = 0o777;
/** Bytes per read call. */
const CHUNK_BYTES = 64 * 1024;

/**
 * Reads a local file that may be untrusted. An error is a phrase to append to the file name, such as `is a FIFO`.
 * Opens only regular files, because opening a device can have side effects. Never blocks (some files in /proc would),
 * and enforces the limit regardless of the reported size. Fails if the path is swapped between the check and the read.
 */
export function readFileSafely(path: string, limits: ReadLimits): Result<FileContent, string> {
  return accessPath(path, () => readRegularFile(path, limits));
}

/** An attempt to read a file or to locate a build. */
export interface PathAccess {
  /** Absolute, but with its symlinks. */
  readonly path: string;
  /** Why it failed, in the form of `readFileSafely`. */
  readonly error: string | undefined;
}

let recordedAccesses: PathAccess[] | undefined;

/** Runs synchronous work, and returns its result with the paths that it gave to `readFileSafely` and `locateCustomBuild`. */
export function recordAccesses<T>(work: () => T): { readonly value: T; readonly accesses: readonly PathAccess[] } {
  const accesses: PathAccess[] = [];
  recordedAccesses = accesses;
  try {
    return { value: work(), accesses };
  } finally {
    recordedAccesses = undefined;
  }
}

function accessPath<T>(path: string, access: () => Result<T, string>): Result<T, string> {
  const result = catchFsError(access);
  recordedAccesses?.push({ path: resolve(path), error: result.ok ? undefined : result.error });
  return result;
}

/** Size limit for a custom build, which is copied into an image. */
const MAX_BUILD_BYTES = 4 * 1024 ** 3;

/**
 * Returns the real path of a custom build. If `rootDir` is given, the build and all of its symlink targets must be
 * inside it. Dangling symlinks are ignored. Errors have the same form as in `readFileSafely`.
 */
export function locateCustomBuild(
  path: string,
  kind: 'file' | 'folder' | 'file or folder',
  rootDir: string | undefined,
): Result<string, string> {
  return accessPath(path, () => {
    const realPath = realpathSync(path);
    if (isOutside(realPath, rootDir)) return fail(describeOutsidePath(realPath));
    const stats = statSync(realPath);
    const isExpected = stats.isFile() ? kind !== 'folder' : stats.isDirectory() && kind !== 'file';
    if (!isExpected) return fail(`is ${describeFileType(stats)}, not a ${kind}`);
    let bytes = 0;
    for (const file of stats.isFile() ? [realPath] : walkFiles(realPath)) {
      const target = attempt(() => realpathSync(file));
      if (target === undefined) continue;
      if (isOutside(target, rootDir))
        return fail(
          `contains a symlink that points outside the lab's folder (${file}); remove it, or use --allow-outside`,
        );
      bytes += statSync(target).size;
      if (bytes > MAX_BUILD_BYTES)
        return fail(`exceeds the size limit for a build (${formatFileSize(MAX_BUILD_BYTES)})`);
    }
    return ok(realPath);
  });
}

/** Recursively yields every entry that is not a folder. */
export function* walkFiles(folder: string): Generator<string> {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) yield* walkFiles(path);
    else yield path;
  }
}

function describeOutsidePath(realPath: string): string {
  return `is outside the lab's folder, at ${realPath}; copy it into the folder, or use --allow-outside`;
}

/** Formats a byte count, for example `1.5 MB`. */
export function formatFileSize(bytes: number): string {
  return `${Number((bytes / 1024 / 1024).toFixed(1))} MB`;
}

function readRegularFile(path: string, { rootDir, maxBytes }: ReadLimits): Result<FileContent, string> {
  const realPath = realpathSync(path);
  if (isOutside(realPath, rootDir)) return fail(describeOutsidePath(realPath));
  const before = lstatSync(realPath);
  if (!before.isFile()) return fail(`is ${describeFileType(before)}, not a file`);
  const fd = openSync(realPath, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW | constants.O_NOCTTY);
  try {
    const opened = fstatSync(fd);
    // The path in /proc is immune to symlink races, but not every system has it.
    const openedPath = attempt(() => readlinkSync(`/proc/self/fd/${fd}`)) ?? realpathSync(path);
    if (opened.dev !== before.dev || opened.ino !== before.ino || openedPath !== realPath)
      return fail('changed while it was being read');
    const bytes = readUpTo(fd, maxBytes + 1);
    const limit = formatFileSize(maxBytes);
    // The size that a file in /proc reports can be wrong.
    const size = opened.size > maxBytes ? formatFileSize(opened.size) : `more than ${limit}`;
    if (bytes.length > maxBytes) return fail(`is ${size}; the limit is ${limit}`);
    return ok({ bytes, mode: opened.mode & PERMISSION_MASK });
  } finally {
    closeSync(fd);
  }
}

function isOutside(path: string, rootDir: string | undefined): boolean {
  const relativePath = relative(rootDir ?? path, path);
  return relativePath === '..' || relativePath.startsWith(`..${sep}`) || isAbsolute(relativePath);
}

/** Returns the result of a call, such as one to the file system, or undefined if it throws. */
export function attempt<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch {
    return undefined;
  }
}

function readUpTo(fd: number, maxBytes: number): Buffer {
  const chunks: Buffer[] = [];
  for (let remaining = maxBytes; remaining > 0; ) {
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, remaining));
    const bytesRead = readSync(fd, chunk, 0, chunk.length, null);
    if (bytesRead === 0) break;
    chunks.push(chunk.subarray(0, bytesRead));
    remaining -= bytesRead;
  }
  return Buffer.concat(chunks);
}

function describeFileType(stats: Stats): string {
  if (stats.isFile()) return 'a file';
  if (stats.isDirectory()) return 'a folder';
  if (stats.isFIFO()) return 'a FIFO';
  if (stats.isSocket()) return 'a socket';
  if (stats.isCharacterDevice() || stats.isBlockDevice()) return 'a device';
  return 'a special file';
}

const FS_ERRORS: Readonly<Record<string, string>> = {
  ENOENT: 'does not exist',
  ENOTDIR: 'does not exist',
  ELOOP: 'is a symbolic link loop',
  EACCES: 'cannot be read: permission denied',
  EPERM: 'cannot be read: permission denied',
  ENAMETOOLONG: 'has a name that is too long',
  EAGAIN: 'has no data to read; reading it would block',
};

function catchFsError<T>(call: () => Result<T, string>): Result<T, string> {
  try {
    return call();
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException;
    return fail(FS_ERRORS[code] ?? `cannot be read: ${message}`);
  }
}

/** Returns whether a path is a regular file, or a link to one. */
export function isFile(path: string): boolean {
  return tryStat(path)?.isFile() ?? false;
}

/** Stats a path, following symlinks. Returns undefined on failure. */
export function tryStat(path: string): Stats | undefined {
  return attempt(() => statSync(path));
}
