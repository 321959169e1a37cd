import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The src/ folder when running from source, at any depth; otherwise the bundled file in dist/. */
const CODE_URL = import.meta.url.replace(/^(.*\/src\/).*\.ts$/, '$1');

/** The root folder of the package, which contains labs/, images/, src/ and dist/. */
export const PACKAGE_ROOT = fileURLToPath(new URL('..', CODE_URL));

/** Returns the folder for data that outlives a command, under $XDG_STATE_HOME or ~/.local/state. */
export function getStateFolder(): string {
  return join(process.env['XDG_STATE_HOME'] || join(homedir(), '.local', 'state'), 'lvslab');
}

/** Runs `work` with a new private folder, and removes the folder afterwards. `purpose` becomes part of its name. */
export async function withTemporaryFolder<T>(purpose: string, work: (folder: string) => Promise<T>): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), `lvslab-${purpose}-`));
  try {
    return await work(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Reads a text file that comes with lvslab, by its path in the package. */
export function readPackageFile(path: string): string {
  return readFileSync(join(PACKAGE_ROOT, path), 'utf8');
}
