// Runs vitest, and counts every way in which a run can fail.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { constants, setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const VITEST = fileURLToPath(new URL('../node_modules/vitest/vitest.mjs', import.meta.url));
const DURATION_REPORTER = fileURLToPath(new URL('durations.mjs', import.meta.url));

/** Outside CI, vitest would write a missing snapshot and pass, and let a forgotten `it.only` skip the rest of its file. */
const STRICT_ENV = { CI: 'true' };

function readJsonIfPresent(file) {
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined;
}

function countResults(results, exitCode) {
  const failedHooks = results.testResults.filter(
    (file) => file.status === 'failed' && file.assertionResults.every((test) => test.status !== 'failed'),
  );
  const failed = results.numFailedTests + failedHooks.length;
  return {
    passed: results.numPassedTests,
    // An unhandled error or a failed global teardown shows only in the exit code.
    failed: exitCode === 0 ? failed : Math.max(failed, 1),
    skipped: results.numPendingTests + results.numTodoTests,
  };
}

/** Returns the counts, and the span of each test file. A run in the background gets only the CPU time that others leave. */
export async function runVitest(args, { stdio = 'inherit', env = {}, isBackground = false } = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-vitest-'));
  const resultsFile = join(folder, 'results.json');
  const durationsFile = join(folder, 'durations.json');
  const reporters = ['--reporter=verbose', '--reporter=json', `--reporter=${DURATION_REPORTER}`];
  const outputFiles = [`--outputFile.json=${resultsFile}`, `--outputFile.durations=${durationsFile}`];
  const options = { stdio, env: { ...process.env, ...STRICT_ENV, ...env } };
  const child = spawn(process.execPath, [VITEST, 'run', ...reporters, ...outputFiles, ...args], options);
  if (isBackground) setPriority(child.pid, constants.priority.PRIORITY_LOW);
  const [exitCode] = await once(child, 'close');

  const results = readJsonIfPresent(resultsFile);
  const spans = readJsonIfPresent(durationsFile) ?? [];
  rmSync(folder, { recursive: true, force: true });
  return { count: results ? countResults(results, exitCode) : { passed: 0, failed: 1, skipped: 0 }, spans };
}
