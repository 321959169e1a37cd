import { gunzipSync, gzipSync } from 'node:zlib';
import * as z from 'zod';
import { imageTag, LAB } from '../engine/images.ts';
import { type Pushed, pushedFor } from '../engine/registry.ts';
import { Failure } from '../failure.ts';
import { DRIVERS, KERNEL_CHOICES, PROGRAM_VERSION } from '../model/words.ts';

const carried = z.union([z.literal(''), z.string().regex(PROGRAM_VERSION)]);

const task = z.object({
  /** What names the lab: a folder of labs/. */
  argument: z.string(),
  /** Its name in reports. */
  name: z.string().regex(/^[a-z][a-z0-9-]{0,60}$/),
  /** The combination of a matrix, in words. */
  cell: z.string().exactOptional(),
  kernel: z.enum(KERNEL_CHOICES).exactOptional(),
  driver: z.enum(DRIVERS).exactOptional(),
  qemu: z.string().exactOptional(),
  /** Versions that Debian carries; empty for the image's own program. */
  keepalived: carried.exactOptional(),
  frr: carried.exactOptional(),
});

const job = z.object({
  version: z.literal(1),
  /** Five letters and digits that no other job of the same machines has. */
  id: z.string().regex(/^[a-z0-9]{5}$/),
  tasks: z.array(task).min(1).readonly(),
  /** How each lab is tested, as the flags of `lab test` say. */
  how: z.object({
    timeout: z.number(),
    retries: z.number().exactOptional(),
    bail: z.boolean().exactOptional(),
    grep: z.string().exactOptional(),
  }),
  /** The registry from which a machine takes images that it lacks. */
  registry: z.string().exactOptional(),
  /** The digests that images have there: what `lab images push` recorded. */
  pushed: z.record(z.string(), z.string()).exactOptional(),
});

/** One lab, or a lab with one combination of a matrix: what one task of a scheduler tests. */
export type Task = z.infer<typeof task>;

/** Labs that several machines test, a task for each, in the order in which they start. */
export type Job = z.infer<typeof job>;

/** Returns a name for a new job. */
export function newId(): string {
  const letters = 'abcdefghijkmnpqrstuvwxyz23456789';
  return Array.from(crypto.getRandomValues(new Uint8Array(5)), (n) => letters[n % letters.length]).join('');
}

/**
 * Returns tasks in the order in which they start: the longest first, by recorded durations (milliseconds by the name of the
 * lab). One without a duration counts as the longest: it must not be the one that everything waits for in the end.
 */
export function longestFirst(tasks: readonly Task[], durations: ReadonlyMap<string, number>): readonly Task[] {
  const of = ({ name, argument }: Task) => durations.get(name) ?? durations.get(argument) ?? Number.POSITIVE_INFINITY;
  const compare = (a: number, b: number) => (a === b ? 0 : a < b ? -1 : 1);
  return [...tasks].sort((a, b) => compare(of(b), of(a)) || (a.name < b.name ? -1 : 1));
}

/**
 * Returns the image of the command in a job's registry; that for the caller's own processor if it was pushed for several.
 * Undefined if the job has no registry, or if the image was not pushed.
 */
export function taskImage({ registry, pushed = {} }: Job): Pushed | undefined {
  const all = registry === undefined ? [] : pushedFor(imageTag(LAB), registry, pushed);
  const own = process.arch === 'x64' ? 'amd64' : process.arch;
  return all.find(({ arch }) => arch === own) ?? all[0];
}

const PACKED = 'gz:';

/** Packs a job into text for an environment variable: one may hold 128 kB. */
export function packJob(value: Job): string {
  return PACKED + gzipSync(JSON.stringify(value)).toString('base64');
}

/** Maximum size of a job after unpacking, in bytes. */
const MOST_BYTES = 8 * 1024 * 1024;

/** Reads a job: packed, or JSON. Throws a usage failure if it is something else. */
export function parseJob(text: string): Job {
  let value: unknown;
  try {
    const json = text.startsWith(PACKED)
      ? gunzipSync(Buffer.from(text.slice(PACKED.length), 'base64'), { maxOutputLength: MOST_BYTES }).toString('utf8')
      : text;
    value = JSON.parse(json);
  } catch (error) {
    throw new Failure('no-job', { why: (error as Error).message });
  }
  const parsed = job.safeParse(value);
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  throw new Failure('no-job', { why: `${issue?.path.join('.') || 'its content'}: ${issue?.message ?? 'unknown'}` });
}

/** Variables by which schedulers number the tasks of an array from 0, in the order in which they are asked. */
const FROM_ZERO = ['LAB_TASK', 'JOB_COMPLETION_INDEX', 'SLURM_ARRAY_TASK_ID', 'NOMAD_ALLOC_INDEX'] as const;

/**
 * Returns which tasks of a job a process tests, by what its scheduler says in the environment: one task, of those that
 * LAB_TASKS lists if it is set; or with GitLab's `parallel`, every n-th. Throws a usage failure if there is no such task.
 *
 * Swarm fills LAB_SLOT in, with a node's name in place of 0.
 */
export function tasksOf(env: Readonly<Record<string, string | undefined>>, count: number): readonly number[] {
  const listed = env['LAB_TASKS'] ? env['LAB_TASKS'].split(',').map(Number) : [...Array(count).keys()];
  const slot = env['LAB_SLOT'];
  if (slot !== undefined) return inRange('LAB_SLOT', listed[/^\d+$/.test(slot) ? Number(slot) : 0], slot, count);
  const name = FROM_ZERO.find((n) => env[n]);
  if (name !== undefined) return inRange(name, listed[Number(env[name])], env[name] ?? '', count);
  const [index, total] = [Number(env['CI_NODE_INDEX']), Number(env['CI_NODE_TOTAL'])];
  if (!(index >= 1 && total >= index)) throw new Failure('no-task-index', { names: FROM_ZERO });
  return listed.filter((_, i) => i % total === index - 1);
}

function inRange(name: string, index: number | undefined, given: string, count: number): readonly number[] {
  if (index !== undefined && Number.isInteger(index) && index >= 0 && index < count) return [index];
  throw new Failure('no-such-task', { name, given, count });
}

/** Longest name of a running lab. */
const LONGEST_NAME = 41;

/** Returns the name under which a task's lab runs on its engine: no other try has it, no other job, and no user. */
export function copyName(id: string, task: Task, tried: string): string {
  const mark = `-job-${id}${tried.slice(0, 2)}`;
  return `${task.name.slice(0, LONGEST_NAME - mark.length)}${mark}`;
}

/** Returns the job to which a running lab belongs, by its name; undefined if to none. */
export function jobOf(lab: string): string | undefined {
  return /-job-([a-z0-9]{5})[a-z0-9]{2}$/.exec(lab)?.[1];
}

/** Milliseconds in which a machine has looked at itself, with a pull of all images. */
export const LOOK_MS = 600_000;

/**
 * Returns whether a running lab was left by a job that is over. `age`: that of its newest container, in milliseconds; `alive`:
 * the jobs that were there when somebody began to look. A job that another user starts meanwhile is not among them, so only
 * what is older than any look counts.
 */
export function isOrphan(lab: string, age: number, alive: readonly string[]): boolean {
  const of = jobOf(lab);
  return of !== undefined && !alive.includes(of) && age > LOOK_MS;
}
