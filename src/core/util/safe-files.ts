import { closeSync, fchmodSync, fstatSync, mkdirSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve, sep } from 'node:path';
import { environmentError, type Failure, usageError } from '../errors/failure.ts';
import { attempt, getRealPath, isFolder, listFolder, readChunksInFolder, statEntry, statPath } from './safe-read.ts';

/**
 * Makes a path in an untrusted folder safe to write to, and returns it. Removes a symlink, which would redirect the
 * write, and a FIFO or device, which could block it. Regular files and folders are left alone.
 */
export function prepareOutputPath(path: string): string {
  const stats = attempt(() => statEntry(path));
  if (stats && !stats.isFile() && !stats.isDirectory()) rmSync(path);
  return path;
}

/**
 * Converts a file system error, such as a permission error or a full disk, to a Failure. Returns undefined for other
 * errors.
 */
export function toFileAccessFailure({ code, syscall, path, message }: NodeJS.ErrnoException): Failure | undefined {
  if (code === undefined || syscall === undefined || typeof path !== 'string') return undefined;
  return createNoAccessFailure(path, message.replace(/^[A-Z]+: /, '').replace(/, [^,]*$/, ''));
}

/** Converts an error about a full disk or an exhausted quota to a Failure that names a report's folder. Returns others unchanged. */
export function toReportWriteError(error: unknown, folder: string): unknown {
  const { code = '' } = (error ?? {}) as Partial<NodeJS.ErrnoException>;
  if (!['ENOSPC', 'EDQUOT'].includes(code)) return error;
  const message = `the report folder ${folder} is full, so its report is incomplete`;
  return environmentError('report-folder-full', message, 'free some space, or choose another folder with --report');
}

/**
 * Creates a folder and its parents. Node's recursive mkdir hangs in some locations, such as /proc.
 * @throws Failure if the folder cannot be created.
 */
export function ensureFolder(path: string, mode = 0o777): void {
  if (attempt(() => isFolder(path))) return;
  if (dirname(path) !== path) ensureFolder(dirname(path), mode);
  try {
    mkdirSync(path, mode);
  } catch (error) {
    // Another process may have just created it.
    if (!attempt(() => isFolder(path))) throw toFileAccessFailure(error as NodeJS.ErrnoException) ?? error;
  }
}

/** The most that new files and folders may allow; the umask applies as well. */
export interface OutputModes {
  readonly file: number;
  readonly folder: number;
}

export const PRIVATE_MODES: OutputModes = { file: 0o600, folder: 0o700 };
export const DEFAULT_MODES: OutputModes = { file: 0o666, folder: 0o777 };

/**
 * Returns the mode for a copy of a file. The copy may have another owner and group, so it loses the setuid, setgid and sticky
 * bits, and keeps for its group and others only what the original allowed both.
 */
function getCopyMode(originalMode: number): number {
  const shared = (originalMode >> 3) & originalMode & 0o7;
  return (originalMode & 0o700) | (shared << 3) | shared;
}

/** Returns whether a mode lets every user read the file. */
export function isWorldReadable(mode: number): boolean {
  return (mode & 0o044) === 0o044;
}

/** Returns the modes for output in the folder `destination` that is derived from `sources`: private if any of them is. */
export function getDerivedModes(sources: readonly string[], destination: string): OutputModes {
  return sources.some((source) => isPrivate(source, resolve(destination))) ? PRIVATE_MODES : DEFAULT_MODES;
}

function isPrivate(source: string, destination: string): boolean {
  const stats = statPath(source);
  if (!stats) return false;
  if (!isWorldReadable(stats.mode)) return true;
  // A folder that also contains the destination protects both alike.
  const containsDestination = (folder: string) => join(destination, sep).startsWith(join(folder, sep));
  for (let folder = dirname(getRealPath(source)); folder !== dirname(folder); folder = dirname(folder))
    if (!containsDestination(folder) && ((statPath(folder)?.mode ?? 0) & 0o011) !== 0o011) return true;
  return false;
}

/** Returns the paths of the regular files directly in a folder; none if it is not a folder. */
export function listRegularFiles(folder: string): readonly string[] {
  return listFolder(folder, undefined)
    .filter((entry) => entry.isFile())
    .map((entry) => join(folder, entry.name));
}

/** Opens a file for writing with at most the given mode. Unlike open(2), it also restricts a file that already exists. */
export function openRestricted(path: string, flags: 'w' | 'a', maxMode: number): number {
  const fd = openSync(path, flags, maxMode);
  try {
    const stats = fstatSync(fd);
    if (stats.isFile() && stats.mode & 0o6066 & ~maxMode) fchmodSync(fd, stats.mode & maxMode);
    return fd;
  } catch (error) {
    closeSync(fd);
    throw error;
  }
}

/** Writes a file with at most the given mode. */
export function writeRestricted(path: string, content: string, maxMode: number): void {
  const fd = openRestricted(path, 'w', maxMode);
  try {
    writeFileSync(fd, content);
  } finally {
    closeSync(fd);
  }
}

/**
 * Copies a file, or a folder recursively, without adding permissions. Skips links, which could lead out of a folder that another
 * machine has sent, and special files.
 * @throws InputError if a part of it cannot be read.
 */
export function copyRestricted(source: string, destination: string, modes = DEFAULT_MODES): void {
  const stats = statEntry(source);
  if (!stats) return;
  const mode = getCopyMode(stats.mode);
  if (stats.isFile()) copyContent(source, destination, mode & modes.file);
  if (!stats.isDirectory()) return;
  const entries = listFolder(source, undefined)
    .map(({ name }) => name)
    .filter((name) => !join(resolve(destination), sep).startsWith(resolve(source, name) + sep));
  ensureFolder(destination, (mode | 0o700) & modes.folder);
  for (const name of entries) copyRestricted(join(source, name), join(destination, name), modes);
}

/** fs.copyFile would give the copy the original's mode, including setuid, before it could be restricted. */
function copyContent(source: string, destination: string, mode: number): void {
  rmSync(destination, { force: true });
  const output = openSync(destination, 'wx', mode);
  try {
    for (const chunk of readChunksInFolder(dirname(source), basename(source))) writeFileSync(output, chunk);
  } finally {
    closeSync(output);
  }
}

/** Creates the error for a file that cannot be read or written. */
export function createNoAccessFailure(path: string, output: string): Failure {
  return environmentError(
    'no-access',
    `${path}: ${output}`,
    'check the permissions and free disk space, or choose another location',
  );
}

/** Creates the error for a file that a command must not overwrite. */
export function createFileExistsFailure(file: string): Failure {
  return usageError('file-exists', `${file} already exists`, 'nothing was changed; choose another name or --dir');
}
