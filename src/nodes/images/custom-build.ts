import { closeSync, openSync, readdirSync, readSync, statSync } from 'node:fs';
import { basename, isAbsolute, join, resolve } from 'node:path';
import { BUNDLED_BUILD, PROGRAM_VERSION_PATTERN } from '../../core/model/keywords.ts';
import type { CustomBuilds } from '../../core/model/lab.ts';
import { ROUTING_DAEMONS } from '../../core/model/routing-protocols.ts';
import { scriptCommand } from '../../core/util/shell.ts';
import { type Image, insertBelowCustomFiles, LIBRARY_CHECK_FILES, NODE_IMAGE } from './images.ts';

/**
 * Resolves the override for a bundled program. The environment variable (which the flag sets) takes precedence over the
 * lab file, and an empty variable selects the bundled program. Returns undefined if there is no override.
 * @returns The value, and an `origin` that starts a sentence which the value completes: "the lab file specifies".
 */
export function resolveProgramOverride(program: keyof CustomBuilds, builds: CustomBuilds = {}) {
  // LAB_KEEPALIVED, LAB_FRR or LAB_QEMU
  const variable = `LAB_${program.toUpperCase()}`;
  const value = process.env[variable] ?? builds[program];
  if (value === undefined || process.env[variable] === '') return undefined;
  return {
    value,
    origin: variable in process.env ? `${variable} or --${program} specifies` : 'the lab file specifies',
  };
}

/** Resolves the override for keepalived or FRR: the absolute path of a custom build, or a Debian package version. */
export function resolveCustomBuild(program: 'keepalived' | 'frr', builds: CustomBuilds | undefined) {
  const override = resolveProgramOverride(program, builds);
  if (!override) return undefined;
  const isVersion = PROGRAM_VERSION_PATTERN.test(override.value);
  return { ...override, value: isVersion ? override.value : resolve(override.value), isVersion };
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
function createDebianImage(parent: Image, program: 'keepalived' | 'frr', version: string): Image {
  return { name: 'debian', parent, arguments: { PROGRAM: program, VERSION: version } };
}

/** Returns whether a path is a file or a folder, following symlinks, or undefined if it is neither. */
function getPathKind(path: string): 'file' | 'folder' | undefined {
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

/**
 * Searches a folder recursively for the given programs and all shared libraries. The first match for each name wins.
 * @returns Their paths, keyed by file name.
 */
function findBuildArtifacts(folder: string, programs: readonly string[]): Readonly<Record<string, string>> {
  const found: Record<string, string> = {};
  const scan = (directory: string, depth: number): void => {
    for (const entry of readdirSync(directory, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1))) {
      const path = join(directory, entry.name);
      const isWanted = (programs.includes(entry.name) || SONAME_PATTERN.test(entry.name)) && !found[entry.name];
      if (entry.isDirectory() && depth < MAX_DEPTH) scan(path, depth + 1);
      else if (isWanted && getPathKind(path) === 'file' && isElfFile(path)) found[entry.name] = path;
    }
  };
  if (getPathKind(folder) === 'folder') scan(folder, 0);
  return found;
}

function isElfFile(path: string): boolean {
  const file = openSync(path, 'r');
  try {
    const header = Buffer.alloc(ELF_MAGIC.length);
    readSync(file, header, 0, header.length, 0);
    return header.toString('latin1') === ELF_MAGIC;
  } finally {
    closeSync(file);
  }
}

/** Returns an error message if a custom keepalived is configured but cannot be used. */
export function validateCustomKeepalived(builds?: CustomBuilds): string | undefined {
  const build = resolveCustomBuild('keepalived', builds);
  return build && validateKeepalivedBuild(build.value, build.origin);
}

/** @param build As in `LabNode.builds`. */
export function validateKeepalivedBuild(build: string, origin = 'the lab file specifies'): string | undefined {
  if (!isAbsolute(build)) return undefined;
  const describe = (problem: string) =>
    `${origin} ${build}, which ${problem}; specify the executable you built (bin/keepalived in the keepalived source tree), a folder that contains it and its libraries, or a version packaged by Debian (2.2.7)`;
  const kind = getPathKind(build);
  if (kind === undefined) return describe('does not exist');
  if (kind === 'folder')
    return 'keepalived' in listKeepalivedFiles(build) ? undefined : describe('contains no keepalived executable');
  return isElfFile(build) ? undefined : describe('is not a binary executable (scripts are not supported)');
}

/** Returns the executable, plus the libraries next to it if `path` is a folder. */
function listKeepalivedFiles(path: string): Readonly<Record<string, string>> {
  return getPathKind(path) === 'folder' ? findBuildArtifacts(path, ['keepalived']) : { keepalived: path };
}

/** Returns the image for a kernel LVS director, including the custom keepalived if one is configured. */
export function getIpvsDirectorImage(builds?: CustomBuilds): Image {
  return getKeepalivedImage(resolveCustomBuild('keepalived', builds)?.value ?? BUNDLED_BUILD);
}

/** @param build As in `LabNode.builds`. */
export function getKeepalivedImage(build: string): Image {
  if (build === BUNDLED_BUILD) return NODE_IMAGE;
  if (!isAbsolute(build)) return createDebianImage(NODE_IMAGE, 'keepalived', build);
  const customFiles = listKeepalivedFiles(build);
  return { name: 'keepalived', parent: NODE_IMAGE, customFiles, projectFiles: LIBRARY_CHECK_FILES };
}

/** The programs of FRR that nodes run. */
const FRR_PROGRAMS: readonly string[] = ['mgmtd', 'zebra', 'staticd', 'bfdd', ...ROUTING_DAEMONS, 'vtysh'];
/** Where a custom build is installed. The image links the standard FRR paths to it. */
const FRR_FOLDER = '/opt/frr';
/** The first version of FRR with mgmtd, through which zebra gets its configuration. */
const MGMTD_MIN_VERSION = 9;

/** Returns an error message if a custom FRR build is specified but unusable. */
export function validateCustomFrr(builds?: CustomBuilds): string | undefined {
  const custom = resolveCustomBuild('frr', builds);
  if (custom === undefined || custom.isVersion) return undefined;
  const prefix = `${custom.origin} ${custom.value}, `;
  if (getPathKind(custom.value) !== 'folder')
    return `${prefix}which is not a folder; specify the folder where FRR was built or installed`;
  const missing = ['mgmtd', 'zebra'].filter((name) => !(name in findBuildArtifacts(custom.value, FRR_PROGRAMS)));
  if (missing.length === 0) return undefined;
  return `${prefix}which does not contain ${missing.join(' or ')}; specify the folder where FRR (9.0 or newer) was built or installed, or a version available in Debian (10.3)`;
}

/** Adds the custom FRR build or version to an image, if one is specified. */
export function withCustomFrr(image: Image, builds?: CustomBuilds): Image {
  const custom = resolveCustomBuild('frr', builds);
  if (custom === undefined) return image;
  if (custom.isVersion)
    return insertBelowCustomFiles(image, (parent) => createDebianImage(parent, 'frr', custom.value));
  const customFiles = findBuildArtifacts(custom.value, FRR_PROGRAMS);
  return { name: 'frr', parent: image, customFiles, projectFiles: LIBRARY_CHECK_FILES };
}

/** Returns whether a node's FRR has mgmtd. */
export function hasMgmtd(builds?: CustomBuilds): boolean {
  const custom = resolveCustomBuild('frr', builds);
  return !custom?.isVersion || Number.parseInt(custom.value, 10) >= MGMTD_MIN_VERSION;
}

/** Returns a start-up check for each custom daemon, so that the dynamic loader reports any missing library. */
export function getCustomFrrChecks(daemons: readonly string[], builds?: CustomBuilds) {
  const custom = resolveCustomBuild('frr', builds);
  const build = custom === undefined || custom.isVersion ? {} : findBuildArtifacts(custom.value, FRR_PROGRAMS);
  return daemons
    .filter((name) => build[name] !== undefined)
    .map((name) => `${FRR_FOLDER}/${name}`)
    .map((file) => ({ program: 'the node', file, command: scriptCommand('check-frr', file) }));
}
