import { lstatSync, mkdirSync, rmSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { Failure } from './failure.ts';

/**
 * Makes a path in an untrusted folder safe to write to, and returns it. Removes a symlink, which would redirect the
 * write, and a FIFO or device, which could block it. Regular files and folders are left alone.
 */
export function ownPath(path: string): string {
  const there = lstatSync(path, { throwIfNoEntry: false });
  if (there && !there.isFile() && !there.isDirectory()) rmSync(path);
  return path;
}

/**
 * Converts a file system error, such as a permission error or a full disk, to a Failure. Returns undefined for other
 * errors.
 */
export function noAccess({ code, syscall, path, message }: NodeJS.ErrnoException): Failure | undefined {
  if (code === undefined || syscall === undefined || typeof path !== 'string') return undefined;
  return new Failure('no-access', { path, said: message.replace(/^[A-Z]+: /, '').replace(/, [^,]*$/, '') });
}

/**
 * Creates a folder and its parents. Node's recursive mkdir hangs in some locations, such as /proc.
 * @throws Failure if the folder cannot be created.
 */
export function makeFolder(path: string, mode = 0o777): void {
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory()) return;
  if (dirname(path) !== path) makeFolder(dirname(path), mode);
  try {
    mkdirSync(path, mode);
  } catch (error) {
    // Another process may have just created it.
    if (!statSync(path, { throwIfNoEntry: false })?.isDirectory())
      throw noAccess(error as NodeJS.ErrnoException) ?? error;
  }
}
