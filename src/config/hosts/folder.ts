// Reads a folder that mirrors the file system of a machine.

import { readdirSync, readlinkSync, realpathSync } from 'node:fs';
import { join, posix } from 'node:path';
import { attempt, isFile, tryStat } from '../../core/util/safe-read.ts';
import type { LocalFile } from '../../programs/common/config-folder.ts';
import { readConfigFile } from '../../programs/common/files.ts';

export interface HostFile extends LocalFile {
  /** Its path on the machine. For a link, `path` and the content are those of the destination. */
  readonly target: string;
  readonly text: string;
}

export interface HostFolder {
  readonly path: string;
  /** In the order of their paths. */
  readonly files: readonly HostFile[];
  /** The destination of each symbolic link, as written, by its path on the machine. */
  readonly links: ReadonlyMap<string, string>;
  /** Why a file cannot be read, by its path on the machine. */
  readonly unreadable: ReadonlyMap<string, string>;
}

function listEntries(folder: string) {
  const entries = attempt(() => readdirSync(folder, { withFileTypes: true })) ?? [];
  return entries.filter(({ name }) => !name.startsWith('.git')).sort((a, b) => (a.name < b.name ? -1 : 1));
}

function isFolder(path: string): boolean {
  return tryStat(path)?.isDirectory() === true;
}

/** Lists the machines that an argument stands for: itself if it has an `etc`, or its subfolders if one of them has. */
export function listHostFolders(argument: string): readonly string[] {
  const isHost = (path: string) => isFolder(join(path, 'etc'));
  if (isHost(argument)) return [argument];
  const visible = listEntries(argument).filter(({ name }) => !name.startsWith('.'));
  const folders = visible.map(({ name }) => join(argument, name)).filter(isFolder);
  const isOutput = (path: string) => ['lab.yaml', 'results.json'].some((name) => isFile(join(path, name)));
  return folders.some(isHost) ? folders.filter((path) => !isOutput(path)) : [];
}

/** A link leads to a file of the mirrored machine, and never to one of this machine. */
export function readHostFolder(folder: string): HostFolder {
  const root = realpathSync(folder);
  const links = new Map<string, string>();
  const unreadable = new Map<string, string>();
  const walk = (parent: string): readonly HostFile[] =>
    listEntries(join(root, parent)).flatMap((entry) => {
      const target = posix.join(parent, entry.name);
      if (entry.isDirectory()) return walk(target);
      if (entry.isSymbolicLink()) links.set(target, readlinkSync(join(root, target)));
      const path = join(root, posix.resolve(parent, links.get(target) ?? entry.name));
      const content = readConfigFile(path, root);
      if (content.ok) return { ...content.value, path, target, text: content.value.bytes.toString() };
      unreadable.set(target, links.has(target) ? "is a link to no file in the host's folder" : content.error);
      return [];
    });
  return { path: root, files: walk('/'), links, unreadable };
}

export function selectHostFiles({ files }: HostFolder, pattern: RegExp): readonly HostFile[] {
  return files.filter(({ target }) => pattern.test(target));
}

export function findHostFile({ files }: HostFolder, path: string): HostFile | undefined {
  return files.find(({ target }) => target === path);
}

/** Lists the lines that are no comments, with continuation lines joined. */
export function listLines(text: string): readonly string[] {
  const lines = text.replaceAll(/\\\r?\n/g, ' ').split('\n');
  return lines.map((line) => line.trim()).filter((line) => /^[^#;]/.test(line));
}

/** Lists the values of the `KEY=VALUE` lines whose key matches a regular expression. */
export function listRawValues(text: string, key: string): readonly string[] {
  const pattern = new RegExp(`^(?:${key})\\s*=(.*)`);
  return listLines(text).flatMap((line) => pattern.exec(line)?.[1]?.trim() || []);
}

/** Lists those values without quotes around them. */
export function listValues(text: string, key: string): readonly string[] {
  return listRawValues(text, key).flatMap((value) => value.replace(/^(["'])([^"']*)\1$/, '$2') || []);
}

/** Lists the bodies of the sections of an INI file that have a name. */
export function listSections(text: string, name: string): readonly string[] {
  return text.split(/^(?=\[)/m).filter((section) => section.startsWith(`[${name}]`));
}
