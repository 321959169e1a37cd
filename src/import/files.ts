import { readdirSync, realpathSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { takeFile } from '../lab/take.ts';
import type { LabNode } from '../model/node.ts';
import { fail, ok, type Result } from '../result.ts';
import { IMPORT_LIMITS } from './limits.ts';
import { shownPath } from './source-location.ts';

/** keepalived's configuration folder on the original machine. It maps to the folder of the imported file. */
export const HOME_OF_CONF = '/etc/keepalived';

/** A configuration file's path on this machine and on the original machine. */
export interface ConfigFilePath {
  readonly local: string;
  readonly there: string;
}

/** Provides the files that a configuration includes. */
export interface ConfigFileSource {
  /** Returns the files matching an original path, in shell order. The last component may contain wildcards. */
  find(path: string): readonly ConfigFilePath[];
  /** Reads a file. The error is phrased to follow the file name, as in "does not exist". */
  take(file: ConfigFilePath): Result<Buffer, string>;
  /** Explains why `find` matched nothing and how to fix it. */
  missing(path: string): string;
}

/** Reads from the folder of the main configuration file, or from anywhere with `allowOutside`. */
export function filesBeside(main: string, { allowOutside }: { readonly allowOutside: boolean }): ConfigFileSource {
  const folder = realFolder(main);
  return {
    find: (path) => {
      const wild = /[*?[{]/.test(basename(path));
      return expand(localOf(path, folder)).map((local) => ({
        local,
        there: wild ? join(dirname(path), basename(local)) : path,
      }));
    },
    take: ({ local }) => {
      const taken = takeFile(local, { within: allowOutside ? undefined : folder, most: IMPORT_LIMITS.bytes });
      return taken.ok ? ok(taken.value.bytes) : fail(outsideWords(taken.error));
    },
    missing: (path) => `file not found at ${shownPath(localOf(path, folder))}; copy it there to import it`,
  };
}

/** Reads from a director's custom keepalived.conf and `files`. `folder` contains the lab file. */
export function filesOf(
  { keepalived, files }: Pick<LabNode, 'keepalived' | 'files'>,
  folder: string,
): ConfigFileSource {
  const held = { ...files, ...(keepalived ? { [join(HOME_OF_CONF, 'keepalived.conf')]: keepalived } : {}) };
  return {
    find: (path) => {
      const pattern = patternOf(basename(path));
      return Object.entries(held)
        .filter(([there]) => there === path || (dirname(there) === dirname(path) && pattern?.test(basename(there))))
        .map(([there, file]) => ({ there, local: join(folder, file.path) }));
    },
    take: ({ there }) => {
      const file = Object.hasOwn(held, there) ? held[there] : undefined;
      return file ? ok(Buffer.from(file.base64, 'base64')) : fail('does not exist');
    },
    missing: (path) => `the lab does not provide ${path} to the node`,
  };
}

/** Maps a path under /etc/keepalived to the local configuration folder. Other paths are unchanged. */
export function localOf(path: string, folder: string): string {
  return path.startsWith(`${HOME_OF_CONF}/`) ? resolve(folder, path.slice(HOME_OF_CONF.length + 1)) : path;
}

/** Returns a file's folder with symlinks resolved, or unresolved if it does not exist. */
export function realFolder(file: string): string {
  try {
    return realpathSync(dirname(resolve(file)));
  } catch {
    return dirname(resolve(file));
  }
}

function outsideWords(why: string): string {
  return why.startsWith('is outside the lab')
    ? 'is outside the configuration folder; use --allow-outside to permit this'
    : why;
}

/** Expands wildcards in the last path component, in shell order. */
function expand(path: string): readonly string[] {
  const [folder, name] = [dirname(path), basename(path)];
  if (!/[*?[{]/.test(name)) return exists(path) ? [path] : [];
  const pattern = patternOf(name);
  const matches = (entry: string) => pattern?.test(entry) === true;
  try {
    return readdirSync(folder, { withFileTypes: true })
      .filter((entry) => !entry.isDirectory() && matches(entry.name) && !entry.name.startsWith('.'))
      .map((entry) => join(folder, entry.name))
      .sort();
  } catch {
    return [];
  }
}

function exists(path: string): boolean {
  try {
    return realpathSync(path) !== '';
  } catch {
    return false;
  }
}

/**
 * Compiles a glob(7) pattern for one path component. Returns undefined if it is invalid. The text after each star is
 * matched atomically at its first occurrence, to avoid catastrophic backtracking.
 */
function patternOf(glob: string): RegExp | undefined {
  const parts = glob.match(/\*+|\?|\[[^\]]+\]|\{[^{}]*\}|[^*?[{]+|./g) ?? [];
  const plain = (text: string) => text.replaceAll(/[.+^$()|[\]{}\\*?]/g, '\\$&');
  const one = (part: string) => {
    if (part === '?') return '[^/]';
    if (/^\[.+\]$/.test(part)) return `[${part.slice(1, -1).replace(/^!/, '^').replaceAll('\\', '\\\\')}]`;
    if (/^\{.*\}$/.test(part)) return `(?:${part.slice(1, -1).split(',').map(plain).join('|')})`;
    return plain(part);
  };
  const pieces = [''];
  for (const part of parts)
    if (part.startsWith('*')) pieces.push('');
    else pieces.push(`${pieces.pop() ?? ''}${one(part)}`);
  const [first = '', ...others] = pieces;
  const end = others.pop();
  const middle = others.map((piece, i) => `(?=([^/]*?${piece}))\\${i + 1}`).join('');
  try {
    return new RegExp(`^${first}${middle}${end === undefined ? '' : `[^/]*${end}`}$`);
  } catch {
    return undefined;
  }
}
