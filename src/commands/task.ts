import { randomUUID } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { imageTag } from '../engine/images.ts';
import { ensureImages } from '../engine/ready-images.ts';
import type { Event } from '../events.ts';
import { EXIT, Failure } from '../failure.ts';
import { type CaptureDestination, keepCaptures, placeIn } from '../fleet/captures.ts';
import { filesToSend } from '../fleet/evidence.ts';
import { copyName, type FleetJob, type FleetTask, isOrphan, jobOf, parseJob, tasksOf } from '../fleet/job.ts';
import { lineWriter, packFile, type TaskMessage } from '../fleet/lines.ts';
import { loadLab, useBuild } from '../library/load-lab.ts';
import { resolveDeprecatedName } from '../output/deprecation-warnings.ts';
import { print } from '../output/print.ts';
import { imagesBefore, UnsupportedLabError } from '../plan/choose-kernels.ts';
import { takeDown } from '../plan/lifecycle.ts';
import { observeAll } from '../plan/observe.ts';
import { type TestOutcome, testUntilJudged } from '../scenario/test-lab.ts';
import { type CommandSession, withSession } from './session.ts';
import { chosen } from './test-how.ts';

const WORKS: readonly string[] = ['run', 'preflight', 'cleanup'];

type SendMessage = (message: TaskMessage) => void;

/** `lab task`: runs one task of a job and prints its messages as JSON lines. */
export async function task(action = 'run'): Promise<number> {
  const work = resolveDeprecatedName('taskAction', action);
  if (!WORKS.includes(work)) throw new Failure('no-such-work', { given: work, works: WORKS });
  const job = readJob();
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-task-'));
  try {
    useRegistry(job, folder);
    if (work !== 'run') return await beside(job, work === 'preflight');
    const captures = placeIn(process.env, machine());
    let code: number = EXIT.ok;
    for (const index of tasksOf(process.env, job.tasks.length))
      code = (await runTask(job, index, folder, captures)) || code;
    return code;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function readJob(): FleetJob {
  const given = process.env['LAB_JOB'] ?? '';
  if (given === '') throw new Failure('no-job', { why: 'it is not set' });
  if (/^(gz:|\s*\{)/.test(given)) return parseJob(given);
  let text: string;
  try {
    text = readFileSync(given, 'utf8');
  } catch (error) {
    throw new Failure('no-job', { why: (error as Error).message });
  }
  return parseJob(text);
}

/** Configures pulls from the job's registry, pinned to the job's digests. */
function useRegistry({ registry, pushed }: FleetJob, folder: string): void {
  if (registry === undefined) return;
  process.env['LAB_REGISTRY'] = registry;
  const record = join(folder, 'pushed.json');
  writeFileSync(record, JSON.stringify(pushed ?? {}));
  process.env['LAB_PUSHED'] = record;
}

/** Prefers the scheduler's name for this machine. */
function machine(): string {
  return process.env['LAB_MACHINE'] || hostname();
}

/** Sends an error as a message before rethrowing it, so that the collector does not wait forever. */
async function saying(say: SendMessage, work: () => Promise<number>): Promise<number> {
  try {
    return await work();
  } catch (error) {
    say({ type: 'unable', why: error instanceof Error ? error.message : String(error) });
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
  const wanted = job.tasks[index] as FleetTask;
  const tried = randomUUID().replaceAll('-', '');
  const say = lineWriter({ job: job.id, task: index, try: tried }, print);
  say({ type: 'begin', machine: machine(), names: job.tasks.map((t) => t.name) });
  return saying(say, () =>
    withSession({ quiet: true }, async (session) => {
      const report = join(folder, wanted.name);
      const one = { wanted, name: copyName(job.id, wanted, tried), report };
      const { report: tested, failure } = await testOne(session, job, one, say);
      if (session.signal.aborted) throw new Failure('interrupted', {});
      for (const { name, bytes } of filesToSend(report, tested)) say({ type: 'file', name, gz: packFile(bytes) });
      const kept = captures && (await keepCaptures(report, wanted.name, captures, session.signal));
      if (kept) say({ type: 'event', at: new Date().toISOString(), event: { type: 'note', text: kept.text } });
      say({
        type: 'end',
        report: tested,
        ...(failure instanceof UnsupportedLabError ? { cannot: true } : {}),
        ...(kept?.refused ? { unkept: kept.text } : {}),
      });
      return EXIT.ok;
    }),
  );
}

interface TaskAttempt {
  readonly wanted: FleetTask;
  /** The name under which the lab runs. */
  readonly name: string;
  readonly report: string;
}

/** Tests a lab under a unique instance name, but reports events and results under its original name. */
async function testOne(
  { engine, signal }: CommandSession,
  job: FleetJob,
  one: TaskAttempt,
  say: SendMessage,
): Promise<TestOutcome> {
  const { argument, name: own, cell, ...options } = one.wanted;
  const { timeout, retries = 0, bail = false, grep } = job.how;
  useBuild(options);
  const emit = (event: Event) =>
    say({
      type: 'event',
      at: new Date().toISOString(),
      event: 'lab' in event && event.lab === one.name ? { ...event, lab: own } : event,
    });
  const note = (text: string) => emit({ type: 'note', text });
  const { lab, runs } = await chosen(
    { engine, emit, signal },
    { ...options, argument, name: one.name, timeout },
    grep === undefined ? { timeout } : { timeout, grep: new RegExp(grep, 'i') },
  );
  await ensureImages(engine, imagesBefore(lab), note);
  const run = { lab, runs, argument, report: one.report, keep: false, bail, bootDeadline: timeout };
  const tested = await testUntilJudged(engine, run, retries, emit, signal);
  return { ...tested, report: { ...tested.report, lab: own, ...(cell === undefined ? {} : { cell }) } };
}

/**
 * Before a job, removes orphaned labs and checks the images on this machine. After a job, removes its remaining labs.
 */
async function beside(job: FleetJob, look: boolean): Promise<number> {
  const say = lineWriter({ job: job.id, task: 0, try: machine() }, print);
  return saying(say, () =>
    withSession({ quiet: true }, async ({ engine }) => {
      const silent = () => undefined;
      const alive = (process.env['LAB_ALIVE'] ?? '').split(',');
      for (const { name, containers } of await observeAll(engine)) {
        const age = Date.now() - 1000 * Math.max(...containers.map((c) => c.created));
        if (look ? isOrphan(name, age, alive) : jobOf(name) === job.id) await takeDown(engine, name, silent);
      }
      const lacks: string[] = [];
      if (look) {
        // Other versions of keepalived and FRR are installed by the task that needs them.
        const images = job.tasks.flatMap(({ argument, name: _, cell: __, ...options }) =>
          imagesBefore(loadLab(argument, { ...options, keepalived: '', frr: '' })),
        );
        if (job.registry !== undefined) await ensureImages(engine, images, silent);
        for (const tag of new Set(images.map(imageTag))) if (!(await engine.hasImage(tag))) lacks.push(tag);
      }
      const { version } = await engine.info();
      say({ type: 'machine', machine: machine(), version, lacks });
      return EXIT.ok;
    }),
  );
}
