import { createReadStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { Failure } from '../../core/errors/failure.ts';
import { createPlaceholderReport, type MergedReports } from '../../report/merge.ts';
import { TaskResultCollector } from './collector.ts';
import { parseJobIdFromLine } from './protocol.ts';

/**
 * Reads a job's saved task output and writes the reports under `folder`. Files may be in any order and contain several
 * tasks. Tasks without a verdict are returned in `missing`.
 * @throws Failure if a file is unreadable or has no output from the job.
 */
export async function readTaskOutputs(files: readonly string[], folder: string): Promise<MergedReports> {
  const collector = new TaskResultCollector(folder);
  for (const file of files) {
    let hasJobOutput = false;
    try {
      const lines = createInterface({ input: createReadStream(file), crlfDelay: Number.POSITIVE_INFINITY });
      for await (const line of lines) {
        collector.addLine(line);
        hasJobOutput ||= collector.job !== undefined && parseJobIdFromLine(line) === collector.job;
      }
    } catch (error) {
      throw new Failure('no-report', { path: file, reason: (error as Error).message });
    }
    if (!hasJobOutput) {
      const jobDescription = collector.job === undefined ? 'any job' : `job ${collector.job}`;
      throw new Failure('no-report', { path: file, reason: `it contains no task output from ${jobDescription}` });
    }
  }
  for (const task of collector.names.keys()) collector.skip(task);
  const missing = collector.tasks.flatMap((task) => {
    if (collector.completed.has(task)) return [];
    return [
      createPlaceholderReport(
        collector.names[task] ?? `task-${task}`,
        collector.errors.get(task) ?? 'no output file contains a verdict for this task',
      ),
    ];
  });
  return { stored: [...collector.completed.values()], missing, notes: collector.notes };
}
