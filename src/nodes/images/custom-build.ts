import { basename, dirname, join } from 'node:path';
import { BUNDLED_BUILD, PROGRAM_VERSION_PATTERN } from '../../core/model/keywords.ts';
import type { CustomBuilds } from '../../core/model/lab.ts';
import { getRealPath, listFolder, readChunksInFolder, statPath } from '../../core/util/safe-read.ts';

/** Returns the environment variable that the flag `--NAME` sets, such as LAB_KEEPALIVED. */
export function getBuildVariable(name: string): string {
  return `LAB_${name.toUpperCase()}`;
}

/**
 * Resolves the override for a bundled program. The environment variable (which the flag sets) takes precedence over the
 * lab file, and an empty variable selects the bundled program. Returns undefined if there is no override.
 * @returns The value, and an `origin` that starts a sentence which the value completes: "the lab file specifies".
 */
export function resolveProgramOverride(program: string, builds: Partial<CustomBuilds> = {}) {
  const variable = getBuildVariable(program);
  const value = process.env[variable] ?? builds[program];
  if (value === undefined || process.env[variable] === '') return undefined;
  return {
    value,
    origin: variable in process.env ? `${variable} or --${program} specifies` : 'the lab file specifies',
  };
}

/** Names a build as in `LabNode.builds`, without the local folder. */
export function formatBuild(build: string): string {
  if (build === BUNDLED_BUILD) return 'from the node image';
  return PROGRAM_VERSION_PATTERN.test(build) ? build : `from ${basename(build)}`;
}

/** Returns whether a path is a file or a folder, following symlinks, or undefined if it is neither. */
export function getPathKind(path: string): 'file' | 'folder' | undefined {
  const stats = statPath(path);
  if (stats?.isFile()) return 'file';
  return stats?.isDirectory() ? 'folder' : undefined;
}

/** Matches the soname of a shared library, such as `libfrr.so.0`. */
const SONAME_PATTERN = /^lib.+\.so\.\d+$/;
/** Search depth limit. An installed tree is 5 levels deep. */
const MAX_DEPTH = 8;
/** See elf(5). Distinguishes binaries from the wrapper scripts of the same name in a build tree. */
const ELF_MAGIC = '\x7fELF';

/**
 * Searches a folder recursively for the given programs and all shared libraries. The first match for each name wins.
 * @returns Their paths, keyed by file name.
 */
export function findBuildArtifacts(folder: string, programs: readonly string[]): Readonly<Record<string, string>> {
  const found: Record<string, string> = {};
  const scan = (directory: string, depth: number): void => {
    for (const entry of listFolder(directory, undefined)) {
      const path = join(directory, entry.name);
      const isWanted = (programs.includes(entry.name) || SONAME_PATTERN.test(entry.name)) && !found[entry.name];
      if (entry.isDirectory() && depth < MAX_DEPTH) scan(path, depth + 1);
      else if (isWanted && getPathKind(path) === 'file' && isElfFile(path)) found[entry.name] = path;
    }
  };
  if (getPathKind(folder) === 'folder') scan(folder, 0);
  return found;
}

export function isElfFile(path: string): boolean {
  const realPath = getRealPath(path);
  const [start] = readChunksInFolder(dirname(realPath), basename(realPath));
  return start?.toString('latin1', 0, ELF_MAGIC.length) === ELF_MAGIC;
}
