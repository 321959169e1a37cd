// Lists the oversized and malformed inputs that take longest to process. Each should take well under 10 s;
// quadratic behaviour would take minutes.
import { fileURLToPath } from 'node:url';
import { $ } from 'zx';

const FILES = [
  'test/unit/config/lab-file-limits.test.ts',
  'test/unit/config/large-input.test.ts',
  'test/unit/core/output-comparison.test.ts',
  'test/unit/core/parser-fuzzing.test.ts',
];
const TITLES = 'lab file limits|very many errors|a large file|very long';

const cwd = fileURLToPath(new URL('..', import.meta.url));
const { stdout } = await $({ cwd })`npx vitest run --reporter=json -t ${TITLES} ${FILES}`;
const cases = JSON.parse(stdout).testResults.flatMap((file) =>
  file.assertionResults.filter((test) => test.status === 'passed'),
);
for (const { duration, title } of cases.sort((a, b) => b.duration - a.duration).slice(0, 10))
  process.stdout.write(`${duration.toFixed(0).padStart(6)} ms  ${title}\n`);
