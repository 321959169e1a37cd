import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { commandError, getErrorMessage, INTERRUPTED } from '../../../core/errors/failure.ts';
import type { Event } from '../../../core/events.ts';
import { didYouMean } from '../../../core/text/suggest.ts';
import { withTemporaryFolder } from '../../../core/util/folders.ts';
import { getPrerequisiteImages, UnsupportedLabError } from '../../../deploy/kernels/choose-kernels.ts';
import { takeDown } from '../../../deploy/lifecycle.ts';
import { listDeployments } from '../../../deploy/observe.ts';
import { describeAbsentDriver } from '../../../programs/drivers/index.ts';
import { print } from '../../../report/terminal/print.ts';
import { ensureImages } from '../../../runtime/images/ensure-images.ts';
import { testUntilConclusive } from '../../../verify/scenario/repeat.ts';
import { collectReportAttachments, saveFullCaptures } from '../../fleet/captures.ts';
import {
  buildTaskLabName,
  type FleetJob,
  type FleetTask,
  getAssignedTask,
  parseJob,
  parseJobIdFromLabName,
} from '../../fleet/job.ts';
import { createTaskMessageWriter, type TaskMessage } from '../../fleet/protocol.ts';
import { applyBuildOverrides } from '../../library/load-lab.ts';
import { defineCommand, positional } from '../define-command.ts';
import { type CommandSession, withSession } from '../session.ts';
import { resolveLabToTest } from './test-options.ts';

/** `lab task`: runs one task of a job and prints its messages as JSON lines. */
export const taskCommand = defineCommand({
  arguments: {
    action: positional('[action]', 'run (default): test a lab; cleanup: remove leftover labs of the job'),
  },
  notes: [
    'The pods of `lab test --on kubernetes` run this command. The output is one JSON line per event.',
    'Exit codes: 0 the task reached a verdict (even a failing one); 2 or 3 no verdict; 130 interrupted.',
  ],
  examples: ['lab task', 'lab task cleanup'],
  async run({ action = 'run' }) {
    if (!ACTIONS.includes(action))
      throw commandError(
        `unknown action "${action}"${didYouMean(action, ACTIONS)}`,
        `valid actions: ${ACTIONS.join(', ')}`,
      );
    const job = parseJob(process.env['LAB_JOB'] ?? '');
    return withTemporaryFolder('task', async (folder) => {
      useRegistry(job, folder);
      if (action === 'cleanup') return cleanUp(job);
      await runTask(job, getAssignedTask(process.env, job.tasks.length), folder, process.env['LAB_CAPTURES']);
    });
  },
});

const ACTIONS: readonly string[] = ['run', 'cleanup'];

type SendMessage = (message: TaskMessage) => void;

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

/** Runs `work` without output. Sends its error as a message before rethrowing it, so that the collector does not wait forever. */
async function withTaskSession(send: SendMessage, work: (session: CommandSession) => Promise<void>): Promise<void> {
  await withSession({ quiet: true }, work).catch((error: unknown) => {
    send({ type: 'error', reason: getErrorMessage(error) });
    throw error;
  });
}

/**
 * Tests a task's lab and stores its full packet captures in `captures`. The lab runs under a unique instance name, but
 * events and results have its original name.
 */
async function runTask(job: FleetJob, index: number, folder: string, captures: string | undefined) {
  const task = job.tasks[index] as FleetTask;
  const { argument, name, cell, ...overrides } = task;
  const { timeoutMs, retries = 0, bail = false, grep, skipAbsentDrivers, clock, seed } = job.options;
  const attemptId = randomUUID().replaceAll('-', '');
  const instanceName = buildTaskLabName(job.id, task, attemptId);
  const reportFolder = join(folder, name);
  const send = createTaskMessageWriter({ job: job.id, task: index, attemptId }, print);
  const emit = (event: Event) => {
    const renamed = 'lab' in event && event.lab === instanceName ? { ...event, lab: name } : event;
    send({ type: 'event', at: new Date().toISOString(), event: renamed });
  };
  const note = (text: string) => emit({ type: 'note', text });
  send({ type: 'begin', machine: getMachineName(), names: job.tasks.map((t) => t.name) });
  await withTaskSession(send, async ({ engine, signal }) => {
    applyBuildOverrides(overrides);
    const pattern = grep === undefined ? undefined : new RegExp(grep, 'i');
    const target = { ...overrides, argument, name: instanceName, timeout: timeoutMs, grep: pattern };
    const found = await resolveLabToTest({ engine, emit, note, signal }, target, name);
    const skipReason = skipAbsentDrivers ? describeAbsentDriver(found.lab) : undefined;
    if (skipReason === undefined) await ensureImages(engine, getPrerequisiteImages(found.lab), note);
    const settings = { keep: false, bail, grep: pattern, bootTimeoutMs: timeoutMs, clock, seed };
    const run = { ...found, ...settings, argument, report: reportFolder, skipReason };
    const outcome = await testUntilConclusive(engine, run, retries, emit, signal);
    if (signal.aborted) throw INTERRUPTED;

    const report = { ...outcome.report, lab: name, ...(cell !== undefined && { cell }) };
    const { attachments, omitted } = collectReportAttachments(reportFolder, report);
    for (const attachment of attachments) send({ type: 'file', ...attachment });
    if (omitted.length > 0) note(`too large for the task's output: ${omitted.join(', ')}`);
    const upload = captures === undefined ? undefined : saveFullCaptures(reportFolder, name, captures);
    if (upload) note(upload.text);
    send({
      type: 'end',
      report,
      ...(outcome.failure instanceof UnsupportedLabError && { unsupported: true }),
      ...(upload?.failed && { captureError: upload.text }),
    });
  });
}

/** Removes the labs that a job has left on this machine. */
async function cleanUp(job: FleetJob): Promise<void> {
  await withSession({ quiet: true }, async ({ engine, emit }) => {
    for (const { name } of await listDeployments(engine))
      if (parseJobIdFromLabName(name) === job.id) await takeDown(engine, name, emit);
  });
}
