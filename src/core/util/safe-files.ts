import { lstatSync, mkdirSync, rmSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { Failure } from '../errors/failure.ts';

/**
 * Makes a path in an untrusted folder safe to write to, and returns it. Removes a symlink, which would redirect the
 * write, and a FIFO or device, which could block it. Regular files and folders are left alone.
 */
export function prepareOutputPath(path: string): string {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats && !stats.isFile() && !stats.isDirectory()) rmSync(path);
  return path;
}

/**
 * Converts a file system error, such as a permission error or a full disk, to a Failure. Returns undefined for other
 * errors.
 */
export function toFileAccessFailure({ code, syscall, path, message }: NodeJS.ErrnoException): Failure | undefined {
  if (code === undefined || syscall === undefined || typeof path !== 'string') return undefined;
  return new Failure('no-access', { path, output: message.replace(/^[A-Z]+: /, '').replace(/, [^,]*$/, '') });
}

/** Converts an error about a full disk or an exhausted quota to a Failure that names a report's folder. Returns others unchanged. */
export function toReportWriteError(error: unknown, folder: string): unknown {
  const { code = '' } = (error ?? {}) as Partial<NodeJS.ErrnoException>;
  return ['ENOSPC', 'EDQUOT'].includes(code) ? new Failure('report-folder-full', { folder }) : error;
}

/**
 * Creates a folder and its parents. Node's recursive mkdir hangs in some locations, such as /proc.
 * @throws Failure if the folder cannot be created.
 */
export function ensureFolder(path: string, mode = 0o777): void {
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory()) return;
  if (dirname(path) !== path) ensureFolder(dirname(path), mode);
  try {
    mkdirSync(path, mode);
  } catch (error) {
    // Another process may have just created it.
    if (!statSync(path, { throwIfNoEntry: false })?.isDirectory())
      throw toFileAccessFailure(error as NodeJS.ErrnoException) ?? error;
  }
}
