import { stringify } from 'yaml';
import { findLabFile, isBundledLabName, isLabPath } from '../../../config/read.ts';
import { commandError, EXIT_CODES, INTERRUPTED } from '../../../core/errors/failure.ts';
import { BUNDLED_BUILD, PROGRAM_VERSION_PATTERN } from '../../../core/model/keywords.ts';
import { pluralize } from '../../../core/text/format.ts';
import { withTemporaryFolder } from '../../../core/util/folders.ts';
import { estimateLabMemoryMb } from '../../../deploy/pool.ts';
import { CLI_IMAGE, getImageTag } from '../../../nodes/images/images.ts';
import { BUILD_NAMES, mapBuilds } from '../../../programs/index.ts';
import { assertEmptyFolder, createPlaceholderReport, writeMergedFolder } from '../../../report/merge.ts';
import { getReportsExitCode } from '../../../report/read.ts';
import { formatBatchSummary } from '../../../report/terminal/format.ts';
import { print, printError, printJson } from '../../../report/terminal/print.ts';
import { printVerdict } from '../../../report/terminal/verdict.ts';
import { readPushedDigests, resolveRegistry } from '../../../runtime/images/registry.ts';
import { KubernetesClient, toClusterFailure } from '../../fleet/cluster.ts';
import { TaskResultCollector } from '../../fleet/collector.ts';
import { type FleetJob, type FleetTask, findTaskImage, generateJobId, sortTasksLongestFirst } from '../../fleet/job.ts';
import { buildIndexedJob } from '../../fleet/kubernetes-manifests.ts';
import { KubernetesRun } from '../../fleet/kubernetes-run.ts';
import type { FleetRun } from '../../fleet/run.ts';
import { loadLab } from '../../library/load-lab.ts';
import { createPublisher } from '../ci.ts';
import { expandMatrix } from '../matrix.ts';
import { withReportFolder } from '../report-folder.ts';
import { loadLabDurations, type TestTarget } from '../select.ts';
import { type CommandSession, withSession } from '../session.ts';
import { createBriefEmitter } from './test-batch.ts';
import { skipsAbsentDrivers, type TestCommandOptions, toFlagName } from './test-options.ts';

/** CPU reservation per task. Labs spend most of their time waiting. */
const CPUS_PER_TASK = 0.6;

/** `lab test --on`: distributes labs across several machines. Returns the same exit code as a local run. */
export async function testRemotely(labs: readonly TestTarget[], options: TestCommandOptions): Promise<number> {
  const job = buildJob(labs, options);
  assertEmptyFolder(options.report);
  // All tasks of a job get the same reservation, sized for the largest lab.
  const memoryNeedsMb = job.tasks.map(({ name: _, ...task }) => estimateLabMemoryMb(loadLab(task.argument, task)));
  const resources = { cpus: CPUS_PER_TASK, memoryMb: Math.max(...memoryNeedsMb) };
  const { registry } = job;
  if (registry === undefined)
    throw commandError(
      'pods pull their images from a registry, but none is configured',
      'set LAB_REGISTRY, then run `lab images push`',
    );
  const image = findTaskImage(job);
  if (!image)
    throw commandError(
      `pods need ${getImageTag(CLI_IMAGE)}, but there is no record that it was pushed to ${registry}`,
      'run `lab images build --all`, then `lab images push`',
    );
  const parallelism = options.jobs || job.tasks.length;
  const { engine = 'sidecar', captures } = options;
  const manifest = buildIndexedJob(job, { image, engine, resources, concurrency: parallelism, captures });
  const attachHint = `attach with \`lab test --attach ${job.id}\``;
  const count = pluralize(job.tasks.length, 'task');
  if (options.dryRun) {
    print(stringify(manifest, { aliasDuplicateObjects: false, lineWidth: 0 }));
    printError(`job ${job.id} (${count}): start it with \`kubectl create -f FILE\`, then ${attachHint}`);
    return EXIT_CODES.ok;
  }
  return followKubernetesJob(options, async (cluster, { note }) => {
    const run = new KubernetesRun(cluster, job, manifest, note);
    await run.start();
    note(`job ${job.id}: ${count}, ${parallelism} in parallel; ${attachHint}`);
    return run;
  });
}

/** Like `followJob`, with a connection to the cluster. */
async function followKubernetesJob(
  options: TestCommandOptions,
  start: (cluster: KubernetesClient, session: CommandSession) => Promise<FleetRun | undefined>,
): Promise<number> {
  const cluster = await KubernetesClient.open();
  try {
    return await followJob(options, (session) => start(cluster, session));
  } catch (error) {
    throw toClusterFailure(error);
  } finally {
    cluster.close();
  }
}

/** `lab test --attach`: follows an existing job until it finishes. */
export async function attachToJob(id: string, options: TestCommandOptions): Promise<number> {
  assertEmptyFolder(options.report);
  return followKubernetesJob(options, (cluster, { note }) => KubernetesRun.attach(cluster, id, note));
}

/**
 * Starts a job, prints each lab's result as it finishes, and writes a combined report. Ctrl-C cancels the job.
 * @param start Returns undefined if the job to attach to does not exist.
 */
async function followJob(
  options: TestCommandOptions,
  start: (session: CommandSession) => Promise<FleetRun | undefined>,
): Promise<number> {
  const publish = createPublisher(options);
  return withTemporaryFolder('job', (folder) =>
    withSession({ quiet: options.json, stream: 'stdout', verbose: options.verbose }, async (session) => {
      const { emit, note, signal } = session;
      const startMs = performance.now();
      const run = await start(session);
      if (!run)
        throw commandError(
          `the cluster has no job ${options.attach}`,
          'a job is removed once its results have been reported or it is cancelled',
        );
      const merged = await collectResults(run, folder, session);
      const elapsedMs = performance.now() - startMs;
      const reports = await withReportFolder(options.report, emit, (report) => writeMergedFolder(report, merged));
      for (const text of merged.notes) note(text);
      if (options.json) printJson(reports);
      const isMatrix = run.job.tasks.some((t) => t.cell !== undefined);
      const publishExitCode = publish(session, reports, { pageFolder: options.report, isMatrix });
      const exitCode = signal.aborted ? EXIT_CODES.interrupted : getReportsExitCode(reports) || publishExitCode;
      if (!options.json) printVerdict(reports, formatBatchSummary(reports, elapsedMs), exitCode, options);
      if (signal.aborted) throw INTERRUPTED;
      return exitCode;
    }),
  );
}

/** Follows a job to its end, saves its reports in `folder`, and removes it. */
async function collectResults(run: FleetRun, folder: string, { emit, note, signal }: CommandSession) {
  const { id, tasks } = run.job;
  const removeJob = async (aborted: boolean) => {
    // The results must survive an unreachable scheduler.
    const problems = await run
      .end({ aborted })
      .catch((error: Error) => [`cannot remove job ${id} (reattach with --attach ${id}): ${error.message}`]);
    for (const text of problems) note(text);
  };
  const collector = new TaskResultCollector(folder, id, ({ events }) => events.forEach(createBriefEmitter(emit)));
  const missingReasons = await run.follow(collector, signal).catch(async (error: unknown) => {
    note(`job ${id} is cancelled; its tasks are removing their labs`);
    await removeJob(true);
    throw error;
  });
  await removeJob(false);
  const missing = [...missingReasons].map(([task, reason]) => createPlaceholderReport(tasks[task]?.name ?? '', reason));
  return { stored: [...collector.completed.values()], missing, notes: collector.notes };
}

/** @throws Failure if a lab or option only works locally. */
function buildJob(labs: readonly TestTarget[], options: TestCommandOptions): FleetJob {
  assertCanRunRemotely(labs, options);
  const registry = resolveRegistry();
  const cells = options.matrix ? expandMatrix(options.matrix, options) : [undefined];
  const tasks = cells.flatMap((cell) =>
    labs.map(({ argument, name, kernel, driver, qemu, ...target }): FleetTask => {
      const builds = mapBuilds(({ name }) => target[name]);
      const overrides = { ...omitUndefined({ kernel, driver, qemu, ...builds }), ...cell?.options };
      const lab = name ?? loadLab(argument, overrides).name;
      const identity = cell ? { name: `${lab}-${cell.number}`, cell: cell.label } : { name: lab };
      return { argument, ...identity, ...overrides };
    }),
  );
  const { timeout, retries, bail, grep, clock, seed } = options;
  const skipAbsentDrivers = skipsAbsentDrivers(options) || undefined;
  return {
    version: 1,
    id: generateJobId(),
    tasks: sortTasksLongestFirst(tasks, loadLabDurations(options.durations)),
    options: {
      timeoutMs: timeout,
      ...omitUndefined({ retries, bail, clock, seed, grep: grep?.source, skipAbsentDrivers }),
    },
    ...(registry === undefined ? {} : { registry, pushed: readPushedDigests() }),
  };
}

type DefinedProperties<T> = { readonly [K in keyof T]?: Exclude<T[K], undefined> };

function omitUndefined<T extends object>(values: T): DefinedProperties<T> {
  return Object.fromEntries(Object.entries(values).filter(([, v]) => v !== undefined)) as DefinedProperties<T>;
}

/** Flags that depend on the local machine or on coordination between tasks. */
const LOCAL_ONLY_FLAGS = ['keep', 'repeat', 'failFast', 'shard', 'name', 'dpvs'] as const;

/** Returns whether the value of a flag or matrix axis is a local path, which other machines would not have. */
function isLocalPath(name: string, value = ''): boolean {
  if (name === 'qemu') return value.includes('/') || value === '.';
  const isProgram = BUILD_NAMES.some((other) => other === name);
  return isProgram && value !== '' && value !== BUNDLED_BUILD && !PROGRAM_VERSION_PATTERN.test(value);
}

function assertCanRunRemotely(labs: readonly TestTarget[], options: TestCommandOptions): void {
  const pathFlags = (['qemu', ...BUILD_NAMES] as const).filter((flag) => isLocalPath(flag, options[flag]));
  const axes = (options.matrix ?? []).filter(({ name, values }) => values.some((value) => isLocalPath(name, value)));
  const unsupported = [
    ...LOCAL_ONLY_FLAGS.filter((flag) => options[flag] !== undefined).map(toFlagName),
    ...pathFlags.map((flag) => `--${flag} FILE`),
    ...axes.map(({ name }) => `--matrix ${name}=FILE`),
  ];
  if (unsupported.length > 0)
    throw commandError(
      `${unsupported.join(', ')} cannot be used with --on`,
      'remote tasks only have the bundled labs and images, and cannot access local files',
    );
  for (const { argument } of labs) {
    // A task would not find a project's lab, or would test the bundled lab of the same name.
    if (isLabPath(argument) || !isBundledLabName(argument))
      throw commandError(
        `${isLabPath(argument) ? argument : findLabFile(argument)} is a local file, which other machines cannot access`,
        'tasks have only the bundled labs (--bundled)',
      );
  }
}
