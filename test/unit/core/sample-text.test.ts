import { expect, it } from 'vitest';
import { findMatchingText } from '../../../src/core/text/patterns.ts';

it.each([
  ['', ''],
  ['^ready$', 'ready'],
  ['up|down', 'up'],
  ['state: (up|ready)', 'state: up'],
  ['(?i)(very )?well', 'well'],
  ['[h]aproxy', 'haproxy'],
  [String.raw`v\d{2}\.\w+\s*ok`, 'v00.0ok'],
  ['^/api/[^/]+/index.html$', '/api/0/index.html'],
  [String.raw`^((a|b)c){2}\s[-+]$`, 'acac +'],
  ['[^^]', '0'],
  ['"status":.*"UP"', '"status":"UP"'],
])('finds a match for %j', (pattern, text) => expect(findMatchingText(pattern)).toBe(text));

it.each(['(', '^(?!a)a', String.raw`\$5`, String.raw`a\tb`, 'a{201}', '((a{99}){99}){99}'])(
  'finds none for %j',
  (pattern) => expect(findMatchingText(pattern)).toBeUndefined(),
);
