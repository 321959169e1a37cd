import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { commandError, EXIT_CODES, INTERRUPTED } from '../../../core/errors/failure.ts';
import type { Event } from '../../../core/events.ts';
import { didYouMean } from '../../../core/text/suggest.ts';
import { withTemporaryFolder } from '../../../core/util/folders.ts';
import { getPrerequisiteImages, UnsupportedLabError } from '../../../deploy/kernels/choose-kernels.ts';
import { takeDown } from '../../../deploy/lifecycle.ts';
import { listDeployments } from '../../../deploy/observe.ts';
import { describeAbsentDriver } from '../../../nodes/drivers/index.ts';
import { getImageTag } from '../../../nodes/images/images.ts';
import { print } from '../../../report/terminal/print.ts';
import { ensureImages } from '../../../runtime/images/ensure-images.ts';
import { testUntilConclusive } from '../../../verify/scenario/repeat.ts';
import type { TestOutcome } from '../../../verify/scenario/test-lab.ts';
import {
  type CaptureDestination,
  collectReportAttachments,
  getCaptureDestination,
  saveFullCaptures,
} from '../../fleet/captures.ts';
import {
  buildTaskLabName,
  createInvalidJobFailure,
  type FleetJob,
  type FleetTask,
  getAssignedTasks,
  isOrphanedJobLab,
  parseJob,
  parseJobIdFromLabName,
} from '../../fleet/job.ts';
import { createTaskMessageWriter, type TaskMessage } from '../../fleet/protocol.ts';
import { applyBuildOverrides, loadLab } from '../../library/load-lab.ts';
import { defineCommand, positional } from '../define-command.ts';
import { type CommandSession, withSession } from '../session.ts';
import { resolveLabToTest } from './test-options.ts';

/** `lab task`: runs one task of a job and prints its messages as JSON lines. */
export const taskCommand = defineCommand({
  arguments: {
    action: positional(
      '[action]',
      'run (default): test a lab; preflight: check this machine for missing images; cleanup: remove leftover labs of the job',
    ),
  },
  flags: {},
  notes: [
    'LAB_JOB is the job printed by `lab test --on array`, or the path to a file containing it. The zero-based task index is read from',
    "LAB_TASK, JOB_COMPLETION_INDEX (Kubernetes), SLURM_ARRAY_TASK_ID or NOMAD_ALLOC_INDEX. With GitLab's `parallel`,",
    'CI_NODE_INDEX and CI_NODE_TOTAL are used. LAB_CAPTURES sets where full captures are saved: a folder,',
    'or an S3-compatible store: s3://BUCKET/PREFIX, with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL.',
    'The output is one JSON line per event. Use `lab report merge` to combine the output of all tasks into a report.',
    'Exit codes: 0 the task reached a verdict (even a failing one); 2 or 3 no verdict; 130 interrupted.',
  ],
  examples: ['lab task', 'lab task preflight', 'lab task cleanup'],
  async run({ action = 'run' }) {
    if (!ACTIONS.includes(action))
      throw commandError(
        `unknown action "${action}"${didYouMean(action, ACTIONS)}`,
        `valid actions: ${ACTIONS.join(', ')}`,
      );
    const job = readJob();
    return withTemporaryFolder('task', async (folder) => {
      useRegistry(job, folder);
      if (action !== 'run') return prepareOrCleanUp(job, action === 'preflight');
      const captures = getCaptureDestination(process.env, getMachineName());
      let code: number = EXIT_CODES.ok;
      for (const index of getAssignedTasks(process.env, job.tasks.length))
        code = (await runTask(job, index, folder, captures)) || code;
      return code;
    });
  },
});

const ACTIONS: readonly string[] = ['run', 'preflight', 'cleanup'];

type SendMessage = (message: TaskMessage) => void;

function readJob(): FleetJob {
  const value = process.env['LAB_JOB'] ?? '';
  if (value === '') throw createInvalidJobFailure('it is not set');
  if (/^(gz:|\s*\{)/.test(value)) return parseJob(value);
  let text: string;
  try {
    text = readFileSync(value, 'utf8');
  } catch (error) {
    throw createInvalidJobFailure((error as Error).message);
  }
  return parseJob(text);
}

/** Configures pulls from the job's registry, pinned to the job's digests. */
function useRegistry({ registry, pushed }: FleetJob, folder: string): void {
  if (registry === undefined) return;
  process.env['LAB_REGISTRY'] = registry;
  const digestFile = join(folder, 'pushed.json');
  writeFileSync(digestFile, JSON.stringify(pushed ?? {}));
  process.env['LAB_PUSHED'] = digestFile;
}

/** Prefers the scheduler's name for this machine. */
function getMachineName(): string {
  return process.env['LAB_MACHINE'] || hostname();
}

/** Sends an error as a message before rethrowing it, so that the collector does not wait forever. */
async function withErrorReporting(send: SendMessage, work: () => Promise<number>): Promise<number> {
  try {
    return await work();
  } catch (error) {
    send({ type: 'error', reason: error instanceof Error ? error.message : String(error) });
    throw error;
  }
}

/** Tests a task's lab and stores its full packet captures in `captures`. */
async function runTask(
  job: FleetJob,
  index: number,
  folder: string,
  captures: CaptureDestination | undefined,
): Promise<number> {
  const task = job.tasks[index] as FleetTask;
  const attemptId = randomUUID().replaceAll('-', '');
  const send = createTaskMessageWriter({ job: job.id, task: index, attemptId }, print);
  send({ type: 'begin', machine: getMachineName(), names: job.tasks.map((t) => t.name) });
  return withErrorReporting(send, () =>
    withSession({ quiet: true }, async (session) => {
      const report = join(folder, task.name);
      const attempt = { task, name: buildTaskLabName(job.id, task, attemptId), report };
      const { report: result, failure } = await testTaskLab(session, job, attempt, send);
      if (session.signal.aborted) throw INTERRUPTED;
      const note = (text: string) =>
        send({ type: 'event', at: new Date().toISOString(), event: { type: 'note', text } });
      const { attachments, omitted } = collectReportAttachments(report, result);
      for (const attachment of attachments) send({ type: 'file', ...attachment });
      if (omitted.length > 0) note(`too large for the task's output: ${omitted.join(', ')}`);
      const upload = captures && (await saveFullCaptures(report, task.name, captures, session.signal));
      if (upload) note(upload.text);
      send({
        type: 'end',
        report: result,
        ...(failure instanceof UnsupportedLabError ? { unsupported: true } : {}),
        ...(upload?.failed ? { captureError: upload.text } : {}),
      });
      return EXIT_CODES.ok;
    }),
  );
}

interface TaskAttempt {
  readonly task: FleetTask;
  /** The name under which the lab runs. */
  readonly name: string;
  readonly report: string;
}

/** Tests a lab under a unique instance name, but reports events and results under its original name. */
async function testTaskLab(
  { engine, signal }: CommandSession,
  job: FleetJob,
  attempt: TaskAttempt,
  send: SendMessage,
): Promise<TestOutcome> {
  const { argument, name: originalName, cell, ...options } = attempt.task;
  const { timeoutMs, retries = 0, bail = false, grep, skipAbsentDrivers, clock, seed } = job.options;
  applyBuildOverrides(options);
  const emit = (event: Event) =>
    send({
      type: 'event',
      at: new Date().toISOString(),
      event: 'lab' in event && event.lab === attempt.name ? { ...event, lab: originalName } : event,
    });
  const note = (text: string) => emit({ type: 'note', text });
  const { lab, alreadyRunning } = await resolveLabToTest(
    { engine, emit, signal },
    { ...options, argument, name: attempt.name, timeout: timeoutMs },
    grep === undefined ? { timeout: timeoutMs } : { timeout: timeoutMs, grep: new RegExp(grep, 'i') },
    originalName,
  );
  const skipReason = skipAbsentDrivers ? describeAbsentDriver(lab) : undefined;
  if (skipReason === undefined) await ensureImages(engine, getPrerequisiteImages(lab), note);
  const run = { lab, alreadyRunning, argument, report: attempt.report, keep: false, bail, bootTimeoutMs: timeoutMs };
  const result = await testUntilConclusive(engine, { ...run, skipReason, clock, seed }, retries, emit, signal);
  return { ...result, report: { ...result.report, lab: originalName, ...(cell === undefined ? {} : { cell }) } };
}

/**
 * Before a job, removes orphaned labs and checks the images on this machine. After a job, removes its remaining labs.
 */
async function prepareOrCleanUp(job: FleetJob, isPreparing: boolean): Promise<number> {
  const send = createTaskMessageWriter({ job: job.id, task: 0, attemptId: getMachineName() }, print);
  return withErrorReporting(send, () =>
    withSession({ quiet: true }, async ({ engine }) => {
      const silent = () => undefined;
      const activeJobs = (process.env['LAB_ALIVE'] ?? '').split(',');
      for (const { name, containers } of await listDeployments(engine)) {
        const ageMs = Date.now() - 1000 * Math.max(...containers.map((c) => c.createdAtSeconds));
        if (isPreparing ? isOrphanedJobLab(name, ageMs, activeJobs) : parseJobIdFromLabName(name) === job.id)
          await takeDown(engine, name, silent);
      }
      const missingImages: string[] = [];
      if (isPreparing) {
        // Other versions of keepalived and FRR are installed by the task that needs them.
        const images = job.tasks.flatMap(({ argument, name: _, cell: __, ...options }) =>
          getPrerequisiteImages(loadLab(argument, { ...options, keepalived: '', frr: '' })),
        );
        if (job.registry !== undefined) await ensureImages(engine, images, silent);
        for (const tag of new Set(images.map(getImageTag))) if (!(await engine.hasImage(tag))) missingImages.push(tag);
      }
      const { version } = await engine.info();
      send({ type: 'machine', machine: getMachineName(), version, missingImages });
      return EXIT_CODES.ok;
    }),
  );
}
