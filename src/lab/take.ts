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
import { isAbsolute, join, relative, sep } from 'node:path';
import { fail, ok, type Result } from '../result.ts';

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
  readonly within: string | undefined;
  readonly most: number;
}

/** The read, write and execute bits (inode(7)). A copy has another owner, so it never inherits setuid, setgid or sticky. */
const PERMISSIONS = 0o777;
/** Bytes per read call. */
const CHUNK = 64 * 1024;

/**
 * Reads a local file that may be untrusted. An error is a phrase to append to the file name, such as `is a FIFO`.
 * Opens only regular files, because opening a device can have side effects. Never blocks (some files in /proc would),
 * and enforces the limit regardless of the reported size. Fails if the path is swapped between the check and the read.
 */
export function takeFile(path: string, bounds: ReadLimits): Result<FileContent, string> {
  try {
    return take(path, bounds);
  } catch (error) {
    return fail(refusalOf(error as NodeJS.ErrnoException));
  }
}

/** Size limit for a custom build, which is copied into an image. */
const MOST_OF_A_BUILD = 4 * 1024 ** 3;

/**
 * Returns the real path of a custom build. If `rootDir` is given, the build and all of its symlink targets must be
 * inside it. Dangling symlinks are ignored. Errors have the same form as in `readFileSafely`.
 */
export function findBuild(
  path: string,
  kind: 'file' | 'folder' | 'file or folder',
  within: string | undefined,
): Result<string, string> {
  try {
    const real = realpathSync(path);
    if (within !== undefined && !lies(real, within)) return fail(outside(real));
    const there = statSync(real);
    const is = toBuildKind(there);
    if (is === undefined || !kind.includes(is)) return fail(`is ${kindOf(there)}, not a ${kind}`);
    let bytes = 0;
    for (const file of is === 'file' ? [real] : filesBelow(real)) {
      const at = leadsTo(file);
      if (at === undefined) continue;
      if (within !== undefined && !lies(at, within))
        return fail(
          `contains a symlink that points outside the lab's folder (${file}); remove it, or use --allow-outside`,
        );
      const { size } = statSync(at);
      bytes += size;
      if (bytes > MOST_OF_A_BUILD) return fail(`exceeds the size limit for a build (${megabytes(MOST_OF_A_BUILD)})`);
    }
    return ok(real);
  } catch (error) {
    return fail(refusalOf(error as NodeJS.ErrnoException));
  }
}

function toBuildKind(stats: Stats): 'file' | 'folder' | undefined {
  if (stats.isFile()) return 'file';
  return stats.isDirectory() ? 'folder' : undefined;
}

/** Recursively yields every entry that is not a folder. */
function* filesBelow(folder: string): Generator<string> {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) yield* filesBelow(path);
    else yield path;
  }
}

/** Resolves symlinks. Returns undefined for a dangling link. */
function leadsTo(link: string): string | undefined {
  try {
    return realpathSync(link);
  } catch {
    return undefined;
  }
}

function outside(real: string): string {
  return `is outside the lab's folder, at ${real}; copy it into the folder, or use --allow-outside`;
}

/** Formats a byte count, for example `1.5 MB`. */
export function megabytes(bytes: number): string {
  return `${Number((bytes / 1024 / 1024).toFixed(1))} MB`;
}

function take(path: string, { within, most }: ReadLimits): Result<FileContent, string> {
  const real = realpathSync(path);
  if (within !== undefined && !lies(real, within)) return fail(outside(real));
  const before = lstatSync(real);
  if (!before.isFile()) return fail(`is ${kindOf(before)}, not a file`);
  const fd = openSync(real, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW | constants.O_NOCTTY);
  try {
    const opened = fstatSync(fd);
    if (opened.dev !== before.dev || opened.ino !== before.ino || (pathOf(fd) ?? realpathSync(path)) !== real)
      return fail('changed while it was being read');
    const bytes = readUpTo(fd, most + 1);
    if (bytes.length > most) return fail(`is ${sizeOf(opened, most)}; the limit is ${megabytes(most)}`);
    return ok({ bytes, mode: opened.mode & PERMISSIONS });
  } finally {
    closeSync(fd);
  }
}

/** Returns the path of an open file, which is immune to symlink races. Returns undefined on systems without /proc. */
function pathOf(fd: number): string | undefined {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`);
  } catch {
    return undefined;
  }
}

function lies(path: string, folder: string): boolean {
  const way = relative(folder, path);
  return way !== '..' && !way.startsWith(`..${sep}`) && !isAbsolute(way);
}

function readUpTo(fd: number, most: number): Buffer {
  const chunks: Buffer[] = [];
  for (let left = most; left > 0; ) {
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK, left));
    const got = readSync(fd, chunk, 0, chunk.length, null);
    if (got === 0) break;
    chunks.push(chunk.subarray(0, got));
    left -= got;
  }
  return Buffer.concat(chunks);
}

/** Formats the size that a file reports, which can be wrong for files in /proc. */
function sizeOf(stats: Stats, most: number): string {
  return stats.size > most ? megabytes(stats.size) : `more than ${megabytes(most)}`;
}

function kindOf(stats: Stats): string {
  if (stats.isFile()) return 'a file';
  if (stats.isDirectory()) return 'a folder';
  if (stats.isFIFO()) return 'a FIFO';
  if (stats.isSocket()) return 'a socket';
  if (stats.isCharacterDevice() || stats.isBlockDevice()) return 'a device';
  return 'a special file';
}

function refusalOf(error: NodeJS.ErrnoException): string {
  switch (error.code) {
    case 'ENOENT':
    case 'ENOTDIR':
      return 'does not exist';
    case 'ELOOP':
      return 'is a symbolic link loop';
    case 'EACCES':
    case 'EPERM':
      return 'cannot be read: permission denied';
    case 'ENAMETOOLONG':
      return 'has a name that is too long';
    case 'EAGAIN':
      return 'has no data to read; reading it would block';
    default:
      return `cannot be read: ${error.message}`;
  }
}
