import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

/** Concatenates all files in a folder that have the given suffix. */
const textOf = (folder: string, end: string) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith(end))
    .map((file) => readFileSync(join(folder, file), 'utf8'))
    .join('\n');

it('every parser of untrusted input in the node programs has a fuzz harness', () => {
  const headers = textOf('images/node/src', '.h');
  const readers = [
    ...headers.matchAll(/\b(\w+)\(const (?:unsigned )?char \*\w+, size_t len\b/g),
    ...headers.matchAll(/\b(parse_\w+)\(/g),
  ].map(([, name]) => name ?? '');
  const harnesses = textOf('test/fuzz', '.c');
  expect(readers).toContain('dns_answer');
  expect([...new Set(readers)].filter((name) => !harnesses.includes(`${name}(`))).toEqual([]);
});
