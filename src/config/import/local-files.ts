import { basename, join, posix, resolve } from 'node:path';
import { ok, type Result } from '../../core/errors/result.ts';
import type { UserFile } from '../../core/model/node.ts';
import { tryStat } from '../discovery.ts';
import { expandGlob, readConfigFile, resolveConfigFolder } from '../keepalived/files.ts';
import { toDisplayPath } from '../keepalived/notes.ts';
import type { FileContent } from '../safe-read.ts';

/** A file on this machine. */
export interface LocalFile extends FileContent {
  /** The absolute path. */
  readonly path: string;
}

/** Finds the user's copy of a file, given its path on the director. */
export type FileFinder = (path: string) => LocalFile | undefined;

/** Reads the files next to one of the user's configuration files. Others need `allowOutside`. */
export class ConfigFolder {
  readonly #folder: string;
  readonly #allowOutside: boolean;

  constructor(file: string, allowOutside: boolean) {
    this.#folder = resolveConfigFolder(file);
    this.#allowOutside = allowOutside;
  }

  read(path: string): Result<LocalFile, string> {
    const result = readConfigFile(path, this.#allowOutside ? undefined : this.#folder);
    return result.ok ? ok({ ...result.value, path: resolve(path) }) : result;
  }

  /** Looks for a file under its full path, and then under ever shorter ends of it, down to its name. */
  readonly find: FileFinder = (path) => this.#listPlaces(path).flatMap((place) => this.#tryRead(place))[0];

  /** Like `find`, for a path whose last part may have wildcards. The keys are the paths on the director. */
  readonly findAll = (pattern: string): ReadonlyMap<string, LocalFile> => {
    const found = pattern.includes('*')
      ? this.#listPlaces(pattern)
          .flatMap(expandGlob)
          .flatMap((place) => this.#tryRead(place))
      : [this.find(pattern) ?? []].flat();
    return new Map(found.map((file) => [posix.join(posix.dirname(pattern), basename(file.path)), file]));
  };

  /** Returns why a file that is there cannot be read, such as a link that leads out of the folder. */
  explainUnreadable(path: string): string | undefined {
    const place = this.#listPlaces(path).find((candidate) => tryStat(candidate)?.isFile());
    const result = place === undefined ? undefined : this.read(place);
    return result?.ok === false ? `${toDisplayPath(place ?? '')} ${result.error}` : undefined;
  }

  #listPlaces(path: string): readonly string[] {
    const parts = posix.normalize(path).split('/').filter(Boolean);
    // A wildcard alone would match the configuration's own folder.
    const count = parts.length - Number(path.includes('*'));
    return parts.slice(0, count).map((_, i) => join(this.#folder, ...parts.slice(i)));
  }

  #tryRead(path: string): readonly LocalFile[] {
    const result = this.read(path);
    return result.ok ? [result.value] : [];
  }
}

export function toUserFile({ path, bytes, mode }: LocalFile): UserFile {
  return { path: toDisplayPath(path), base64: bytes.toString('base64'), mode };
}
