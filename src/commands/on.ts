import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { stringify } from 'yaml';
import { counted } from '../counted.ts';
import { imageTag, LAB } from '../engine/images.ts';
import { ensureImages } from '../engine/ready-images.ts';
import { recorded, registryNamed } from '../engine/registry.ts';
import { sumCounts } from '../events.ts';
import { EXIT, Failure } from '../failure.ts';
import { type CaptureStorageOptions, capturesOn } from '../fleet/captures.ts';
import { asFailure, KubernetesClient } from '../fleet/cluster.ts';
import { TaskResultCollector } from '../fleet/collect.ts';
import { type FleetJob, type FleetTask, longestFirst, newId, taskImage } from '../fleet/job.ts';
import { indexedJob, storeOf } from '../fleet/kubernetes.ts';
import { KubernetesRun } from '../fleet/on-kubernetes.ts';
import { roomFor, SwarmRun } from '../fleet/on-swarm.ts';
import type { FleetRun, TaskResources } from '../fleet/run.ts';
import { isPath } from '../lab/read.ts';
import { loadLab } from '../library/load-lab.ts';
import { PROGRAM_VERSION } from '../model/words.ts';
import { allText, matrixText } from '../output/lines.ts';
import { complain, print, printJson } from '../output/print.ts';
import { needOf } from '../plan/pool.ts';
import { exitOf } from '../report/exit.ts';
import { byLab } from '../report/history.ts';
import { remember, runsIn } from '../report/last-runs.ts';
import { type MergedReports, unreported } from '../report/merge.ts';
import { writeMerged } from '../report/merge-folders.ts';
import { annotator, summarise } from './ci.ts';
import { cellsOf } from './matrix.ts';
import { flagText, type RemoteTarget } from './on.places.ts';
import { pageOrTrouble } from './report-page.ts';
import { durations, type TestTarget } from './select.ts';
import { type CommandSession, INTERRUPTED, withSession } from './session.ts';
import type { TestCommandOptions } from './test-how.ts';
import { brief } from './test-many.ts';

/** CPU reservation per task. Labs spend most of their time waiting. */
const CPUS = 0.6;

/** `lab test --on`: distributes labs across several machines. Returns the same exit code as a local run. */
export async function testOn(
  place: RemoteTarget,
  wanted: readonly TestTarget[],
  options: TestCommandOptions,
): Promise<number> {
  const job = jobFor(wanted, options);
  if (place === 'array') {
    printJson(job);
    complain(
      `${counted(job.tasks.length, 'task')}, numbered 0 to ${job.tasks.length - 1}: run \`lab task\` for each, with LAB_JOB set to this file and LAB_TASK to the task number;\nthen create the report from their output with \`lab report merge OUTPUT... --out DIR\``,
    );
    return EXIT.ok;
  }
  mustBeEmpty(options.report);
  const captures = capturesOn(options.captures, job.id);
  const room = roomOf(job);
  if (place === 'kubernetes') return onCluster(job, { room, captures }, options);
  return followed(options, async ({ engine, signal }, note) => {
    const { swarm } = engine;
    await swarm.mustManage();
    await ensureImages(engine, [LAB], note);
    const run = new SwarmRun(swarm, job, note, captures);
    const nodes = await run.look(signal);
    const atOnce = Math.min(options.jobs || Number.POSITIVE_INFINITY, roomFor(nodes, room));
    if (atOnce === 0) throw new Failure('no-room', room);
    await run.start(atOnce, room);
    note(
      `job ${job.id}: ${counted(job.tasks.length, 'task')} on ${counted(nodes.length, 'machine')}, ${atOnce} in parallel; reattach with \`lab test --attach ${job.id}\``,
    );
    return { run, job };
  });
}

/** All tasks of a job get the same reservation, sized for the largest lab. */
function roomOf(job: FleetJob): TaskResources {
  const needs = job.tasks.map((t) => needOf(loadLab(t.argument, optionsOf(t))));
  return { cpus: CPUS, memoryMb: Math.max(...needs) };
}

/** Runs a job on the current `kubectl` cluster and follows it. With `--dry-run`, only prints the Indexed Job. */
async function onCluster(
  job: FleetJob,
  { room, captures }: { readonly room: TaskResources; readonly captures: CaptureStorageOptions },
  options: TestCommandOptions,
): Promise<number> {
  const { registry } = job;
  if (registry === undefined) throw new Failure('kubernetes-needs-registry', {});
  const image = taskImage(job);
  if (!image) throw new Failure('image-not-pushed-for-tasks', { image: imageTag(LAB), registry });
  const atOnce = options.jobs || job.tasks.length;
  const indexed = indexedJob(job, { image, engine: options.engine ?? 'sidecar', room, atOnce, captures });
  const takesUp = `attach with \`lab test --on kubernetes --attach ${job.id}\``;
  const count = counted(job.tasks.length, 'task');
  if (options.dryRun) {
    print(stringify(indexed, { aliasDuplicateObjects: false, lineWidth: 0 }));
    const secret = captures.store
      ? `; it reads ${Object.keys(captures.store).join(', ')} from Secret ${storeOf(job.id)}`
      : '';
    complain(`job ${job.id} (${count}): start it with \`kubectl create -f FILE\`, then ${takesUp}${secret}`);
    return EXIT.ok;
  }
  return withCluster((cluster) =>
    followed(options, async (_, note) => {
      const run = new KubernetesRun(cluster, job, indexed, note);
      await run.start(captures.store);
      note(`job ${job.id}: ${count}, ${atOnce} in parallel; ${takesUp}`);
      return { run, job };
    }),
  );
}

async function withCluster(work: (cluster: KubernetesClient) => Promise<number>): Promise<number> {
  const cluster = await KubernetesClient.open();
  try {
    return await work(cluster);
  } catch (error) {
    throw asFailure(error);
  } finally {
    cluster.close();
  }
}

/** `lab test --attach`: follows an existing job until it finishes. */
export async function attach(id: string, options: TestCommandOptions): Promise<number> {
  mustBeEmpty(options.report);
  const found = <T>(run: T | undefined): T => {
    if (run === undefined) throw new Failure('no-such-job', { job: id, place: options.on ?? 'swarm' });
    return run;
  };
  if (options.on === 'kubernetes')
    return withCluster((cluster) =>
      followed(options, async (_, note) => found(await KubernetesRun.attach(cluster, id, note))),
    );
  return followed(options, async ({ engine: { swarm } }, note) => {
    await swarm.mustManage();
    return found(await SwarmRun.attach(swarm, id, note));
  });
}

function mustBeEmpty(folder: string | undefined): void {
  if (folder !== undefined && existsSync(folder) && readdirSync(folder).length > 0)
    throw new Failure('folder-not-empty', { folder });
}

interface StartedJob {
  readonly run: FleetRun;
  readonly job: FleetJob;
}

/** Starts a job, prints each lab's result as it finishes, and writes a combined report. Ctrl-C cancels the job. */
async function followed(
  options: TestCommandOptions,
  start: (session: CommandSession, note: (text: string) => void) => Promise<StartedJob>,
): Promise<number> {
  const github = annotator(options);
  const shown = options.json ? { quiet: true } : ({ to: 'stdout', verbose: options.verbose } as const);
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-job-'));
  try {
    return await withSession(shown, async (session) => {
      const { emit, signal } = session;
      const began = performance.now();
      const note = (text: string) => emit({ type: 'note', text });
      const { run, job } = await start(session, note);
      const collector = new TaskResultCollector(folder, job.id, ({ events }) => events.forEach(brief(emit)));
      let why: ReadonlyMap<number, string>;
      try {
        why = await run.follow(collector, signal);
      } catch (error) {
        note(`job ${job.id} is cancelled; its tasks are removing their labs`);
        for (const trouble of await ended({ run, job }, { brokenOff: true })) note(trouble);
        throw error;
      }
      for (const trouble of await ended({ run, job }, { brokenOff: false })) note(trouble);
      const missing = [...why].map(([task, reason]) => unreported(job.tasks[task]?.name ?? '', reason));
      return concluded(
        { kept: [...collector.settled.values()], missing, notes: collector.notes },
        { ...options, matrix: job.tasks.some((t) => t.cell !== undefined) },
        { session, ms: performance.now() - began, github },
      );
    });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Removes a job. Returns error messages instead of throwing, so that the results survive an unreachable scheduler. */
async function ended({ run, job }: StartedJob, how: { readonly brokenOff: boolean }): Promise<readonly string[]> {
  try {
    return await run.end(how);
  } catch (error) {
    return [`cannot remove job ${job.id} (reattach with --attach ${job.id}): ${(error as Error).message}`];
  }
}

/** Prints the job's summary and writes its report. Returns the exit code. */
function concluded(
  merged: MergedReports,
  options: Pick<TestCommandOptions, 'report' | 'json' | 'summary'> & { readonly matrix: boolean },
  {
    session,
    ms,
    github,
  }: { readonly session: CommandSession; readonly ms: number; readonly github: ReturnType<typeof annotator> },
): number {
  const { emit, signal } = session;
  const reports =
    options.report === undefined
      ? [...merged.kept.map((k) => k.report), ...merged.missing]
      : writeMerged(options.report, merged);
  const notes = [...merged.notes];
  const trouble = options.matrix ? undefined : remember(resolve(), runsIn(byLab(reports)));
  if (trouble !== undefined) notes.push(`cannot record this run for --last-failed: ${trouble}`);
  for (const text of notes) emit({ type: 'note', text });
  if (options.json) printJson(reports);
  else print((options.matrix ? matrixText : allText)(reports, sumCounts(reports.map((r) => r.counts)), ms));
  github?.annotate(reports);
  const unwritten = [pageOrTrouble(options.report, emit), summarise(reports, options.summary)].flatMap((t) => t ?? []);
  for (const text of unwritten) emit({ type: 'note', text });
  if (signal.aborted) throw INTERRUPTED;
  return exitOf(reports) || (unwritten.length === 0 ? EXIT.ok : EXIT.environment);
}

/** @throws Failure if a lab or option only works locally. */
function jobFor(wanted: readonly TestTarget[], options: TestCommandOptions): FleetJob {
  mustBeElsewhere(wanted, options);
  const registry = registryNamed();
  const cells = options.matrix ? cellsOf(options.matrix, options) : [undefined];
  const tasks = cells.flatMap((cell) =>
    wanted.map(({ argument, name, kernel, driver, qemu, keepalived, frr }): FleetTask => {
      const given = { ...defined({ kernel, driver, qemu, keepalived, frr }), ...defined(cell?.options ?? {}) };
      const lab = name ?? loadLab(argument, given).name;
      const words = cell ? { name: `${lab}-${cell.number}`, cell: cell.words } : { name: lab };
      return { argument, ...words, ...given };
    }),
  );
  const { timeout, retries, bail, grep } = options;
  return {
    version: 1,
    id: newId(),
    tasks: longestFirst(tasks, durations(options.durations)),
    how: { timeout, ...defined({ retries, bail, grep: grep?.source }) },
    ...(registry === undefined ? {} : { registry, pushed: recorded() }),
  };
}

type DefinedProperties<T> = { readonly [K in keyof T]?: Exclude<T[K], undefined> };

function defined<T extends object>(values: T): DefinedProperties<T> {
  return Object.fromEntries(Object.entries(values).filter(([, v]) => v !== undefined)) as DefinedProperties<T>;
}

function optionsOf({
  argument: _,
  name: __,
  cell: ___,
  ...options
}: FleetTask): Omit<FleetTask, 'argument' | 'name' | 'cell'> {
  return options;
}

/** Flags that depend on the local machine or on coordination between tasks. */
const HERE = ['keep', 'repeat', 'untilFailure', 'failFast', 'shard', 'name', 'dpvs'] as const;

/** For each flag or matrix axis, tests whether a value is a local path, which other machines would not have. */
const isHere: Readonly<Record<string, (value: string) => boolean>> = {
  qemu: (value) => value.includes('/') || value === '.',
  keepalived: isNoVersion,
  frr: isNoVersion,
};

function isNoVersion(value: string): boolean {
  return value !== '' && value !== 'image' && !PROGRAM_VERSION.test(value);
}

function mustBeElsewhere(wanted: readonly TestTarget[], options: TestCommandOptions): void {
  const flags = HERE.filter((flag) => options[flag] !== undefined);
  const own = (['qemu', 'keepalived', 'frr'] as const).filter((flag) => isHere[flag]?.(options[flag] ?? ''));
  const axes = (options.matrix ?? []).filter(({ name, values }) => values.some((v) => isHere[name]?.(v)));
  const words = [
    ...flags.map(flagText),
    ...own.map((flag) => `--${flag} FILE`),
    ...axes.map(({ name }) => `--matrix ${name}=FILE`),
  ];
  if (words.length > 0) throw new Failure('not-with-on', { flags: words });
  const elsewhere = wanted.find(({ argument }) => isPath(argument));
  if (elsewhere) throw new Failure('not-in-labs', { argument: elsewhere.argument });
}
