import { basename, dirname, join, resolve } from 'node:path';
import { BUNDLED_LABS_FOLDER, getLabFolders, listLabNames } from '../../config/discovery.ts';
import { findLabFile, readLabFile } from '../../config/read.ts';
import { LAB_FILE_LIMITS } from '../../config/source.ts';
import { readPackageFile } from '../../core/util/folders.ts';
import { attempt, getRealPath, isFile, readFileSafely } from '../../core/util/safe-read.ts';
import type { AvailableLab } from './messages.ts';

/** The only lab files that the UI may start: those that `lab` finds by name, and those given on the command line. */
export class LabFiles {
  readonly #argumentsByName: ReadonlyMap<string, string>;

  constructor(labArguments: readonly string[]) {
    this.#argumentsByName = new Map(labArguments.map((argument) => [readLabName(findLabFile(argument)), argument]));
  }

  /** All labs that can be started: those of the command line, then the user's, then the bundled ones as the manual lists them. */
  get available(): readonly AvailableLab[] {
    const folders = getLabFolders();
    const groups = readLabGroups();
    const order = [...groups.keys()];
    const names = listLabNames().toSorted((a, b) => order.indexOf(a) - order.indexOf(b));
    return [...new Set([...this.#argumentsByName.keys(), ...names])].map((name) => {
      const argument = this.#argumentsByName.get(name);
      const candidates = argument ? [argument, dirname(argument)] : folders.map((folder) => join(folder, name));
      const folder = candidates.find((candidate) => isFile(join(candidate, 'lab.yaml')));
      const isBundled = folder === join(BUNDLED_LABS_FOLDER, name);
      const group = isBundled ? groups.get(name) : undefined;
      return { name, description: folder ? readTitle(folder) : '', isBundled, ...(group && { group }) };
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

/** Maps each bundled lab to the heading under which the manual first lists it, in that order. */
function readLabGroups(): ReadonlyMap<string, string> {
  const manual = attempt(() => readPackageFile('docs/reference/labs.md')) ?? '';
  const groups = new Map<string, string>();
  for (const section of manual.split(/^## /m).slice(1)) {
    const [heading = ''] = section.split('\n');
    for (const [, name = ''] of section.matchAll(/\/labs\/([\w-]+)\)/g))
      if (!groups.has(name)) groups.set(name, heading);
  }
  return groups;
}

function readTitle(folder: string): string {
  const limits = { rootDir: getRealPath(folder), maxBytes: LAB_FILE_LIMITS.bytes };
  const readme = readFileSafely(join(folder, 'README.md'), limits);
  return (readme.ok && /^# (.+)/.exec(readme.value.bytes.toString())?.[1]) || '';
}

/** Falls back to the folder name if the file is invalid. */
function readLabName(path: string): string {
  const parsed = readLabFile(path);
  return parsed.ok ? parsed.value.lab.name : basename(dirname(resolve(path)));
}
