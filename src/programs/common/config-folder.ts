import { basename, dirname, posix, resolve } from 'node:path';
import { ok, type Result } from '../../core/errors/result.ts';
import type { UserFile } from '../../core/model/node.ts';
import { type FileContent, tryStat } from '../../core/util/safe-read.ts';
import type { InputAccess } from './files.ts';
import { expandGlob, findInputs, listPlaces, readReferencedFile, resolveConfigFolder } from './files.ts';
import { toDisplayPath } from './notes.ts';

/** A file on this machine. */
export interface LocalFile extends FileContent {
  /** The absolute path. */
  readonly path: string;
}

/** Reads the files next to one of the user's configuration files, and then those that the user has given. */
export class ConfigFolder {
  readonly #folder: string;
  readonly #access: InputAccess;

  constructor(file: string, access: InputAccess) {
    this.#folder = resolveConfigFolder(file);
    this.#access = access;
  }

  read(path: string): Result<LocalFile, string> {
    const result = readReferencedFile(path, this.#folder, this.#access);
    return result.ok ? ok({ ...result.value, path: resolve(path) }) : result;
  }

  /** Finds the user's copy of a director's file. */
  find(path: string): LocalFile | undefined {
    return this.#readAll([...listPlaces(path, this.#folder), ...findInputs(path, this.#folder, this.#access)])[0];
  }

  /** Like `find`, for a path whose last part may have wildcards. The keys are the paths on the director. */
  findAll(pattern: string): ReadonlyMap<string, LocalFile> {
    const matches = listPlaces(pattern, this.#folder).flatMap(expandGlob);
    // A wildcard alone would match every given file.
    const given = findInputs(pattern, this.#folder, this.#access).filter(
      (file) => basename(pattern) !== '*' || basename(dirname(file)) === basename(dirname(pattern)),
    );
    const files = matches.length > 0 ? matches : given;
    const found = pattern.includes('*') ? this.#readAll(files) : [this.find(pattern) ?? []].flat();
    return new Map(found.map((file) => [posix.join(posix.dirname(pattern), basename(file.path)), file]));
  }

  /** Returns why a file that is there cannot be read, such as a link that leads out of the folder. */
  explainUnreadable(path: string): string | undefined {
    const place = listPlaces(path, this.#folder).find((candidate) => tryStat(candidate)?.isFile());
    const result = place === undefined ? undefined : this.read(place);
    return result?.ok === false ? `${toDisplayPath(place ?? '')} ${result.error}` : undefined;
  }

  #readAll(paths: readonly string[]): readonly LocalFile[] {
    return paths.map((path) => this.read(path)).flatMap((result) => (result.ok ? result.value : []));
  }
}

export function toUserFile({ path, bytes, mode }: LocalFile): UserFile {
  return { path: toDisplayPath(path), base64: bytes.toString('base64'), mode };
}
