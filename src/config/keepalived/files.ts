import { existsSync, readdirSync, realpathSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, resolve } from 'node:path';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import type { LabNode } from '../../core/model/node.ts';
import { KEEPALIVED_CONF } from '../../nodes/keepalived/conf.ts';
import { attempt, type FileContent, readFileSafely } from '../safe-read.ts';
import { toDisplayPath } from './notes.ts';

/** Input limits for `lab import`. A configuration with 300 services uses about 5% of them. */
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
  /** Real servers per configuration. A lab file allows at most 1,000 nodes. */
  realServers: 900,
  /** Services per lab, which is the maximum size of a lab file mapping. */
  services: 1000,
} as const;

/** Returns the message for an exceeded limit. */
export function describeImportLimit(max: number, unit: string): string {
  return `more than ${max.toLocaleString('en')} ${unit}, which is the limit for lab import`;
}

/** keepalived's configuration folder on the original machine. It maps to the folder of the imported file. */
export const KEEPALIVED_CONF_DIR = '/etc/keepalived';

/** A configuration file's path on this machine and on the original machine. */
export interface ConfigFilePath {
  readonly localPath: string;
  readonly originalPath: string;
}

/** Provides the files that a configuration includes. */
export interface ConfigFileSource {
  /** Returns the files matching an original path, in shell order. The last component may contain wildcards. */
  find(path: string): readonly ConfigFilePath[];
  /** Reads a file. The error is phrased to follow the file name, as in "does not exist". */
  read(file: ConfigFilePath): Result<Buffer, string>;
  /** Explains why `find` matched nothing and how to fix it. */
  describeMissing(path: string): string;
}

/** Reads from the folder of the main configuration file, or from anywhere with `allowOutside`. */
export function createDiskFileSource(main: string, allowOutside: boolean): ConfigFileSource {
  const folder = resolveConfigFolder(main);
  const toLocalPath = (path: string) =>
    path.startsWith(`${KEEPALIVED_CONF_DIR}/`) ? resolve(folder, path.slice(KEEPALIVED_CONF_DIR.length + 1)) : path;
  return {
    find: (path) =>
      expandGlob(toLocalPath(path)).map((localPath) => ({
        localPath,
        originalPath: WILDCARD.test(basename(path)) ? join(dirname(path), basename(localPath)) : path,
      })),
    read: ({ localPath }) => {
      const result = readConfigFile(localPath, allowOutside ? undefined : folder);
      if (result.ok) return ok(result.value.bytes);
      const isOutside = result.error.startsWith('is outside the lab');
      return isOutside ? fail('is outside the configuration folder; use --allow-outside to permit this') : result;
    },
    describeMissing: (path) => `file not found at ${toDisplayPath(toLocalPath(path))}; copy it there to import it`,
  };
}

/** Reads one of the user's configuration files, which must be in `rootDir` if that is given. */
export function readConfigFile(path: string, rootDir: string | undefined): Result<FileContent, string> {
  return readFileSafely(path, { rootDir, maxBytes: IMPORT_LIMITS.bytes });
}

/** Returns the text of a file that the user has named. If it is unreadable, that is reported when it is parsed. */
export function tryReadConfigText(file: string, { allowOutside }: { readonly allowOutside: boolean }) {
  const result = readConfigFile(file, allowOutside ? undefined : resolveConfigFolder(file));
  return result.ok ? result.value.bytes.toString() : undefined;
}

/** Reads from a director's custom keepalived.conf and `files`. `folder` contains the lab file. */
export function createNodeFileSource(
  { keepalived, files }: Pick<LabNode, 'keepalived' | 'files'>,
  folder: string,
): ConfigFileSource {
  const nodeFiles: typeof files = { ...files, ...(keepalived && { [KEEPALIVED_CONF]: keepalived }) };
  return {
    find: (path) => {
      const pattern = compileGlob(basename(path));
      const matches = (other: string) => dirname(other) === dirname(path) && pattern?.test(basename(other));
      return Object.entries(nodeFiles).flatMap(([originalPath, file]) => {
        const localPath = isAbsolute(file.path) ? file.path : join(folder, file.path);
        return originalPath === path || matches(originalPath) ? { originalPath, localPath } : [];
      });
    },
    read: ({ originalPath }) => {
      const file = Object.hasOwn(nodeFiles, originalPath) ? nodeFiles[originalPath] : undefined;
      if (file?.external) return fail('is too large for a configuration file');
      return file ? ok(Buffer.from(file.base64, 'base64')) : fail('does not exist');
    },
    describeMissing: (path) => `the lab does not provide ${path} to the node`,
  };
}

/** Returns a file's folder with symlinks resolved, or unresolved if it does not exist. */
export function resolveConfigFolder(file: string): string {
  const folder = dirname(resolve(file));
  return attempt(() => realpathSync(folder)) ?? folder;
}

const WILDCARD = /[*?[{]/;

/** Expands wildcards in the last path component, in shell order. */
export function expandGlob(path: string): readonly string[] {
  if (!WILDCARD.test(basename(path))) return existsSync(path) ? [path] : [];
  const pattern = compileGlob(basename(path));
  return (attempt(() => readdirSync(dirname(path), { withFileTypes: true })) ?? [])
    .filter((entry) => !entry.isDirectory() && pattern?.test(entry.name) && !entry.name.startsWith('.'))
    .map((entry) => join(dirname(path), entry.name))
    .sort();
}

/**
 * Compiles a glob(7) pattern for one path component. Returns undefined if it is invalid. The text after each star is
 * matched atomically at its first occurrence, to avoid catastrophic backtracking.
 */
function compileGlob(glob: string): RegExp | undefined {
  const parts = glob.match(/\*+|\?|\[[^\]]+\]|\{[^{}]*\}|[^*?[{]+|./g) ?? [];
  const escapeLiteral = (text: string) => text.replaceAll(/[.+^$()|[\]{}\\*?]/g, '\\$&');
  const translatePart = (part: string) => {
    if (part === '?') return '[^/]';
    if (/^\[.+\]$/.test(part)) return `[${part.slice(1, -1).replace(/^!/, '^').replaceAll('\\', '\\\\')}]`;
    if (/^\{.*\}$/.test(part)) return `(?:${part.slice(1, -1).split(',').map(escapeLiteral).join('|')})`;
    return escapeLiteral(part);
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
