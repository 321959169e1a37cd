import { EventEmitter } from 'node:events';
import { basename, dirname, join, posix, relative, resolve } from 'node:path';
import { fail, type Result } from '../../core/errors/result.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import {
  attempt,
  type FileContent,
  getRealPath,
  isOutsideError,
  listFolder,
  pathExists,
  readFileSafely,
  requireFile,
} from '../../core/util/safe-read.ts';

/** Input limits for `lab import`. 1,000 services with four checked servers each fit in one file. */
export const IMPORT_LIMITS = {
  /** Bytes per file. */
  bytes: 1024 * 1024,
  /** Files per configuration, counting every inclusion. */
  files: 500,
  /** Include nesting depth. */
  includes: 16,
  /** Lines per configuration, after expanding variables and repetitions. */
  lines: 100_000,
  /** Characters per line, after expanding variables. */
  line: 64 * 1024,
  /** Total characters, after expanding variables. */
  characters: 4 * 1024 * 1024,
  /** Block nesting depth. */
  depth: 32,
  /** Addresses per range in a virtual_server_group. */
  range: 256,
  /** Real servers per configuration. A lab file allows at most 6,000 nodes. */
  realServers: 5000,
  /** Services per lab, which must fit in one mapping of a lab file. */
  services: 5000,
} as const;

/** Returns the message for an exceeded limit. */
export function describeImportLimit(max: number, unit: string): string {
  return `more than ${max.toLocaleString('en')} ${unit}, which is the limit for lab import`;
}

/** Emits `read` with the path and the size in bytes of each file that `readConfigFile` returns. */
export const configReads = new EventEmitter<{ read: [path: string, sizeBytes: number] }>();

/** Reads one of the user's configuration files, which must be in `rootDir` if that is given. */
export function readConfigFile(path: string, rootDir: string | undefined): Result<FileContent, string> {
  const content = readFileSafely(path, { rootDir, maxBytes: IMPORT_LIMITS.bytes });
  if (content.ok) configReads.emit('read', path, content.value.bytes.length);
  return content;
}

/**
 * Like `readConfigFile`, for a caller that cannot continue without the text.
 * @throws InputError
 */
export function readConfigText(path: string, rootDir: string | undefined): string {
  return requireFile(path, { rootDir, maxBytes: IMPORT_LIMITS.bytes }).bytes.toString();
}

/** Returns the folder that a file, and those that it refers to, must be in. Undefined if they may be anywhere. */
export function getRootDir(file: string, { allowOutside }: { readonly allowOutside: boolean }): string | undefined {
  return allowOutside ? undefined : resolveConfigFolder(file);
}

/** Returns the text of a file that the user has named. If it is unreadable, that is reported when it is parsed. */
export function tryReadConfigText(file: string, { allowOutside }: { readonly allowOutside: boolean }) {
  const result = readConfigFile(file, getRootDir(file, { allowOutside }));
  return result.ok ? result.value.bytes.toString() : undefined;
}

/** Where the files that a configuration refers to may be, apart from its own folder. */
export interface InputAccess {
  readonly allowOutside: boolean;
  /** The absolute paths of further files that the user has given. */
  readonly inputs?: readonly string[] | undefined;
  /** Set in a host's folder, whose own reader follows the links as that machine would, and reports those that it cannot. */
  readonly isMirrored?: boolean | undefined;
  /** The folder that has the copies of a blank node's files under their own paths. An absolute path is then looked up only there. */
  readonly machineRoot?: string | undefined;
}

/** Returns the place of a machine's path in the folder that has its files. */
export function toMachinePlace(machineRoot: string, path: string): string {
  return join(machineRoot, posix.resolve('/', path));
}

/** Reads a file that a configuration in `folder` refers to. */
export function readReferencedFile(path: string, folder: string, access: InputAccess) {
  const { allowOutside, inputs, machineRoot = folder } = access;
  const result = readConfigFile(path, allowOutside || inputs?.includes(resolve(path)) ? undefined : machineRoot);
  const isOutside = !result.ok && isOutsideError(result.error);
  return isOutside ? fail('is outside the configuration folder; use --allow-outside to permit this') : result;
}

/** Lists where a folder may have a director's file: under its full path, or ever shorter ends of it, down to its name. */
export function listPlaces(path: string, folder: string): readonly string[] {
  const parts = posix.normalize(path).split('/').filter(Boolean);
  const ends = parts.map((_, i) => parts.slice(i));
  // Names that all begin with a wildcard would match unrelated files in the configuration's own folder.
  const specificEnds = ends.filter((names) => !names.every((name) => /^[*?[]/.test(name)));
  return specificEnds.map((names) => join(folder, ...names));
}

/**
 * Finds the given files that stand for a path on a director, whose last part may have wildcards. Of several with one name, it
 * takes the one whose folders match best, and then the one closest to `folder`. A wildcard never matches the file that has it.
 */
export function findInputs(pattern: string, folder: string, { inputs = [] }: InputAccess): readonly string[] {
  const name = compileGlob(basename(pattern));
  const wanted = dirname(pattern).split('/').reverse();
  const countMatches = (file: string) =>
    [...dirname(file).split('/').reverse(), undefined].findIndex((part, i) => !part || part !== wanted[i]);
  const getDistance = (file: string) => relative(folder, file).split('../').length;
  const hasPattern = (file: string) => {
    const text = tryReadConfigText(file, { allowOutside: true }) ?? '';
    return text.split('\n').some((line) => /^\s*include/.test(line) && line.includes(basename(pattern)));
  };
  const ranked = inputs
    .filter((file) => name?.test(basename(file)) && !hasPattern(file))
    .sort((a, b) => countMatches(b) - countMatches(a) || getDistance(a) - getDistance(b));
  const [best] = ranked;
  const candidates = ranked.filter((file) => countMatches(file) > 0 === countMatches(best ?? '') > 0);
  return uniqueBy(candidates, (file) => basename(file)).sort((a, b) => (basename(a) < basename(b) ? -1 : 1));
}

/** Returns a file's folder with symlinks resolved, or unresolved if it does not exist. */
export function resolveConfigFolder(file: string): string {
  const folder = dirname(resolve(file));
  return attempt(() => getRealPath(folder)) ?? folder;
}

export const WILDCARD = /[*?[{]/;

/** Returns whether a path is a pattern of glob(3), which may match any number of files. */
export function hasWildcard(path: string): boolean {
  return /[*?]|\[.+\]|(?<!\$)\{.*,.*\}/.test(path);
}

/**
 * Expands the wildcards of a path that a configuration in `folder` refers to, in shell order.
 * @throws InputError if a folder that has to be listed is outside, or cannot be read.
 */
export function expandGlob(path: string, folder: string, access: InputAccess): readonly string[] {
  const { allowOutside, inputs = [], machineRoot = folder } = access;
  const listMatches = (parent: string, glob: string, areFolders: boolean): readonly string[] => {
    if (!WILDCARD.test(glob)) return [join(parent, glob)].filter((match) => pathExists(match));
    const isGiven = inputs.some((file) => dirname(file) === resolve(parent));
    const pattern = compileGlob(glob);
    return listFolder(parent, allowOutside || isGiven ? undefined : machineRoot)
      .filter((entry) => entry.isDirectory() === areFolders && pattern?.test(entry.name) && !entry.name.startsWith('.'))
      .map((entry) => join(parent, entry.name));
  };
  // The name of the user's own folder may look like a pattern.
  const expandFolder = (pattern: string): readonly string[] =>
    !hasWildcard(pattern) || pathExists(pattern)
      ? [pattern]
      : expandFolder(dirname(pattern)).flatMap((parent) => listMatches(parent, basename(pattern), true));
  return expandFolder(dirname(path)).flatMap((parent) => listMatches(parent, basename(path), false));
}

/** Returns the path that a director has for a file that `pattern` has matched: each part with a wildcard gets its real name. */
export function toMatchedPath(pattern: string, localPath: string): string {
  const parts = posix.normalize(pattern).split('/');
  const names = localPath.split('/');
  return parts.map((part, i) => (WILDCARD.test(part) ? (names.at(i - parts.length) ?? part) : part)).join('/');
}

/**
 * Compiles a glob(7) pattern for one path component. Returns undefined if it is invalid. The text after each star is
 * matched atomically at its first occurrence, to avoid catastrophic backtracking.
 */
export function compileGlob(glob: string): RegExp | undefined {
  const parts = glob.match(/\*+|\?|\[[^\]]+\]|\{[^{}]*\}|[^*?[{]+|./g) ?? [];
  const translatePart = (part: string) => {
    if (part === '?') return '[^/]';
    if (/^\[.+\]$/.test(part)) return `[${part.slice(1, -1).replace(/^!/, '^').replaceAll('\\', '\\\\')}]`;
    if (/^\{.*\}$/.test(part)) return `(?:${part.slice(1, -1).split(',').map(RegExp.escape).join('|')})`;
    return RegExp.escape(part);
  };
  const pieces = [''];
  for (const part of parts)
    if (part.startsWith('*')) pieces.push('');
    else pieces.push(`${pieces.pop() ?? ''}${translatePart(part)}`);
  const [first = '', ...others] = pieces;
  const end = others.pop();
  const middle = others.map((piece, i) => `(?=([^/]*?${piece}))\\${i + 1}`).join('');
  return attempt(() => new RegExp(`^${first}${middle}${end === undefined ? '' : `[^/]*${end}`}$`));
}
