// Lists the oversized and malformed lab files that take longest to validate. Each should take well under 10 s;
// quadratic behaviour would take minutes.
import { execFileSync } from 'node:child_process';

const output = execFileSync('npx', ['vitest', 'run', '--reporter=json', 'test/unit/config/lab-file-limits.test.ts'], {
  cwd: new URL('..', import.meta.url),
  encoding: 'utf8',
});
const cases = JSON.parse(output).testResults.flatMap((file) => file.assertionResults);
for (const { duration, title } of cases.sort((a, b) => b.duration - a.duration).slice(0, 10))
  process.stdout.write(`${duration.toFixed(0).padStart(6)} ms  ${title}\n`);
