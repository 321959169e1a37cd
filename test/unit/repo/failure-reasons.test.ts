import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { listFailureReasons } from '../../../site-generator/reference.ts';

it('compares the reason of a failure only with reasons that exist', () => {
  const compared = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => [...readFileSync(`src/${file}`, 'utf8').matchAll(/\.reason [!=]== '([a-z-]+)'/g)])
    .map(([, reason]) => reason);
  expect(compared).toContain('no-engine');
  expect(listFailureReasons()).toEqual(expect.arrayContaining(compared));
});
