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
import { fail, ok, type Result } from '../core/errors/result.ts';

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
  try {
    return readRegularFile(path, limits);
  } catch (error) {
    return fail(describeFsError(error as NodeJS.ErrnoException));
  }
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
  try {
    const realPath = realpathSync(path);
    if (rootDir !== undefined && !isInside(realPath, rootDir)) return fail(describeOutsidePath(realPath));
    const stats = statSync(realPath);
    const actualKind = toBuildKind(stats);
    if (actualKind === undefined || !kind.includes(actualKind))
      return fail(`is ${describeFileType(stats)}, not a ${kind}`);
    let bytes = 0;
    for (const file of actualKind === 'file' ? [realPath] : walkFiles(realPath)) {
      const target = tryRealpath(file);
      if (target === undefined) continue;
      if (rootDir !== undefined && !isInside(target, rootDir))
        return fail(
          `contains a symlink that points outside the lab's folder (${file}); remove it, or use --allow-outside`,
        );
      const { size } = statSync(target);
      bytes += size;
      if (bytes > MAX_BUILD_BYTES)
        return fail(`exceeds the size limit for a build (${formatFileSize(MAX_BUILD_BYTES)})`);
    }
    return ok(realPath);
  } catch (error) {
    return fail(describeFsError(error as NodeJS.ErrnoException));
  }
}

function toBuildKind(stats: Stats): 'file' | 'folder' | undefined {
  if (stats.isFile()) return 'file';
  return stats.isDirectory() ? 'folder' : undefined;
}

/** Recursively yields every entry that is not a folder. */
function* walkFiles(folder: string): Generator<string> {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) yield* walkFiles(path);
    else yield path;
  }
}

/** Resolves symlinks. Returns undefined for a dangling link. */
function tryRealpath(link: string): string | undefined {
  try {
    return realpathSync(link);
  } catch {
    return undefined;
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
  if (rootDir !== undefined && !isInside(realPath, rootDir)) return fail(describeOutsidePath(realPath));
  const before = lstatSync(realPath);
  if (!before.isFile()) return fail(`is ${describeFileType(before)}, not a file`);
  const fd = openSync(realPath, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW | constants.O_NOCTTY);
  try {
    const opened = fstatSync(fd);
    if (
      opened.dev !== before.dev ||
      opened.ino !== before.ino ||
      (getOpenFilePath(fd) ?? realpathSync(path)) !== realPath
    )
      return fail('changed while it was being read');
    const bytes = readUpTo(fd, maxBytes + 1);
    if (bytes.length > maxBytes)
      return fail(`is ${describeSize(opened, maxBytes)}; the limit is ${formatFileSize(maxBytes)}`);
    return ok({ bytes, mode: opened.mode & PERMISSION_MASK });
  } finally {
    closeSync(fd);
  }
}

/** Returns the path of an open file, which is immune to symlink races. Returns undefined on systems without /proc. */
function getOpenFilePath(fd: number): string | undefined {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`);
  } catch {
    return undefined;
  }
}

function isInside(path: string, folder: string): boolean {
  const relativePath = relative(folder, path);
  return relativePath !== '..' && !relativePath.startsWith(`..${sep}`) && !isAbsolute(relativePath);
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

/** Formats the size that a file reports, which can be wrong for files in /proc. */
function describeSize(stats: Stats, maxBytes: number): string {
  return stats.size > maxBytes ? formatFileSize(stats.size) : `more than ${formatFileSize(maxBytes)}`;
}

function describeFileType(stats: Stats): string {
  if (stats.isFile()) return 'a file';
  if (stats.isDirectory()) return 'a folder';
  if (stats.isFIFO()) return 'a FIFO';
  if (stats.isSocket()) return 'a socket';
  if (stats.isCharacterDevice() || stats.isBlockDevice()) return 'a device';
  return 'a special file';
}

function describeFsError(error: NodeJS.ErrnoException): string {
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
