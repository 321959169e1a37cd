import { createHash } from 'node:crypto';
import { closeSync, constants, openSync, realpathSync, writeFileSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { adviceOn } from '../advice/advise.ts';
import type { Diagnostic } from '../lab/diagnostic.ts';
import { LIMITS } from '../lab/limits.ts';
import { labNames } from '../lab/names.ts';
import { findLabFile, readLabFile } from '../lab/read.ts';
import { takeFile } from '../lab/take.ts';
import type { FileView, Remark } from './data.ts';

/**
 * The lab files that a page may read, write and start: those that `lab` finds by their names, and those that were named on
 * the command line. No other file can be named, nor reached by a link that leads out of the lab's folder.
 */
export class LabFiles {
  /** By the lab's name, the argument of the command line that names its file. */
  readonly #given: Map<string, string>;
  /** The same by names that labs had before the page changed them: an open editor still has them. */
  readonly #former = new Map<string, string>();

  constructor(given: readonly string[]) {
    this.#given = new Map(given.map((argument) => [ownName(findLabFile(argument)), argument]));
  }

  /** The names of all labs that can be started. */
  get names(): readonly string[] {
    return [...new Set([...this.#given.keys(), ...labNames()])].sort();
  }

  /** Returns what names a lab on the command line; throws if the page may not have it. */
  argumentOf(name: string): string {
    const known = this.#given.get(name) ?? labNames().find((own) => own === name) ?? this.#former.get(name);
    if (known === undefined)
      throw new Error(
        `there is no lab ${name} in labs/, and the page was started without its file: lab ui PATH/lab.yaml`,
      );
    return known;
  }

  /** Reads a lab's file, with what is wrong in it. */
  read(name: string): FileView {
    const { path, bytes } = this.#take(name);
    const text = bytes.toString('utf8');
    if (!Buffer.from(text).equals(bytes)) throw new Error(`${path} is no UTF-8 text`);
    return { path, text, version: versionOf(bytes), remarks: this.check(name, text) };
  }

  /** Returns what is wrong in a text, or advised, as if the lab's file held it. */
  check(name: string, text: string): readonly Remark[] {
    const read = readLabFile(findLabFile(this.argumentOf(name)), { bytes: Buffer.from(text) });
    if (!read.ok) return read.error.map((mistake) => remark('mistake', mistake, mistake.message));
    return adviceOn(read.value).map((advice) =>
      remark('advice', advice, `${advice.message}: ${advice.reason}. ${advice.fix}`),
    );
  }

  /** Writes a lab's file, unless another program has changed it since this version was read. */
  save(name: string, text: string, version: string): FileView {
    const { path, bytes } = this.#take(name);
    if (versionOf(bytes) !== version)
      throw new Error(`${path} has changed since it was opened here: copy your text, and open it again`);
    if (Buffer.byteLength(text) > LIMITS.bytes) throw new Error(`${path} would be larger than a lab file may be`);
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

/** Returns the name of the lab in a file; while the file has mistakes, that of its folder. */
function ownName(path: string): string {
  const read = readLabFile(path);
  return read.ok ? read.value.lab.name : basename(dirname(resolve(path)));
}

function remark(kind: Remark['kind'], { place, related }: Diagnostic, message: string): Remark {
  const { line, column, length } = place ?? { line: 1, column: 1, length: 0 };
  const more = related ? ` (${related.message}, line ${related.line})` : '';
  return { kind, line, column, length, message: `${message}${more}` };
}

function versionOf(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex');
}
