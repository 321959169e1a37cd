// The first answer that the owner of a set-up gets.
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { LAB_NAME, runLab } from './lab.mjs';
import { findFirstError } from './obstacles.mjs';

const VERDICTS = { 0: 'passed', 1: 'failed', 2: 'refused', 3: 'inconclusive' };

/** The rest of a report has captures, which would fill the disk. */
const KEPT_FILES = /^(results\.json|lab\.json|log-.*)$/;

function readReport(folder) {
  const path = join(folder, 'results.json');
  if (!existsSync(path)) return { results: [] };
  for (const name of readdirSync(folder))
    if (!KEPT_FILES.test(name)) rmSync(join(folder, name), { recursive: true, force: true });
  return JSON.parse(readFileSync(path, 'utf8'));
}

/** Runs the default test. Returns `{ outcome, obstacle, output }`; a set-up that passes has no obstacle. */
export async function testSetUp(setUp, out) {
  const reportFolder = join(out, 'report');
  rmSync(reportFolder, { recursive: true, force: true });
  const test = await runLab(setUp, 'test', ...setUp.arguments, '--name', LAB_NAME, '--report', reportFolder);
  const { results } = readReport(reportFolder);
  const output = test.text();
  const verdict = VERDICTS[test.exitCode] ?? 'did not finish';
  const hasMeasuredFault = results.some(({ fault, metrics }) => fault && metrics);
  const outcome = hasMeasuredFault ? verdict : `${verdict} without a measured fault`;
  if (test.exitCode === 0) return { outcome, output };
  const first = results.find((result) => ['failed', 'inconclusive'].includes(result.verdict));
  const obstacle = first ? `${first.id}: ${first.actual}` : findFirstError(output);
  return { outcome, obstacle, output };
}
