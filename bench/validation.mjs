// Lists the oversized and malformed inputs that take longest to process. Each should take well under 10 s;
// quadratic behaviour would take minutes.
import { execFileSync } from 'node:child_process';

const FILES = [
  'test/unit/config/lab-file-limits.test.ts',
  'test/unit/config/large-input.test.ts',
  'test/unit/core/output-comparison.test.ts',
  'test/unit/core/parser-fuzzing.test.ts',
];
const TITLES = 'lab file limits|very many errors|a large file|very long';

const output = execFileSync('npx', ['vitest', 'run', '--reporter=json', '-t', TITLES, ...FILES], {
  cwd: new URL('..', import.meta.url),
  encoding: 'utf8',
});
const cases = JSON.parse(output).testResults.flatMap((file) =>
  file.assertionResults.filter((test) => test.status === 'passed'),
);
for (const { duration, title } of cases.sort((a, b) => b.duration - a.duration).slice(0, 10))
  process.stdout.write(`${duration.toFixed(0).padStart(6)} ms  ${title}\n`);
