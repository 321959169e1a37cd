import { createReadStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { gunzipSync, gzipSync } from 'node:zlib';
import * as z from 'zod';
import { commandError, type Failure } from '../../core/errors/failure.ts';
import { CLOCK_CHOICES, DRIVERS, KERNEL_CHOICES, PROGRAM_VERSION_PATTERN } from '../../core/model/keywords.ts';
import { CLI_IMAGE, getImageTag } from '../../nodes/images/images.ts';
import { createPlaceholderReport, type MergedReports } from '../../report/merge.ts';
import { createNoReportFailure, REPORT_LAB_NAME } from '../../report/read.ts';
import { findPushedImages, type PushedImage } from '../../runtime/images/registry.ts';
import { TaskResultCollector } from './collector.ts';
import { parseJobIdFromLine } from './protocol.ts';

const debianVersionSchema = z.union([z.literal(''), z.string().regex(PROGRAM_VERSION_PATTERN)]);

const taskSchema = z.object({
  /** The lab to test: a folder in labs/. */
  argument: z.string(),
  /** Its name in reports. */
  name: z.string().regex(REPORT_LAB_NAME),
  /** A description of the matrix combination. */
  cell: z.string().exactOptional(),
  kernel: z.enum(KERNEL_CHOICES).exactOptional(),
  driver: z.enum(DRIVERS).exactOptional(),
  qemu: z.string().exactOptional(),
  /** Debian package versions. An empty string selects the version in the image. */
  keepalived: debianVersionSchema.exactOptional(),
  frr: debianVersionSchema.exactOptional(),
});

const jobOptionsSchema = z.object({
  timeoutMs: z.number(),
  retries: z.number().exactOptional(),
  bail: z.boolean().exactOptional(),
  grep: z.string().exactOptional(),
  /** Skip a lab if the machine that runs it has no build of its driver. */
  skipAbsentDrivers: z.boolean().exactOptional(),
  clock: z.enum(CLOCK_CHOICES).exactOptional(),
  seed: z.int().nonnegative().exactOptional(),
});

const jobSchema = z.object({
  version: z.literal(1),
  /** Five letters and digits, unique within the cluster. */
  id: z.string().regex(/^[a-z0-9]{5}$/),
  tasks: z.array(taskSchema).min(1).readonly(),
  /** The `lab test` options applied to every lab. */
  options: jobOptionsSchema,
  /** The registry from which machines pull missing images. */
  registry: z.string().exactOptional(),
  /** The image digests recorded by `lab images push`. */
  pushed: z.record(z.string(), z.string()).exactOptional(),
});

/** The unit of scheduling: one lab, or one matrix combination of a lab. */
export type FleetTask = z.infer<typeof taskSchema>;

/** A test run distributed over several machines. Tasks are listed in start order. */
export type FleetJob = z.infer<typeof jobSchema>;

/** Generates a random job ID. */
export function generateJobId(): string {
  const letters = 'abcdefghijkmnpqrstuvwxyz23456789';
  return Array.from(crypto.getRandomValues(new Uint8Array(5)), (n) => letters[n % letters.length]).join('');
}

/**
 * Sorts tasks by recorded duration, longest first. Tasks with no recorded duration go first, so that they cannot hold
 * up the end of the job.
 */
export function sortTasksLongestFirst(
  tasks: readonly FleetTask[],
  durationsMs: ReadonlyMap<string, number>,
): readonly FleetTask[] {
  const durationMs = ({ name, argument }: FleetTask) =>
    durationsMs.get(name) ?? durationsMs.get(argument) ?? Number.POSITIVE_INFINITY;
  // Two unknown durations differ by NaN, which also counts as a tie.
  return tasks.toSorted((a, b) => durationMs(b) - durationMs(a) || (a.name < b.name ? -1 : 1));
}

/**
 * Finds the CLI image in the job's registry, preferring the local architecture. Undefined if there is no registry or
 * the image was not pushed.
 */
export function findTaskImage({ registry, pushed = {} }: FleetJob): PushedImage | undefined {
  const images = registry === undefined ? [] : findPushedImages(getImageTag(CLI_IMAGE), registry, pushed);
  const localArch = process.arch === 'x64' ? 'amd64' : process.arch;
  return images.find(({ arch }) => arch === localArch) ?? images[0];
}

const PACKED_PREFIX = 'gz:';

/** Compresses a job to fit in an environment variable, which is limited to 128 kB. */
export function packJob(value: FleetJob): string {
  return PACKED_PREFIX + gzipSync(JSON.stringify(value)).toString('base64');
}

/** Maximum size of a job after unpacking, in bytes. */
const MAX_JOB_BYTES = 8 * 1024 * 1024;

/**
 * Parses a job from JSON or from the output of `packJob`.
 * @throws Failure if the job is invalid.
 */
export function parseJob(text: string): FleetJob {
  let value: unknown;
  try {
    const json = text.startsWith(PACKED_PREFIX)
      ? gunzipSync(Buffer.from(text.slice(PACKED_PREFIX.length), 'base64'), {
          maxOutputLength: MAX_JOB_BYTES,
        }).toString('utf8')
      : text;
    value = JSON.parse(json);
  } catch (error) {
    throw createInvalidJobFailure((error as Error).message);
  }
  const parsed = jobSchema.safeParse(value);
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  throw createInvalidJobFailure(`${issue?.path.join('.') || 'its content'}: ${issue?.message ?? 'unknown'}`);
}

/** Variables in which schedulers pass a zero-based task index, in order of precedence. */
const TASK_INDEX_VARIABLES = ['LAB_TASK', 'JOB_COMPLETION_INDEX', 'SLURM_ARRAY_TASK_ID', 'NOMAD_ALLOC_INDEX'] as const;

/**
 * Returns the tasks assigned to this process by the scheduler's environment variables: a single task, or every nth task
 * with GitLab's `parallel`. LAB_TASKS, if set, lists the candidates. For slot 0, Swarm sets LAB_SLOT to a node name.
 * @throws Failure if the index is missing or out of range.
 */
export function getAssignedTasks(env: Readonly<Record<string, string | undefined>>, count: number): readonly number[] {
  const listed = env['LAB_TASKS'] ? env['LAB_TASKS'].split(',').map(Number) : [...Array(count).keys()];
  const slot = env['LAB_SLOT'];
  if (slot !== undefined)
    return validateTaskIndex('LAB_SLOT', listed[/^\d+$/.test(slot) ? Number(slot) : 0], slot, count);
  const name = TASK_INDEX_VARIABLES.find((n) => env[n]);
  if (name !== undefined) return validateTaskIndex(name, listed[Number(env[name])], env[name] ?? '', count);
  const index = Number(env['CI_NODE_INDEX']);
  const total = Number(env['CI_NODE_TOTAL']);
  if (!(index >= 1 && total >= index))
    throw commandError(
      'the task index is not set',
      `the scheduler must set ${TASK_INDEX_VARIABLES.join(', ')} (from 0), or CI_NODE_INDEX and CI_NODE_TOTAL (from 1)`,
    );
  return listed.filter((_, i) => i % total === index - 1);
}

function validateTaskIndex(name: string, index: number | undefined, given: string, count: number): readonly number[] {
  if (index !== undefined && Number.isInteger(index) && index >= 0 && index < count) return [index];
  throw commandError(
    `${name}=${given} is not a valid task index`,
    `this job's task indexes range from 0 to ${count - 1}`,
  );
}

const MAX_LAB_NAME_LENGTH = 41;

/** Builds a lab name that cannot collide with other attempts, other jobs or a user's labs. */
export function buildTaskLabName(id: string, task: FleetTask, attemptId: string): string {
  const suffix = `-job-${id}${attemptId.slice(0, 2)}`;
  return `${task.name.slice(0, MAX_LAB_NAME_LENGTH - suffix.length)}${suffix}`;
}

/** Extracts the job ID from a running lab's name, if it belongs to a job. */
export function parseJobIdFromLabName(lab: string): string | undefined {
  return /-job-([a-z0-9]{5})[a-z0-9]{2}$/.exec(lab)?.[1];
}

/** Time allowed for a machine's preflight check, including pulling all images. */
export const PREFLIGHT_TIMEOUT_MS = 600_000;

/**
 * Returns whether a running lab was left behind by a finished job. `ageMs` is the age of its newest container.
 * `activeJobs` misses any job started since the preflight began, so labs younger than the preflight timeout are never
 * orphans.
 */
export function isOrphanedJobLab(lab: string, ageMs: number, activeJobs: readonly string[]): boolean {
  const jobId = parseJobIdFromLabName(lab);
  return jobId !== undefined && !activeJobs.includes(jobId) && ageMs > PREFLIGHT_TIMEOUT_MS;
}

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
      throw createNoReportFailure(file, (error as Error).message);
    }
    if (!hasJobOutput) {
      const jobDescription = collector.job === undefined ? 'any job' : `job ${collector.job}`;
      throw createNoReportFailure(file, `it contains no task output from ${jobDescription}`);
    }
  }
  for (const task of collector.names.keys()) collector.skip(task);
  const missing = collector.tasks
    .filter((task) => !collector.completed.has(task))
    .map((task) => {
      const reason = collector.errors.get(task) ?? 'no output file contains a verdict for this task';
      return createPlaceholderReport(collector.names[task] ?? `task-${task}`, reason);
    });
  return { stored: [...collector.completed.values()], missing, notes: collector.notes };
}

/** Creates the error for a LAB_JOB that cannot be used. */
export function createInvalidJobFailure(reason: string): Failure {
  return commandError(
    `LAB_JOB is not a valid job: ${reason}`,
    'set it to the output of `lab test --all --on array`, or to the path of a file with that output',
  );
}
