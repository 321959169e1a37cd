import { join } from 'node:path';
import { stringify } from 'yaml';
import { commandError, EXIT_CODES, getErrorMessage, INTERRUPTED } from '../../../core/errors/failure.ts';
import { pluralize } from '../../../core/text/format.ts';
import { getStateFolder, withTemporaryFolder } from '../../../core/util/folders.ts';
import { ensureFolder, PRIVATE_MODES, writeRestricted } from '../../../core/util/safe-files.ts';
import { quoteArgument } from '../../../core/util/shell.ts';
import { toDisplayPath } from '../../../programs/common/notes.ts';
import { assertEmptyFolder, type MergedReports, mergeReportFolders, writeMergedFolder } from '../../../report/merge.ts';
import { createPlaceholderReport, getReportsExitCode } from '../../../report/read.ts';
import { formatBatchSummary } from '../../../report/terminal/format.ts';
import { print, printError, printJson } from '../../../report/terminal/print.ts';
import { printVerdict } from '../../../report/terminal/verdict.ts';
import { KubernetesClient, toClusterFailure } from '../../kubernetes/client.ts';
import { type JobListener, JobRun } from '../../kubernetes/job-run.ts';
import { buildJob, buildSecret } from '../../kubernetes/manifests.ts';
import { type TaskReport, unpackTaskReport } from '../../kubernetes/task-report.ts';
import { createPublisher } from '../ci.ts';
import { withUnmarkedReportFolder } from '../report-folder.ts';
import type { TestTarget } from '../select.ts';
import { type CommandSession, withSession } from '../session.ts';
import { emitReport } from './report.ts';
import { createBriefEmitter } from './test-batch.ts';
import { type JobPlan, planJob } from './test-job-plan.ts';
import type { TestCommandOptions } from './test-options.ts';

/** `lab test --on kubernetes`: tests the labs on the current `kubectl` cluster. Returns the same exit code as a local run. */
export async function testRemotely(targets: readonly TestTarget[], options: TestCommandOptions): Promise<number> {
  assertEmptyFolder(options.report, '--report');
  const plan = planJob(targets, options);
  if (options.dryRun) return printJob(plan);
  return followJob(options, async (client, { note }) => {
    const { id, labs, parallelism } = plan.settings;
    const run = await JobRun.start(client, plan.settings, plan.input);
    const counts = `${pluralize(labs.length, 'task')} with ${pluralize(plan.paths.length, 'file')}`;
    note(`job ${id}: ${counts}, ${parallelism} in parallel; attach with \`lab test --attach ${id}\``);
    return run;
  });
}

/** `lab test --attach`: follows an existing job until it finishes. */
export async function attachToJob(id: string, options: TestCommandOptions): Promise<number> {
  assertEmptyFolder(options.report, '--report');
  return followJob(options, async (client) => {
    const run = await JobRun.find(client, id);
    if (run) return run;
    throw commandError(
      `the cluster has no job ${id}`,
      'a job is removed once its results have been reported or it is cancelled',
    );
  });
}

/** Prints the Job. The Secret goes to a private file, because the output may end up in a log. */
function printJob({ settings, input, paths }: JobPlan): number {
  const secretFile = join(getStateFolder(), `${settings.id}-secret.json`);
  ensureFolder(getStateFolder(), PRIVATE_MODES.folder);
  writeRestricted(secretFile, JSON.stringify(buildSecret(settings.id, input)), PRIVATE_MODES.file);
  print(stringify(buildJob(settings), { aliasDuplicateObjects: false, lineWidth: 0 }));
  printError(`the Secret in ${secretFile} has these files:`);
  for (const path of paths) printError(`  ${toDisplayPath(path)}`);
  printError(
    `start the job with \`kubectl create -f ${quoteArgument(secretFile)} -f job.yaml\`, then run \`lab test --attach ${settings.id}\``,
  );
  printError(`without --attach, the Secret stays until you run \`kubectl delete -f ${quoteArgument(secretFile)}\``);
  return EXIT_CODES.ok;
}

/** Follows the job that `openJob` returns, and reports its results as a local run does. */
async function followJob(
  options: TestCommandOptions,
  openJob: (client: KubernetesClient, session: CommandSession) => Promise<JobRun>,
): Promise<number> {
  const publish = createPublisher(options);
  const test = async (client: KubernetesClient, session: CommandSession, folder: string) => {
    const startMs = performance.now();
    const run = await openJob(client, session);
    const merged = await collectReports(run, folder, session);
    const elapsedMs = performance.now() - startMs;
    const reports = await withUnmarkedReportFolder(options.report, session.emit, (out) =>
      writeMergedFolder(out, merged),
    );
    await removeJob(run, session);
    if (options.json) printJson(reports);
    const isMatrix = options.matrix !== undefined || reports.some(({ cell }) => cell !== undefined);
    const publishExitCode = publish(session, reports, { pageFolder: options.report, isMatrix });
    if (session.signal.aborted) throw INTERRUPTED;
    const exitCode = getReportsExitCode(reports) || publishExitCode;
    if (!options.json) printVerdict(reports, formatBatchSummary(reports, elapsedMs), exitCode, options);
    return exitCode;
  };
  const client = await KubernetesClient.open();
  try {
    return await withSession({ quiet: options.json, stream: 'stdout', verbose: options.verbose }, (session) =>
      withTemporaryFolder('job', (folder) => test(client, session, folder)),
    );
  } catch (error) {
    throw toClusterFailure(error);
  } finally {
    client.close();
  }
}

/** Saves each task's report below `folder`, and prints its result. A lab without one gets a placeholder. Ctrl-C cancels the job. */
async function collectReports(run: JobRun, folder: string, session: CommandSession): Promise<MergedReports> {
  const { emit, note, signal } = session;
  const shards: MergedReports[] = [];
  const onTaskEnd: JobListener['onTaskEnd'] = (lab, outcome) => {
    const taskFolder = join(folder, `task-${shards.length}`);
    const shard = outcome.ok ? saveShard(lab, outcome.value, taskFolder) : createLostShard(lab, outcome.error);
    shards.push(shard);
    for (const { report } of shard.stored) emitReport(report, createBriefEmitter(emit));
    for (const text of shard.notes) note(text);
  };
  try {
    await run.follow({ onTaskEnd, note }, signal);
  } catch (error) {
    if (signal.aborted) await removeJob(run, session);
    else note(`job ${run.id} is still on the cluster; attach with \`lab test --attach ${run.id}\``);
    throw error;
  }
  return {
    stored: shards.flatMap(({ stored }) => stored),
    missing: shards.flatMap(({ missing }) => missing),
    notes: [],
  };
}

/** Writes a task's report folder, and returns what it says about the task's lab. */
function saveShard(lab: string, taskReport: TaskReport, folder: string): MergedReports {
  try {
    unpackTaskReport(taskReport, folder);
    const { stored, missing } = mergeReportFolders([folder]);
    const isOwn = stored.length > 0 && stored.every(({ report }) => report.lab === lab);
    if (!isOwn) return createLostShard(lab, 'its task did not test this lab');
    const { omitted } = taskReport;
    const notes = omitted.length > 0 ? [`too large for the pod's log (see --captures): ${omitted.join(', ')}`] : [];
    return { stored, missing: missing.filter((report) => report.lab === lab), notes };
  } catch (error) {
    return createLostShard(lab, `cannot read the report of its task: ${getErrorMessage(error)}`);
  }
}

function createLostShard(lab: string, reason: string): MergedReports {
  return { stored: [], missing: [createPlaceholderReport(lab, reason)], notes: [`${lab} has no verdict: ${reason}`] };
}

/** The results must survive a cluster that cannot be reached, so a failure is only noted. */
async function removeJob(run: JobRun, { note }: CommandSession): Promise<void> {
  await run.remove().catch((error: Error) => note(`cannot remove job ${run.id} and its Secret: ${error.message}`));
}
