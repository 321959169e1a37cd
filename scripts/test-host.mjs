// npm run test:host [-- LAB...]: tests labs with --kernel host on the engine at DOCKER_HOST, or the default engine.
// Skips labs that the machine cannot run, and exits with code 3 if all are skipped.

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { classifyOutcome } from './outcome.mjs';
import { logStep, runOrExit, setup } from './setup.mjs';

await setup();
// Imported late because setup() installs it.
const { $ } = await import('zx');
const run = $({ stdio: 'inherit', nothrow: true });
const totals = { passed: 0, failed: 0, skipped: 0 };
const labs = process.argv.length > 2 ? process.argv.slice(2) : readdirSync('labs');
const reports = mkdtempSync(join(tmpdir(), 'lvslab-host-'));

function readCounts(folder) {
  try {
    return JSON.parse(readFileSync(join(folder, 'results.json'), 'utf8')).counts;
  } catch {
    return undefined;
  }
}

let interrupted = false;
for (const lab of labs) {
  logStep(`lab test ${lab} --kernel host`);
  const report = join(reports, lab);
  const { exitCode } =
    await run`${process.execPath} bin/lab test ${lab} --name host-${lab} --kernel host --clock real --report ${report}`;
  interrupted = exitCode === 130;
  if (interrupted) break;
  const outcome = classifyOutcome(exitCode, readCounts(report));
  totals[outcome]++;
  // Keep the captures and logs of failed labs.
  if (outcome !== 'failed') rmSync(report, { recursive: true, force: true });
}
if (interrupted) process.exit(130);
runOrExit(process.execPath, ['bin/lab', 'ls']);
process.stdout.write(`${totals.passed} passed, ${totals.failed} failed, ${totals.skipped} skipped\n`);
if (totals.failed > 0) logStep(`reports of labs that failed: ${reports}`);
else rmSync(reports, { recursive: true });
if (totals.failed > 0) process.exit(1);
process.exit(totals.passed > 0 ? 0 : 3);
