import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { environmentError } from '../errors/failure.ts';

/** Loads a CommonJS dependency where it is used, so that commands that do not need it start sooner. */
export const requirePackage = createRequire(import.meta.url);

/**
 * Finds the installed dependencies of a package, direct and indirect, whichever package manager has laid them out.
 * @returns The folder of each by a path, such as `node_modules/a/node_modules/b`, from which Node resolves the same versions.
 * @throws Failure if one is not installed.
 */
export function locateDependencies(root: string): ReadonlyMap<string, string> {
  const folders = new Map([['.', realpathSync(root)]]);
  // The loop also visits the entries that it adds.
  for (const [path, folder] of folders) {
    const { dependencies = {} } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
    for (const name of Object.keys(dependencies)) {
      const installed = findInstalledPackage(name, folder);
      const nearestPath = listSearchPaths(name, path).find((candidate) => folders.has(candidate));
      if (nearestPath === undefined) folders.set(join('node_modules', name), installed);
      else if (folders.get(nearestPath) !== installed) folders.set(join(path, 'node_modules', name), installed);
    }
  }
  folders.delete('.');
  return folders;
}

function findInstalledPackage(name: string, dependent: string): string {
  const folder = listSearchPaths(name, dependent).find((candidate) => existsSync(candidate));
  if (folder !== undefined) return realpathSync(folder);
  throw environmentError('missing-package', `${dependent} needs the package ${name}`, 'install lvslab again');
}

/** Lists where Node looks for a package that a folder imports, nearest first. */
function listSearchPaths(name: string, folder: string): readonly string[] {
  const parent = dirname(folder);
  return [join(folder, 'node_modules', name), ...(parent === folder ? [] : listSearchPaths(name, parent))];
}
