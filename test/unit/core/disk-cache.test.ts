import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { DiskCache } from '../../../src/core/util/disk-cache.ts';

afterEach(() => vi.unstubAllEnvs());

it('returns a value only for the same key', () => {
  vi.stubEnv('XDG_CACHE_HOME', mkdtempSync(join(tmpdir(), 'cache-')));
  new DiskCache('test').write(['a', { b: 1 }], [1]);
  expect(new DiskCache('test').read(['a', { b: 1 }])).toEqual([1]);
  expect(new DiskCache('test').read(['a', { b: 2 }])).toBeUndefined();
  expect(new DiskCache('other').read(['a', { b: 1 }])).toBeUndefined();
});

it('is empty if its folder cannot be written', () => {
  const file = join(mkdtempSync(join(tmpdir(), 'cache-')), 'file');
  writeFileSync(file, '');
  vi.stubEnv('XDG_CACHE_HOME', file);
  new DiskCache('test').write('key', 1);
  expect(new DiskCache('test').read('key')).toBeUndefined();
});
