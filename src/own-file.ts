import { lstatSync, mkdirSync, rmSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { Failure } from './failure.ts';

/**
 * Prepares a path in a folder that somebody else may have filled, such as a lab's own, for a file or folder of ours: removes a
 * link there, which would lead what is written somewhere else, and a FIFO or device, on which it would hang. Plain files and
 * folders stay. Returns the path.
 */
export function ownPath(path: string): string {
  const there = lstatSync(path, { throwIfNoEntry: false });
  if (there && !there.isFile() && !there.isDirectory()) rmSync(path);
  return path;
}

/** Returns what keeps the user's file or folder from being used: permissions, a full disk; undefined for another error. */
export function noAccess({ code, syscall, path, message }: NodeJS.ErrnoException): Failure | undefined {
  if (code === undefined || syscall === undefined || typeof path !== 'string') return undefined;
  return new Failure('no-access', { path, said: message.replace(/^[A-Z]+: /, '').replace(/, [^,]*$/, '') });
}

/**
 * Creates a folder and those above it, unless they exist; throws a Failure if it cannot. Node's own does not end in some folders,
 * such as /proc.
 */
export function makeFolder(path: string, mode = 0o777): void {
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory()) return;
  if (dirname(path) !== path) makeFolder(dirname(path), mode);
  try {
    mkdirSync(path, mode);
  } catch (error) {
    // Another process may have been faster.
    if (!statSync(path, { throwIfNoEntry: false })?.isDirectory())
      throw noAccess(error as NodeJS.ErrnoException) ?? error;
  }
}
