import { realpathSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { BUNDLED_LABS_FOLDER, getLabFolders, listLabNames } from '../../config/discovery.ts';
import { findLabFile, readLabFile } from '../../config/read.ts';
import { LAB_FILE_LIMITS } from '../../config/source.ts';
import { isFile, readFileSafely } from '../../core/util/safe-read.ts';
import type { AvailableLab } from './messages.ts';

/** The only lab files that the UI may start: those that `lab` finds by name, and those given on the command line. */
export class LabFiles {
  readonly #argumentsByName: ReadonlyMap<string, string>;

  constructor(labArguments: readonly string[]) {
    this.#argumentsByName = new Map(labArguments.map((argument) => [readLabName(findLabFile(argument)), argument]));
  }

  /** All labs that can be started: those of the command line, then the others by name. */
  get available(): readonly AvailableLab[] {
    const folders = getLabFolders();
    return [...new Set([...this.#argumentsByName.keys(), ...listLabNames()])].map((name) => {
      const argument = this.#argumentsByName.get(name);
      const candidates = argument ? [argument, dirname(argument)] : folders.map((folder) => join(folder, name));
      const folder = candidates.find((candidate) => isFile(join(candidate, 'lab.yaml')));
      return {
        name,
        description: folder ? readTitle(folder) : '',
        isBundled: folder === join(BUNDLED_LABS_FOLDER, name),
      };
    });
  }

  /**
   * Returns the name or path to load a lab with.
   * @throws Error if the UI has no access to the lab.
   */
  resolveArgument(name: string): string {
    const argument = this.#argumentsByName.get(name) ?? listLabNames().find((candidate) => candidate === name);
    if (argument === undefined)
      throw new Error(`lab ${name} not found in labs/; to use another lab file, run: lab ui PATH/lab.yaml`);
    return argument;
  }
}

function readTitle(folder: string): string {
  const limits = { rootDir: realpathSync(folder), maxBytes: LAB_FILE_LIMITS.bytes };
  const readme = readFileSafely(join(folder, 'README.md'), limits);
  return (readme.ok && /^# (.+)/.exec(readme.value.bytes.toString())?.[1]) || '';
}

/** Falls back to the folder name if the file is invalid. */
function readLabName(path: string): string {
  const parsed = readLabFile(path);
  return parsed.ok ? parsed.value.lab.name : basename(dirname(resolve(path)));
}
