import { closeSync, openSync, readdirSync, readSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { CustomBuilds } from '../model/lab.ts';
import { PROGRAM_VERSION } from '../model/words.ts';
import type { Image } from './images.ts';

/** A user-specified value. `origin` starts a sentence that the value completes, such as "the lab file specifies". */
export interface ProgramOverride {
  readonly value: string;
  readonly by: string;
}

/**
 * Resolves the override for a bundled program. The environment variable (which the flag sets) takes precedence over the
 * lab file, and an empty variable selects the bundled program. Returns undefined if there is no override.
 */
export function ownNamed(variable: string, flag: string, inLab: string | undefined): ProgramOverride | undefined {
  const value = process.env[variable];
  if (value === '') return undefined;
  if (value !== undefined) return { value, by: `${variable} or ${flag} specifies` };
  return inLab === undefined ? undefined : { value: inLab, by: 'the lab file specifies' };
}

/** A replacement for a bundled program: the absolute path of a custom build, or a Debian package version. */
export interface CustomBuild extends ProgramOverride {
  readonly version: boolean;
}

/** Resolves the override for keepalived or FRR. See `resolveProgramOverride`. */
export function ownBuild(program: 'keepalived' | 'frr', builds: CustomBuilds | undefined): CustomBuild | undefined {
  const named = ownNamed(`LAB_${program.toUpperCase()}`, `--${program}`, builds?.[program]);
  if (!named) return undefined;
  return PROGRAM_VERSION.test(named.value)
    ? { ...named, version: true }
    : { ...named, value: resolve(named.value), version: false };
}

/** Applies a lab's overrides to an image's `NAME VERSION` lines. */
export function withOwn(software: readonly string[], builds: CustomBuilds | undefined): readonly string[] {
  return software.map((line) => {
    const [name] = line.split(' ');
    const own = name === 'keepalived' || name === 'frr' ? ownBuild(name, builds) : undefined;
    return own === undefined ? line : `${name} ${own.value}`;
  });
}

/** Defines an image that installs a given version of a program from a Debian release. */
export function debianImage(on: Image, program: 'keepalived' | 'frr', version: string): Image {
  return { name: 'debian', on, arguments: { PROGRAM: program, VERSION: version } };
}

/** Returns whether a path is a file or a folder, following symlinks, or undefined if it is neither. */
export function kindAt(path: string): 'file' | 'folder' | undefined {
  const there = statSync(path, { throwIfNoEntry: false });
  if (there?.isFile()) return 'file';
  return there?.isDirectory() ? 'folder' : undefined;
}

/** Matches the soname of a shared library, such as `libfrr.so.0`. */
const LIBRARY = /^lib.+\.so\.\d+$/;
/** Search depth limit. An installed tree is 5 levels deep. */
const MOST_DEEP = 8;
/** See elf(5). Distinguishes binaries from the wrapper scripts of the same name in a build tree. */
const MAGIC = '\x7fELF';

/** Paths of the files of a custom build, keyed by file name. */
export type BuildArtifacts = Readonly<Record<string, string>>;

/**
 * Searches a folder recursively for the given programs and all shared libraries. The first match for each name wins.
 */
export function builtIn(folder: string, programs: readonly string[]): BuildArtifacts {
  const found: Record<string, string> = {};
  const look = (at: string, deep: number): void => {
    for (const entry of readdirSync(at, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1))) {
      const path = join(at, entry.name);
      if (entry.isDirectory()) {
        if (deep < MOST_DEEP) look(path, deep + 1);
      } else if (
        (programs.includes(entry.name) || LIBRARY.test(entry.name)) &&
        found[entry.name] === undefined &&
        kindAt(path) === 'file' &&
        isProgram(path)
      )
        found[entry.name] = path;
    }
  };
  if (kindAt(folder) === 'folder') look(folder, 0);
  return found;
}

export function isProgram(path: string): boolean {
  const file = openSync(path, 'r');
  try {
    const first = Buffer.alloc(MAGIC.length);
    readSync(file, first, 0, first.length, 0);
    return first.toString('latin1') === MAGIC;
  } finally {
    closeSync(file);
  }
}
