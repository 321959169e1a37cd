import { createHash } from 'node:crypto';
import { closeSync, constants, openSync, realpathSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { BUNDLED_LABS_FOLDER, getLabFolders, listLabNames } from '../../config/discovery.ts';
import { lintLab } from '../../config/lint/lint.ts';
import { findLabFile, readLabFile } from '../../config/read.ts';
import { LAB_FILE_LIMITS } from '../../config/source.ts';
import type { Diagnostic } from '../../core/errors/diagnostic.ts';
import { isFile, readFileSafely } from '../../core/util/safe-read.ts';
import type { AvailableLab, EditorDiagnostic, FileView } from './messages.ts';

/**
 * The lab files that the UI may read, write and start: those that `lab` finds by name and those given on the command
 * line. No other file is accessible, even through a symlink out of the lab's folder.
 */
export class LabFiles {
  readonly #argumentsByName: Map<string, string>;
  /** After a lab is renamed in the UI, open editors still use its old name. */
  readonly #argumentsByFormerName = new Map<string, string>();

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
    const argument =
      this.#argumentsByName.get(name) ??
      listLabNames().find((candidate) => candidate === name) ??
      this.#argumentsByFormerName.get(name);
    if (argument === undefined)
      throw new Error(`lab ${name} not found in labs/; to use another lab file, run: lab ui PATH/lab.yaml`);
    return argument;
  }

  /** Reads a lab file along with its diagnostics. */
  read(name: string): FileView {
    const { path, bytes } = this.#readBytes(name);
    const text = bytes.toString('utf8');
    if (!Buffer.from(text).equals(bytes)) throw new Error(`${path} is not valid UTF-8`);
    return { path, text, version: hashContent(bytes), diagnostics: this.check(name, text) };
  }

  /** Returns the errors or lint warnings for `text`, as if it were the content of the lab file. */
  check(name: string, text: string): readonly EditorDiagnostic[] {
    const parsed = readLabFile(findLabFile(this.resolveArgument(name)), { bytes: Buffer.from(text) });
    if (!parsed.ok) return parsed.error.map((diagnostic) => toEditorDiagnostic('error', diagnostic));
    return lintLab(parsed.value).map((warning) =>
      toEditorDiagnostic('warning', { ...warning, message: `${warning.message}: ${warning.reason}. ${warning.fix}` }),
    );
  }

  /**
   * Writes a lab file.
   * @throws Error if the file has changed since `version` was read.
   */
  save(name: string, text: string, version: string): FileView {
    const { path, bytes } = this.#readBytes(name);
    if (hashContent(bytes) !== version)
      throw new Error(`${path} has changed on disk since you opened it; copy your edits and reopen it`);
    if (Buffer.byteLength(text) > LAB_FILE_LIMITS.bytes)
      throw new Error(`${path} would exceed the size limit for lab files`);
    const file = openSync(realpathSync(path), constants.O_WRONLY | constants.O_TRUNC | constants.O_NOFOLLOW);
    try {
      writeFileSync(file, text);
    } finally {
      closeSync(file);
    }
    const newName = readLabName(path);
    if (newName !== name) {
      this.#argumentsByName.delete(name);
      this.#argumentsByFormerName.set(name, path);
      this.#argumentsByName.set(newName, path);
    }
    return this.read(name);
  }

  #readBytes(name: string): { readonly path: string; readonly bytes: Buffer } {
    const path = findLabFile(this.resolveArgument(name));
    const file = readFileSafely(path, { rootDir: realpathSync(dirname(path)), maxBytes: LAB_FILE_LIMITS.bytes });
    if (!file.ok) throw new Error(`${path} ${file.error}`);
    return { path, bytes: file.value.bytes };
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

function toEditorDiagnostic(kind: 'error' | 'warning', { location, related, message }: Diagnostic): EditorDiagnostic {
  const { line, column, length } = location ?? { line: 1, column: 1, length: 0 };
  const suffix = related ? ` (${related.message}, line ${related.line})` : '';
  return { kind, line, column, length, message: `${message}${suffix}` };
}

function hashContent(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex');
}
