import { mkdirSync, mkdtempSync, realpathSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { expect, it } from 'vitest';
import { locateDependencies } from '../../../src/core/util/packages.ts';

/** Writes packages, given as the names of their dependencies by folder, and locates those of `node_modules/app`. */
function locate(packages: Readonly<Record<string, readonly string[]>>) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'lvslab-packages-')));
  for (const [folder, names] of Object.entries(packages)) {
    const dependencies = Object.fromEntries(names.map((name) => [name, '1']));
    mkdirSync(join(root, folder), { recursive: true });
    writeFileSync(join(root, folder, 'package.json'), JSON.stringify({ dependencies }));
  }
  const located = [...locateDependencies(join(root, 'node_modules/app'))];
  return Object.fromEntries(located.map(([path, folder]) => [path, relative(root, folder)]));
}

it('locates hoisted dependencies, and keeps two versions of a package apart', () =>
  expect(
    locate({
      'node_modules/app': ['a', '@s/b'],
      'node_modules/app/node_modules/@s/b': [],
      'node_modules/a': ['@s/b', 'c'],
      'node_modules/@s/b': [],
      'node_modules/c': ['a'],
      'node_modules/unrelated': [],
    }),
  ).toEqual({
    'node_modules/a': 'node_modules/a',
    'node_modules/@s/b': 'node_modules/app/node_modules/@s/b',
    'node_modules/a/node_modules/@s/b': 'node_modules/@s/b',
    'node_modules/c': 'node_modules/c',
  }));

it('names a dependency that is not installed', () =>
  expect(() => locate({ 'node_modules/app': ['gone'] })).toThrow('needs the package gone'));
