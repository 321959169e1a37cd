import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Files } from './own-files.ts';

/** Replaces text in every file. */
export type Edit = readonly [pattern: string | RegExp, replacement: string];

/** Reads a folder of test/fixtures/change. */
export function readChangeFixture(name: string): Files {
  const folder = join('test/fixtures/change', name);
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((p) =>
    statSync(join(folder, p)).isFile(),
  );
  return Object.fromEntries(paths.sort().map((path) => [path, readFileSync(join(folder, path), 'utf8')]));
}

/** @throws Error if an edit changes nothing. */
export function editFiles(files: Files, ...edits: readonly Edit[]): Files {
  return edits.reduce((before, [pattern, replacement]) => {
    const after = Object.entries(before).map(([path, text]) => [path, text.replace(pattern, replacement)] as const);
    if (after.every(([path, text]) => text === before[path])) throw new Error(`no file has ${pattern}`);
    return Object.fromEntries(after);
  }, files);
}

/** Returns the arguments that name the files: the lab file, or else all of them. */
export function writeVersion(folder: string, files: Files): readonly string[] {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  return ('lab.yaml' in files ? ['lab.yaml'] : Object.keys(files)).map((path) => join(folder, path));
}
