import { realpathSync } from 'node:fs';
import { basename, dirname, join, relative, resolve as resolvePath } from 'node:path';
import { Failure } from '../failure.ts';
import type { Lab } from '../model/lab.ts';
import { fail, ok, type Result } from '../result.ts';
import type { Diagnostic } from './diagnostic.ts';
import { LIMITS } from './limits.ts';
import { isFile, labFolders, labNames, statOf } from './names.ts';
import { checkLab, type LabOverrides } from './resolve.ts';
import { type LabSource, readSource } from './source.ts';
import { type FileContent, findBuild, megabytes, takeFile } from './take.ts';

/** Returns whether an argument is a path rather than a lab name. */
export function isPath(argument: string): boolean {
  return /\/|^\.\.?$|\.ya?ml$/.test(argument);
}

/**
 * Resolves a lab name, a folder containing lab.yaml, or a file path to a lab file.
 * @throws Failure if there is none. The message suggests the closest lab name.
 */
export function findLabFile(argument: string): string {
  if (isPath(argument)) {
    const there = statOf(argument);
    if (there && !there.isDirectory()) return argument; // A non-regular file is reported when it is read.
    if (isFile(join(argument, 'lab.yaml'))) return join(argument, 'lab.yaml');
    throw new Failure('no-lab-file', { path: argument });
  }
  for (const folder of labFolders()) {
    const file = join(folder, argument, 'lab.yaml');
    if (isFile(file)) return file;
  }
  throw new Failure('no-such-lab', {
    name: argument,
    labs: labNames(),
    ...(isFile(join(argument, 'lab.yaml')) ? { here: `./${argument}` } : {}),
  });
}

/** Options for reading a lab file. */
export interface ReadOptions extends LabOverrides {
  /** Whether files may come from anywhere on this machine, not only from the lab's folder. */
  readonly allowOutside?: boolean | undefined;
  /** Unsaved content to use instead of the file on disk. */
  readonly bytes?: Buffer;
}

/** Size limit for each referenced file, since files are copied into the running lab. */
export const MOST_OF_A_FILE = 1024 * 1024;
/** Size limit for all referenced files together. A file counts once for each node that uses it. */
export const MOST_OF_A_LAB = 8 * 1024 * 1024;

/**
 * Reads, validates and resolves a lab file. Referenced files must be inside its folder unless `allowOutside` is set. On
 * failure, returns all errors together.
 */
export function readLab(file: string, options: ReadOptions = {}): Result<Lab, readonly Diagnostic[]> {
  const read = readLabFile(file, options);
  return read.ok ? ok(read.value.lab) : read;
}

/** A lab with the file that it was read from. */
export interface LabFile {
  readonly lab: Lab;
  readonly source: LabSource;
  /** The base folder for relative paths in the file. */
  readonly folder: string;
}

/** Like `readLab`, but also returns the source, which maps parts of the lab to file locations. */
export function readLabFile(file: string, options: ReadOptions = {}): Result<LabFile, readonly Diagnostic[]> {
  const shown = relative('', file).startsWith('..') ? file : relative('', file) || basename(file);
  const folder = realpathSync(dirname(file));
  const within = options.allowOutside ? undefined : folder;
  const taken = options.bytes ? ok({ bytes: options.bytes }) : takeFile(file, { within, most: LIMITS.bytes });
  if (!taken.ok) return fail([{ file: shown, message: `the lab file ${taken.error}` }]);
  const source = readSource(shown, taken.value.bytes);
  if (!source.ok) return source;
  let left = MOST_OF_A_LAB;
  const beside = (path: string): Result<FileContent, string> => {
    const found = takeFile(resolvePath(folder, path), { within, most: MOST_OF_A_FILE });
    if (!found.ok) return found;
    left -= found.value.bytes.length;
    return left < 0 ? fail(`exceeds the total size limit for a lab's files (${megabytes(MOST_OF_A_LAB)})`) : found;
  };
  const lab = checkLab(source.value, beside, {
    ...options,
    findBuild: (path, kind) => findBuild(resolvePath(folder, path), kind, within),
  });
  return lab.ok ? ok({ lab: lab.value, source: source.value, folder }) : lab;
}
