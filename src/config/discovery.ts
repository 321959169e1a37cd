import { join, resolve } from 'node:path';
import { getStateFolder, PACKAGE_ROOT } from '../core/util/folders.ts';
import { attempt, isFile, listFolder } from '../core/util/safe-read.ts';

/** The catalogue that comes with lvslab. */
export const BUNDLED_LABS_FOLDER = join(PACKAGE_ROOT, 'labs');

/** Returns the folders that hold labs: the working directory's labs/, then the bundled one. */
export function getLabFolders(): readonly string[] {
  return [...new Set([resolve('labs'), BUNDLED_LABS_FOLDER])];
}

/** Lists the labs that can be referred to by name. */
export function listLabNames(): readonly string[] {
  return [...new Set(getLabFolders().flatMap((folder) => listLabsInFolder(folder)))].sort();
}

/**
 * Lists the names of the subfolders that have a lab.yaml, or may have one but are closed, which loading them reports.
 * @throws InputError if the folder itself cannot be read.
 */
export function listLabsInFolder(folder: string): string[] {
  const names = listFolder(folder, undefined).map(({ name }) => name);
  return names.filter((name) => attempt(() => isFile(join(folder, name, 'lab.yaml'))) ?? true);
}

/** Returns the folder for the labs that commands import on the fly, and for the records of what each import was given. */
export function getImportFolder(): string {
  return join(getStateFolder(), 'imports');
}

/** Returns whether a lab file was written for files that were given as arguments. Their owner has never seen it. */
export function isImportedOnTheFly(labFile: string): boolean {
  return resolve(labFile).startsWith(getImportFolder());
}
