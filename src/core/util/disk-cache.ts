import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { ensureFolder } from './safe-files.ts';
import { attempt } from './safe-read.ts';

/** JSON values under $XDG_CACHE_HOME/lvslab or ~/.cache/lvslab, by the digest of a JSON key. The files are safe to delete. */
export class DiskCache<T> {
  readonly #name: string;

  constructor(name: string) {
    this.#name = name;
  }

  /** Returns undefined if the entry is missing or incomplete. */
  read(key: unknown): T | undefined {
    return attempt(() => JSON.parse(readFileSync(this.#getPath(key), 'utf8')) as T);
  }

  write(key: unknown, value: T): void {
    // Without a writable cache, the next run only takes longer.
    attempt(() => {
      const path = this.#getPath(key);
      ensureFolder(dirname(path));
      writeFileSync(path, JSON.stringify(value), { mode: 0o600 });
    });
  }

  #getPath(key: unknown): string {
    const digest = createHash('sha256').update(JSON.stringify(key)).digest('hex');
    return join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'lvslab', this.#name, `${digest}.json`);
  }
}
