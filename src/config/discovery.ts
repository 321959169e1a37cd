import { readdirSync, type Stats, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { PACKAGE_ROOT } from '../core/util/package-root.ts';

/** Returns the folders that hold labs: the working directory's labs/, then the project's. */
export function getLabFolders(): readonly string[] {
  return [...new Set([resolve('labs'), join(PACKAGE_ROOT, 'labs')])];
}

/** Lists the labs that can be referred to by name. */
export function listLabNames(): readonly string[] {
  return [...new Set(getLabFolders().flatMap((folder) => listLabsInFolder(folder)))].sort();
}

function listLabsInFolder(folder: string): string[] {
  try {
    return readdirSync(folder).filter((name) => isFile(join(folder, name, 'lab.yaml')));
  } catch {
    return [];
  }
}

/** Returns whether a path is a regular file, or a link to one. */
export function isFile(path: string): boolean {
  return tryStat(path)?.isFile() ?? false;
}

/** Stats a path, following symlinks. Returns undefined on failure. */
export function tryStat(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    return undefined;
  }
}
