import { execFile } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { promisify } from 'node:util';

/** Caches conda-forge packages between runs, in one folder per package. */
const CACHE_FOLDER = resolve('node_modules/.cache/conda');

/**
 * Installs packages, starting over after an interrupted attempt. Runs under `flock` because test files may share
 * packages.
 */
const INSTALL = `[ ! -e "$0/whole" ] || exit 0
rm -rf "$0" && micromamba create -y -q -p "$0" --override-channels -c conda-forge "$@" && touch "$0/whole"`;

/**
 * Installs a conda-forge package and returns the path of `program`, or the reason it is unavailable. `extraPackages`
 * are installed into the same prefix.
 */
export async function installFromConda(
  name: string,
  program: string,
  extraPackages: readonly string[] = [],
): Promise<{ readonly path: string } | { readonly missing: string }> {
  const prefix = `${CACHE_FOLDER}/${name}`;
  mkdirSync(CACHE_FOLDER, { recursive: true });
  try {
    const sh = ['sh', '-c', INSTALL, prefix, name, ...extraPackages];
    await promisify(execFile)('flock', [`${prefix}.lock`, ...sh], { timeout: 60_000 });
    return { path: `${prefix}/bin/${program}` };
  } catch (error) {
    return { missing: `micromamba cannot install ${name} here: ${(error as Error).message}` };
  }
}
