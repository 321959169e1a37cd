import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

/** Concatenates all files in a folder that have the given suffix. */
const concatFiles = (folder: string, suffix: string) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith(suffix))
    .map((file) => readFileSync(join(folder, file), 'utf8'))
    .join('\n');

it('every parser of untrusted input in the node programs has a fuzz harness', () => {
  const headers = concatFiles('images/node/src', '.h');
  const parsers = [
    ...headers.matchAll(/\b(\w+)\((?:const )?(?:unsigned )?char \*\w+, size_t len\b/g),
    ...headers.matchAll(/\b(parse_\w+)\(/g),
  ].map(([, name]) => name ?? '');
  const harnesses = concatFiles('test/fuzz', '.c');
  expect(parsers).toEqual(expect.arrayContaining(['dns_answer', 'summarize_http_response']));
  expect([...new Set(parsers)].filter((name) => !harnesses.includes(`${name}(`))).toEqual([]);
});
