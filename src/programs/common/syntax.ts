// How a program's files become a tree of statements, whether they are on this machine or belong to a node.

import type { LabNode, UserFile } from '../../core/model/node.ts';
import { STAND_IN_PATH } from '../../nodes/base/node-config.ts';
import { compileGlob } from './files.ts';
import type { Block } from './statements.ts';

export interface SourceFile {
  /** The path in the locations of its statements. */
  readonly path: string;
  readonly bytes: Buffer;
}

/** What a program can read on a machine. */
export interface ProgramFiles {
  /** Returns the files that an absolute path names, by their paths on the machine, in shell order. It may have wildcards. */
  find(pattern: string): ReadonlyMap<string, SourceFile>;
  /** The machine's name in conditionals. */
  readonly host?: string | undefined;
  /** `NAME=VALUE` pairs. */
  readonly environment?: readonly string[] | undefined;
}

export interface Syntax {
  /** The program's name, and the key under which a node in a lab file names its files. */
  readonly name: string;
  /** Where a machine has the main file. */
  readonly path: string;
  /**
   * Returns the statements that take effect on a machine, with includes, conditionals and parameters resolved. It skips
   * what it cannot read and never fails, because the program validates its files itself.
   */
  parse(files: ProgramFiles): Block;
}

/** Selects the files that an absolute path with wildcards names, in shell order. */
export function selectFiles<T>(files: Readonly<Record<string, T>>, pattern: string): readonly (readonly [string, T])[] {
  const globs = pattern.split('/').map(compileGlob);
  const matches = (parts: readonly string[]) =>
    parts.length === globs.length && parts.every((part, i) => globs[i]?.test(part));
  return Object.entries(files)
    .filter(([path]) => path === pattern || matches(path.split('/')))
    .sort(([a], [b]) => (a < b ? -1 : 1));
}

/** Returns what the programs of a node can read if it has these files. */
export function toProgramFiles(
  { name, configId, environment }: Pick<LabNode, 'name' | 'configId' | 'environment'>,
  files: Readonly<Record<string, UserFile | string>>,
): ProgramFiles {
  const toSourceFile = (target: string, file: UserFile | string): SourceFile => {
    if (typeof file === 'string') return { path: target, bytes: Buffer.from(file) };
    return { path: file.path === STAND_IN_PATH ? target : file.path, bytes: Buffer.from(file.base64, 'base64') };
  };
  return {
    find: (pattern) => new Map(selectFiles(files, pattern).map(([path, file]) => [path, toSourceFile(path, file)])),
    host: configId ?? name,
    environment,
  };
}

/** Returns the main file of a program, if the node has a key for it. Any other is among its `files`. */
export function findMainFile({ keepalived, routing, tableManager }: LabNode, program: string): UserFile | undefined {
  if (program === 'keepalived') return keepalived;
  return [routing, tableManager].find((own) => own?.program === program)?.file;
}

const treesByNode = new WeakMap<LabNode, Map<string, Block>>();

/** Returns the statements of the user's files for a program on a node. Empty if the node has none. */
export function parseNodeFiles({ name, path, parse }: Syntax, node: LabNode): Block {
  const trees = treesByNode.get(node) ?? new Map<string, Block>();
  const main = findMainFile(node, name);
  const tree = trees.get(name) ?? parse(toProgramFiles(node, main ? { ...node.files, [path]: main } : node.files));
  treesByNode.set(node, trees.set(name, tree));
  return tree;
}
