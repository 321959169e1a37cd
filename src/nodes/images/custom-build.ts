import { closeSync, openSync, readdirSync, readSync, statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { BUNDLED_BUILD, PROGRAM_VERSION_PATTERN } from '../../core/model/keywords.ts';
import type { CustomBuilds } from '../../core/model/lab.ts';
import type { Image } from './images.ts';

/** A user-specified value. `origin` starts a sentence that the value completes, such as "the lab file specifies". */
export interface ProgramOverride {
  readonly value: string;
  readonly origin: string;
}

/**
 * Resolves the override for a bundled program. The environment variable (which the flag sets) takes precedence over the
 * lab file, and an empty variable selects the bundled program. Returns undefined if there is no override.
 */
export function resolveProgramOverride(
  variable: string,
  flag: string,
  labFileValue: string | undefined,
): ProgramOverride | undefined {
  const value = process.env[variable];
  if (value === '') return undefined;
  if (value !== undefined) return { value, origin: `${variable} or ${flag} specifies` };
  return labFileValue === undefined ? undefined : { value: labFileValue, origin: 'the lab file specifies' };
}

/** A replacement for a bundled program: the absolute path of a custom build, or a Debian package version. */
export interface CustomBuild extends ProgramOverride {
  readonly isVersion: boolean;
}

/** Resolves the override for keepalived or FRR. See `resolveProgramOverride`. */
export function resolveCustomBuild(
  program: 'keepalived' | 'frr',
  builds: CustomBuilds | undefined,
): CustomBuild | undefined {
  const override = resolveProgramOverride(`LAB_${program.toUpperCase()}`, `--${program}`, builds?.[program]);
  if (!override) return undefined;
  return PROGRAM_VERSION_PATTERN.test(override.value)
    ? { ...override, isVersion: true }
    : { ...override, value: resolve(override.value), isVersion: false };
}

/**
 * Applies a lab's overrides to an image's `NAME VERSION` lines.
 * @param keepalived The node's own build, if it has one.
 */
export function applyCustomVersions(
  software: readonly string[],
  builds: CustomBuilds | undefined,
  keepalived?: string,
): readonly string[] {
  const overrides = new Map([
    ['keepalived', keepalived ?? resolveCustomBuild('keepalived', builds)?.value],
    ['frr', resolveCustomBuild('frr', builds)?.value],
  ]);
  return software.map((line) => {
    const [name = ''] = line.split(' ');
    const build = overrides.get(name) ?? BUNDLED_BUILD;
    return build === BUNDLED_BUILD ? line : `${name} ${build}`;
  });
}

/** Names a build as in `LabNode.builds`, without the local folder. */
export function formatBuild(build: string): string {
  if (build === BUNDLED_BUILD) return 'from the node image';
  return PROGRAM_VERSION_PATTERN.test(build) ? build : `from ${basename(build)}`;
}

/** Defines an image that installs a given version of a program from a Debian release. */
export function createDebianImage(parent: Image, program: 'keepalived' | 'frr', version: string): Image {
  return { name: 'debian', parent, arguments: { PROGRAM: program, VERSION: version } };
}

/** Returns whether a path is a file or a folder, following symlinks, or undefined if it is neither. */
export function getPathKind(path: string): 'file' | 'folder' | undefined {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats?.isFile()) return 'file';
  return stats?.isDirectory() ? 'folder' : undefined;
}

/** Matches the soname of a shared library, such as `libfrr.so.0`. */
const SONAME_PATTERN = /^lib.+\.so\.\d+$/;
/** Search depth limit. An installed tree is 5 levels deep. */
const MAX_DEPTH = 8;
/** See elf(5). Distinguishes binaries from the wrapper scripts of the same name in a build tree. */
const ELF_MAGIC = '\x7fELF';

/** Paths of the files of a custom build, keyed by file name. */
export type BuildArtifacts = Readonly<Record<string, string>>;

/**
 * Searches a folder recursively for the given programs and all shared libraries. The first match for each name wins.
 */
export function findBuildArtifacts(folder: string, programs: readonly string[]): BuildArtifacts {
  const found: Record<string, string> = {};
  const scan = (directory: string, depth: number): void => {
    for (const entry of readdirSync(directory, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1))) {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) {
        if (depth < MAX_DEPTH) scan(path, depth + 1);
      } else if (
        (programs.includes(entry.name) || SONAME_PATTERN.test(entry.name)) &&
        found[entry.name] === undefined &&
        getPathKind(path) === 'file' &&
        isElfFile(path)
      )
        found[entry.name] = path;
    }
  };
  if (getPathKind(folder) === 'folder') scan(folder, 0);
  return found;
}

export function isElfFile(path: string): boolean {
  const file = openSync(path, 'r');
  try {
    const header = Buffer.alloc(ELF_MAGIC.length);
    readSync(file, header, 0, header.length, 0);
    return header.toString('latin1') === ELF_MAGIC;
  } finally {
    closeSync(file);
  }
}
