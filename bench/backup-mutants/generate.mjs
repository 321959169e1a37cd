import { createHash } from 'node:crypto';
import { PAIRS } from './pairs.mjs';

const KEYWORDS = {
  wrr: 'sh',
  NAT: 'DR',
  DR: 'NAT',
  TCP: 'UDP',
  BACKUP: 'MASTER',
  roundrobin: 'source',
  check: 'backup',
  tcp: 'http',
  if: 'unless',
  deny: 'allow',
  permit: 'deny',
  out: 'in',
  path_beg: 'path_end',
};

/** Each has a pattern for the parts of a line that it can change, and their replacement. */
const OPERATORS = {
  port: [/(?<=:|listen |_server \S+ )\d+/g, (port) => Number(port) + 1],
  address: [/(?<=\d+\.\d+\.\d+\.)\d+/g, (octet) => Number(octet) + 7],
  name: [/\b(api2?|shop|alive|versioned|health|admin|old|new|v[12]|OUT|VIPS)\b/g, (name) => `${name}x`],
  timer: [/(?<=(_int|_loop|_timeout|_retry|inter|interval|timeout \w+|timers \d+)[ =])\d+/g, (time) => 10 * time],
  keyword: [new RegExp(`\\b(${Object.keys(KEYWORDS).join('|')})\\b`, 'g'), (word) => KEYWORDS[word]],
  // A missing brace only tests the parser.
  deletion: [/^(?!.*\{$|\s*\}$).+/g, () => ''],
};

function listMutants(pair) {
  return Object.entries(pair.render(2)).flatMap(([file, text]) =>
    text.split('\n').flatMap((before, i) =>
      Object.entries(OPERATORS).flatMap(([operator, [pattern, replace]]) =>
        [...before.matchAll(pattern)].map(({ 0: part, index }) => {
          const after = before.slice(0, index) + replace(part) + before.slice(index + part.length);
          return { pair: pair.name, operator, file, line: i + 1, before, after };
        }),
      ),
    ),
  );
}

/** Returns every mutant once, in an order that depends only on the seed. The pairs take turns. */
export function generateMutants(seed) {
  const hash = (mutant) =>
    createHash('sha256')
      .update(JSON.stringify([seed, mutant]))
      .digest()
      .readUInt32BE();
  return PAIRS.flatMap((pair) => [
    ...listMutants(pair)
      .sort((a, b) => hash(a) - hash(b))
      .entries(),
  ])
    .sort(([a], [b]) => a - b)
    .map(([, mutant]) => mutant);
}
