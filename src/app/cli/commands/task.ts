import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { commandError, EXIT_CODES, environmentError } from '../../../core/errors/failure.ts';
import { PACKAGE_ROOT, withTemporaryFolder } from '../../../core/util/folders.ts';
import { ensureFolder } from '../../../core/util/safe-files.ts';
import { pathExists } from '../../../core/util/safe-read.ts';
import { findResultsFiles, getReportsExitCode, readReports } from '../../../report/read.ts';
import { printRaw } from '../../../report/terminal/print.ts';
import type { Report } from '../../../verify/results/history.ts';
import { type JobInput, readJobInput, restoreFiles } from '../../kubernetes/job-input.ts';
import { formatTaskReport, packTaskReport } from '../../kubernetes/task-report.ts';
import { defineCommand, flag, positional } from '../define-command.ts';

/** `lab task`: restores the user's files in a pod, runs one shard of the user's `lab test`, and prints its report. */
export const taskCommand = defineCommand({
  arguments: { file: positional('<file>', "The file in the job's Secret", 'file') },
  flags: { report: flag('--report <dir>', 'Also keep the complete report in this folder', 'folder') },
  notes: [
    'Creates the files of the job at their original paths, so run it only in a container. JOB_COMPLETION_INDEX selects the task.',
    'Exit codes: 0 the task reached a verdict, even a failing one; 2 or 3 it did not.',
  ],
  examples: ['lab task /run/input/input.json.gz'],
  async run({ file }, options) {
    const input = readJobInput(file);
    const index = Number(process.env['JOB_COMPLETION_INDEX'] || Number.NaN);
    if (input.labs[index] === undefined)
      throw commandError(`JOB_COMPLETION_INDEX must be an integer from 0 to ${input.labs.length - 1}`);
    restoreFiles(input);
    await withTemporaryFolder('task', async (folder) => {
      const report = options.report ?? join(folder, 'report');
      const { exitCode, errorOutput } = await runShard(input, index, report, folder);
      const reports = pathExists(report) ? findResultsFiles(report).flatMap(readReports) : [];
      if (!hasVerdict(reports, exitCode)) {
        const ending = exitCode === null ? 'was killed' : `exited with code ${exitCode}`;
        throw environmentError('no-verdict', `\`lab test\` ${ending}\n${errorOutput}`.trim());
      }
      printRaw(formatTaskReport(packTaskReport(report)));
    });
  },
});

/** Runs `lab test --shard` to its end. `exitCode` is null if it was killed. */
async function runShard(input: JobInput, index: number, report: string, temporaryFolder: string) {
  const { labs, args, folder, environment, pushedDigests } = input;
  // Shards are filled with the longest lab first, so these durations give each the lab with its index.
  const durations = join(temporaryFolder, 'durations.json');
  writeFileSync(durations, JSON.stringify(Object.fromEntries(labs.map((lab, i) => [lab, labs.length - i]))));
  const digestFile = join(temporaryFolder, 'pushed.json');
  writeFileSync(digestFile, JSON.stringify(pushedDigests));
  ensureFolder(folder);

  const shardArgs = ['--shard', `${index + 1}/${labs.length}`, '--durations', durations, '--report', report, '--json'];
  const child = spawn(process.execPath, [join(PACKAGE_ROOT, 'bin', 'lab'), 'test', ...shardArgs, ...args], {
    cwd: folder,
    env: { ...process.env, ...environment, LAB_PUSHED: digestFile },
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  // The lab ends with the pod's engine, so it need not be taken down.
  const kill = () => child.kill('SIGKILL');
  process.once('SIGTERM', kill);
  const [errorOutput] = await Promise.all([text(child.stderr), once(child, 'close')]);
  process.off('SIGTERM', kill);
  return { exitCode: child.exitCode, errorOutput };
}

/**
 * Returns whether the reports are all that `lab test` had to say. The cluster starts a task without a verdict again, which
 * must not hide a failure.
 */
export function hasVerdict(reports: readonly Report[], exitCode: number | null): boolean {
  if (reports.length === 0) return false;
  const expectedCode = getReportsExitCode(reports);
  return expectedCode === EXIT_CODES.failed || (exitCode === expectedCode && exitCode !== EXIT_CODES.interrupted);
}
