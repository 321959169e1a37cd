import * as z from 'zod';
import { commandError, type Failure } from '../../core/errors/failure.ts';
import {
  BUNDLED_BUILD,
  CLOCK_CHOICES,
  DRIVERS,
  KERNEL_CHOICES,
  PROGRAM_VERSION_PATTERN,
} from '../../core/model/keywords.ts';
import { CLI_IMAGE, getImageTag } from '../../nodes/images/images.ts';
import { mapBuilds } from '../../programs/index.ts';
import { REPORT_LAB_NAME } from '../../report/read.ts';
import { findPushedImages, type PushedImage } from '../../runtime/images/registry.ts';
import { packFile, unpackFile } from './protocol.ts';

const debianVersionSchema = z.union([z.literal(['', BUNDLED_BUILD]), z.string().regex(PROGRAM_VERSION_PATTERN)]);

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
  ...mapBuilds(() => debianVersionSchema.exactOptional()),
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
export function sortTasksLongestFirst(tasks: readonly FleetTask[], durationsMs: ReadonlyMap<string, number>) {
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
  return PACKED_PREFIX + packFile(Buffer.from(JSON.stringify(value)));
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
    const isPacked = text.startsWith(PACKED_PREFIX);
    value = JSON.parse(isPacked ? unpackFile(text.slice(PACKED_PREFIX.length), MAX_JOB_BYTES).toString() : text);
  } catch (error) {
    throw createInvalidJobFailure((error as Error).message);
  }
  const parsed = jobSchema.safeParse(value);
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  throw createInvalidJobFailure(`${issue?.path.join('.') || 'its content'}: ${issue?.message ?? 'unknown'}`);
}

/**
 * Returns the task of this pod. LAB_TASKS, if set, lists the tasks of its Indexed Job.
 * @throws Failure if the index is missing or out of range.
 */
export function getAssignedTask(env: Readonly<Record<string, string | undefined>>, count: number): number {
  const listed = env['LAB_TASKS'] ? env['LAB_TASKS'].split(',').map(Number) : [...Array(count).keys()];
  const task = listed[Number(env['JOB_COMPLETION_INDEX'])];
  if (task === undefined) throw commandError(`JOB_COMPLETION_INDEX must be from 0 to ${listed.length - 1}`);
  return task;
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

/** Creates the error for a LAB_JOB that cannot be used. */
function createInvalidJobFailure(reason: string): Failure {
  return commandError(`LAB_JOB is not a valid job: ${reason}`, '`lab test --on kubernetes` sets it');
}
