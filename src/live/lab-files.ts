import { createHash } from 'node:crypto';
import { closeSync, constants, openSync, realpathSync, writeFileSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { adviceOn } from '../advice/advise.ts';
import type { Diagnostic } from '../lab/diagnostic.ts';
import { LIMITS } from '../lab/limits.ts';
import { labNames } from '../lab/names.ts';
import { findLabFile, readLabFile } from '../lab/read.ts';
import { takeFile } from '../lab/take.ts';
import type { EditorDiagnostic, FileView } from './data.ts';

/**
 * The lab files that the UI may read, write and start: those that `lab` finds by name and those given on the command
 * line. No other file is accessible, even through a symlink out of the lab's folder.
 */
export class LabFiles {
  readonly #given: Map<string, string>;
  /** After a lab is renamed in the UI, open editors still use its old name. */
  readonly #former = new Map<string, string>();

  constructor(given: readonly string[]) {
    this.#given = new Map(given.map((argument) => [ownName(findLabFile(argument)), argument]));
  }

  /** The names of all labs that can be started. */
  get names(): readonly string[] {
    return [...new Set([...this.#given.keys(), ...labNames()])].sort();
  }

  /**
   * Returns the name or path to load a lab with.
   * @throws Error if the UI has no access to the lab.
   */
  argumentOf(name: string): string {
    const known = this.#given.get(name) ?? labNames().find((own) => own === name) ?? this.#former.get(name);
    if (known === undefined)
      throw new Error(`lab ${name} not found in labs/; to use another lab file, run: lab ui PATH/lab.yaml`);
    return known;
  }

  /** Reads a lab file along with its diagnostics. */
  read(name: string): FileView {
    const { path, bytes } = this.#take(name);
    const text = bytes.toString('utf8');
    if (!Buffer.from(text).equals(bytes)) throw new Error(`${path} is not valid UTF-8`);
    return { path, text, version: versionOf(bytes), remarks: this.check(name, text) };
  }

  /** Returns the errors or lint warnings for `text`, as if it were the content of the lab file. */
  check(name: string, text: string): readonly EditorDiagnostic[] {
    const read = readLabFile(findLabFile(this.argumentOf(name)), { bytes: Buffer.from(text) });
    if (!read.ok) return read.error.map((mistake) => remark('mistake', mistake, mistake.message));
    return adviceOn(read.value).map((advice) =>
      remark('advice', advice, `${advice.message}: ${advice.reason}. ${advice.fix}`),
    );
  }

  /**
   * Writes a lab file.
   * @throws Error if the file has changed since `version` was read.
   */
  save(name: string, text: string, version: string): FileView {
    const { path, bytes } = this.#take(name);
    if (versionOf(bytes) !== version)
      throw new Error(`${path} has changed on disk since you opened it; copy your edits and reopen it`);
    if (Buffer.byteLength(text) > LIMITS.bytes) throw new Error(`${path} would exceed the size limit for lab files`);
    const file = openSync(realpathSync(path), constants.O_WRONLY | constants.O_TRUNC | constants.O_NOFOLLOW);
    try {
      writeFileSync(file, text);
    } finally {
      closeSync(file);
    }
    const own = ownName(path);
    if (own !== name) {
      this.#given.delete(name);
      this.#former.set(name, path);
      this.#given.set(own, path);
    }
    return this.read(name);
  }

  #take(name: string): { readonly path: string; readonly bytes: Buffer } {
    const path = findLabFile(this.argumentOf(name));
    const taken = takeFile(path, { within: realpathSync(dirname(path)), most: LIMITS.bytes });
    if (!taken.ok) throw new Error(`${path} ${taken.error}`);
    return { path, bytes: taken.value.bytes };
  }
}

/** Falls back to the folder name if the file is invalid. */
function ownName(path: string): string {
  const read = readLabFile(path);
  return read.ok ? read.value.lab.name : basename(dirname(resolve(path)));
}

function remark(kind: EditorDiagnostic['kind'], { place, related }: Diagnostic, message: string): EditorDiagnostic {
  const { line, column, length } = place ?? { line: 1, column: 1, length: 0 };
  const more = related ? ` (${related.message}, line ${related.line})` : '';
  return { kind, line, column, length, message: `${message}${more}` };
}

function versionOf(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex');
}
