import { setTimeout as delay } from 'node:timers/promises';
import { CLI_IMAGE, getImageTag } from '../engine/images.ts';
import {
  CAPTURES_MOUNT_PATH,
  type JobSpec,
  SECRET_MOUNT_PATH,
  type Swarm,
  type SwarmNode,
  type SwarmSecret,
  type SwarmTask,
} from '../engine/swarm.ts';
import { pollUntil } from '../eventually.ts';
import { Failure } from '../failure.ts';
import { formatMs } from '../net/duration.ts';
import type { CaptureStorageOptions } from './captures.ts';
import type { TaskResultCollector } from './collect.ts';
import { type FleetJob, findTaskImage, PREFLIGHT_TIMEOUT_MS, packJob, parseJob } from './job.ts';
import { type TaskMessage, TaskMessageReader } from './lines.ts';
import {
  describeReassignment,
  type FleetRun,
  omitCompletedTasks,
  planReassignments,
  SCHEDULER_TIMEOUT_MS,
  type TaskResources,
} from './run.ts';

/** Labels of a job's services. */
const JOB_LABEL = 'lvslab.job';
/** A service's action: `run` tests labs, `look` is the preflight check and `sweep` cleans up. */
const ACTION_LABEL = 'lvslab.does';

/** Limits attempts so that a lab which crashes its machine is not retried forever. */
const MAX_ATTEMPTS = 3;
const POLL_MS = 500;
/** How long to wait for a finished task's last output. */
const DRAIN_MS = 5000;
/** Time allowed for cancelled tasks to tear down their labs. */
const CANCEL_TIMEOUT_MS = 120_000;

type Logger = (text: string) => void;

/** Returns how many tasks the nodes can run concurrently. */
export function countTaskSlots(
  nodes: readonly Pick<SwarmNode, 'cpus' | 'memoryMb'>[],
  { cpus, memoryMb }: TaskResources,
): number {
  return nodes.reduce((sum, n) => sum + Math.floor(Math.min(n.cpus / cpus, n.memoryMb / memoryMb) + 1e-9), 0);
}

interface SwarmState {
  readonly tasks: readonly SwarmTask[];
  readonly nodes: readonly SwarmNode[];
}

/** A job on a swarm. */
export class SwarmRun implements FleetRun {
  readonly #swarm: Swarm;
  readonly #job: FleetJob;
  readonly #note: Logger;
  readonly #captures: CaptureStorageOptions;
  /** The object store settings and credentials. Only tasks that run labs receive them. */
  #secret: SwarmSecret | undefined;
  /** Maps each service, oldest first, to its tasks by slot. */
  readonly #services = new Map<string, readonly number[]>();
  readonly #tries = new Map<number, number>();
  /** When each task was first observed to have finished without a verdict. */
  readonly #overSince = new Map<string, number>();
  readonly #lost = new Set<string>();
  #atOnce = 1;
  #room: TaskResources = { cpus: 1, memoryMb: 1024 };

  constructor(swarm: Swarm, job: FleetJob, log: Logger, captures: CaptureStorageOptions = {}) {
    this.#swarm = swarm;
    this.#job = job;
    this.#note = log;
    this.#captures = captures;
  }

  /** The task image from the registry, or else a local image that every machine must already have. */
  get #image(): string {
    return findTaskImage(this.#job)?.image ?? getImageTag(CLI_IMAGE);
  }

  #spec(
    action: string,
    overrides: Pick<JobSpec, 'tasks' | 'reserves' | 'without' | 'volume' | 'secret'> & { env?: Record<string, string> },
  ): JobSpec {
    return {
      name: `lvslab-${this.#job.id}-${action}`,
      image: this.#image,
      command: ['task', action.replace(/-.*/, '')],
      labels: { [JOB_LABEL]: this.#job.id, [ACTION_LABEL]: action.replace(/-.*/, '') },
      ...overrides,
      env: {
        LAB_JOB: packJob(this.#job),
        LAB_SLOT: '{{.Task.Slot}}',
        LAB_MACHINE: '{{.Node.Hostname}}',
        ...overrides.env,
      },
    };
  }

  /**
   * Checks that every machine has the required images, and removes labs left by finished jobs.
   * @throws Failure if any machine cannot run tasks.
   */
  async look(signal: AbortSignal): Promise<readonly SwarmNode[]> {
    const ready = (await this.#swarm.nodes()).filter((n) => n.ready);
    const activeJobs = [...new Set((await this.#swarm.jobs(JOB_LABEL)).map((j) => j.labels[JOB_LABEL] ?? ''))];
    const problems = await this.#onEach('preflight', { LAB_ALIVE: activeJobs.join(',') }, ready, signal);
    if (problems.length > 0) throw new Failure('machines-lack', { troubles: problems, image: this.#image });
    return ready;
  }

  /** Runs an action once on each machine and returns a message for each problem. */
  async #onEach(
    action: 'preflight' | 'cleanup',
    env: Record<string, string>,
    nodes: readonly SwarmNode[],
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const service = await this.#swarm.create(this.#spec(action, { without: [], env }));
    const responses = new Map<string, Extract<TaskMessage, { type: 'machine' | 'unable' }>>();
    const reader = new TaskMessageReader();
    const stop = new AbortController();
    const readerSignal = AbortSignal.any([signal, stop.signal]);
    const reading = this.#reread(service, readerSignal, (line) => {
      const received = reader.read(line);
      if (received?.message.type === 'machine') responses.set(received.message.machine, received.message);
      if (received?.message.type === 'unable') responses.set(received.from.try, received.message);
    });
    let tasks: readonly SwarmTask[] | undefined;
    let busy: readonly string[] = [];
    try {
      tasks = await pollUntil(
        async () => {
          signal.throwIfAborted();
          const all = await this.#swarm.tasks([service]);
          const done = nodes.every((n) => responses.has(n.name) || all.some((t) => t.node === n.id && hasFailed(t)));
          return done ? all : undefined;
        },
        { within: PREFLIGHT_TIMEOUT_MS, every: POLL_MS },
      );
    } finally {
      stop.abort();
      busy = await this.#remove([service]);
      await reading;
    }
    const problems = nodes.flatMap(({ id, name }) => {
      const received = responses.get(name);
      if (received?.type === 'machine')
        return received.lacks.length > 0 ? [`${name} is missing ${received.lacks.join(', ')}`] : [];
      if (received?.type === 'unable') return [`${name}: ${received.why}`];
      const reason = tasks?.find((t) => t.node === id && hasFailed(t))?.why;
      return [`${name}: ${reason || 'the task produced no output'}`];
    });
    return [...problems, ...busy];
  }

  /** Streams a service's logs and reconnects whenever the stream ends. Lines may be repeated. */
  async #reread(service: string, signal: AbortSignal, onLine: (line: string) => void): Promise<void> {
    while (!signal.aborted) {
      await this.#swarm.follow(service, onLine, signal).catch(() => undefined);
      await delay(POLL_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  /** Submits all tasks, reserving `resources` for each. */
  async start(concurrency: number, resources: TaskResources): Promise<void> {
    this.#atOnce = concurrency;
    this.#room = resources;
    await this.#give([...this.#job.tasks.keys()]);
  }

  async #give(tasks: readonly number[], excludedNodes: readonly string[] = []): Promise<void> {
    const [concurrency, resources] = [this.#atOnce, this.#room];
    const sequence = this.#services.size + 1;
    for (const task of tasks) this.#tries.set(task, (this.#tries.get(task) ?? 0) + 1);
    const { env, ...storage } = await this.#keeping();
    const spec = this.#spec(sequence === 1 ? 'run' : `run-${sequence}`, {
      tasks: { all: tasks.length, atOnce: Math.max(1, Math.min(concurrency, tasks.length)) },
      reserves: resources,
      without: excludedNodes,
      ...storage,
      env: {
        ...env,
        ...{
          LAB_TASKS: tasks.join(','),
          LAB_AT_ONCE: String(concurrency),
          LAB_ROOM: `${resources.cpus} ${resources.memoryMb}`,
        },
      },
    });
    try {
      this.#services.set(await this.#swarm.create(spec), tasks);
    } catch (error) {
      if (sequence === 1) await this.#forget();
      throw error;
    }
  }

  /** Returns the volume or secret, and the environment, that tasks need to save captures. */
  async #keeping(): Promise<Pick<JobSpec, 'volume' | 'secret' | 'env'>> {
    const { volume, store } = this.#captures;
    const { id } = this.#job;
    if (volume !== undefined)
      return { volume, env: { LAB_CAPTURES: `${CAPTURES_MOUNT_PATH}/${id}`, LAB_VOLUME: volume } };
    if (store)
      this.#secret ??= await this.#swarm.createSecret(`lvslab-${id}`, JSON.stringify(store), { [JOB_LABEL]: id });
    return this.#secret ? { secret: this.#secret, env: { LAB_STORE: SECRET_MOUNT_PATH } } : { env: {} };
  }

  async follow(collector: TaskResultCollector, signal: AbortSignal): Promise<ReadonlyMap<number, string>> {
    const stop = new AbortController();
    const readerSignal = AbortSignal.any([signal, stop.signal]);
    const reading = new Map<string, Promise<void>>();
    const abandoned: Map<number, string> = new Map();
    let lastResponseMs = performance.now();
    try {
      for (;;) {
        signal.throwIfAborted();
        for (const id of this.#services.keys()) {
          if (!reading.has(id))
            reading.set(
              id,
              this.#reread(id, readerSignal, (line) => collector.line(line)),
            );
        }
        const pending = this.#job.tasks.map((_, i) => i).filter((i) => !collector.settled.has(i) && !abandoned.has(i));
        if (pending.length === 0) return omitCompletedTasks(abandoned, collector);
        const state = await this.#seen().catch((error: unknown) => {
          if (performance.now() - lastResponseMs > SCHEDULER_TIMEOUT_MS) throw error;
        });
        if (state) {
          lastResponseMs = performance.now();
          await this.#again({ ...state, open: pending }, collector, abandoned);
        }
        await delay(POLL_MS, undefined, { signal }).catch(() => undefined);
      }
    } finally {
      stop.abort();
      await Promise.all(reading.values());
    }
  }

  async #seen(): Promise<SwarmState> {
    const [tasks, nodes] = await Promise.all([this.#swarm.tasks([...this.#services.keys()]), this.#swarm.nodes()]);
    return { tasks, nodes };
  }

  /** Retries tasks that ended without a verdict and reassigns those that a machine rejected. */
  async #again(
    { tasks, nodes, open: pending }: SwarmState & { readonly open: readonly number[] },
    collector: TaskResultCollector,
    abandoned: Map<number, string>,
  ): Promise<void> {
    const getNodeName = (id: string | undefined) => nodes.find((n) => n.id === id)?.name ?? 'a removed machine';
    const lost: { readonly task: number; readonly node: string | undefined; readonly why: string }[] = [];
    const rejected: number[] = [];
    for (const t of tasks) {
      const task = this.#services.get(t.service)?.[t.slot];
      if (task === undefined || !pending.includes(task) || this.#lost.has(t.id)) continue;
      const [newest] = [...this.#services].findLast(([, all]) => all.includes(task)) ?? [];
      if (t.service !== newest) continue; // Already resubmitted by an earlier invocation.
      const down = t.node !== undefined && nodes.find((n) => n.id === t.node)?.down !== false;
      if (!down && !t.over) continue;
      if (collector.refusals(task).has(getNodeName(t.node))) {
        this.#lost.add(t.id);
        rejected.push(task);
        continue;
      }
      const sinceMs = this.#overSince.get(t.id) ?? performance.now();
      this.#overSince.set(t.id, sinceMs);
      if (!down && performance.now() - sinceMs < DRAIN_MS) continue; // Its last output may still arrive.
      this.#lost.add(t.id);
      const reason = down
        ? 'the machine went down'
        : t.why || collector.unable.get(task) || 'the task exited without a verdict';
      lost.push({ task, node: t.node, why: `${getNodeName(t.node)}: ${reason}` });
    }
    await this.#elsewhere(rejected, collector, nodes);
    if (lost.length === 0) return;
    const retries: number[] = [];
    for (const { task, why: reason } of lost) {
      const name = this.#job.tasks[task]?.name ?? '';
      if ((this.#tries.get(task) ?? 0) >= MAX_ATTEMPTS) {
        abandoned.set(task, reason);
        this.#note(`${name} has no verdict after ${MAX_ATTEMPTS} attempts: ${reason}`);
      } else {
        this.#note(`retrying ${name}: ${reason}`);
        retries.push(task);
      }
    }
    // Avoid the machines where tasks just failed, if others are available.
    const failedNodes = [...new Set(lost.flatMap(({ node }) => node ?? []))];
    const others = nodes.filter((n) => n.ready && !failedNodes.includes(n.id));
    if (retries.length > 0) await this.#give(retries, others.length > 0 ? failedNodes : []);
  }

  /** Reassigns tasks to machines that have not rejected them, and skips those with no machine left. */
  async #elsewhere(
    rejected: readonly number[],
    collector: TaskResultCollector,
    nodes: readonly SwarmNode[],
  ): Promise<void> {
    const ready = nodes.filter((n) => n.ready).map((n) => n.name);
    for (const { tasks, without: excludedMachines } of planReassignments(rejected, collector, ready)) {
      for (const task of tasks)
        this.#note(describeReassignment(this.#job.tasks[task]?.name ?? '', collector.refusals(task)));
      await this.#give(
        tasks,
        nodes.filter((n) => excludedMachines.includes(n.name)).map((n) => n.id),
      );
    }
  }

  /** Attaches to a job started by another process. Returns undefined if it does not exist. */
  static async attach(
    swarm: Swarm,
    id: string,
    log: Logger,
  ): Promise<{ readonly run: SwarmRun; readonly job: FleetJob } | undefined> {
    const services = (await swarm.jobs(`${JOB_LABEL}=${id}`)).filter((s) => s.labels[ACTION_LABEL] === 'run');
    const [first] = services;
    if (!first) return undefined;
    const job = parseJob(first.env['LAB_JOB'] ?? '');
    const run = new SwarmRun(swarm, job, log, { volume: first.env['LAB_VOLUME'] });
    run.#secret = first.secret;
    for (const { id: service, env } of services) {
      const tasks = (env['LAB_TASKS'] ?? '').split(',').map(Number);
      run.#services.set(service, tasks);
      for (const task of tasks) run.#tries.set(task, (run.#tries.get(task) ?? 0) + 1);
    }
    const [cpus = 1, memoryMb = 1024] = (first.env['LAB_ROOM'] ?? '').split(' ').map(Number);
    run.#atOnce = Number(first.env['LAB_AT_ONCE'] ?? 1);
    run.#room = { cpus, memoryMb };
    return { run, job };
  }

  /** Waits for the tasks to tear down their labs, then removes any leftovers from every machine. */
  async end({ brokenOff: aborted }: { readonly brokenOff: boolean }): Promise<readonly string[]> {
    const problems = await this.#remove([...this.#services.keys()]).finally(() => this.#forget());
    if (!aborted && this.#lost.size === 0) return problems;
    const ready = (await this.#swarm.nodes()).filter((n) => n.ready);
    return [...problems, ...(await this.#onEach('cleanup', {}, ready, AbortSignal.timeout(PREFLIGHT_TIMEOUT_MS)))];
  }

  async #forget(): Promise<void> {
    if (this.#secret) await this.#swarm.removeSecret(this.#secret);
  }

  /**
   * Removes services and waits for their tasks to stop on all reachable machines. Returns a message for each machine
   * that is still busy.
   */
  async #remove(services: readonly string[]): Promise<readonly string[]> {
    for (const id of services) await this.#swarm.remove(id);
    const nodes = (await this.#swarm.nodes()).filter((n) => !n.down);
    const listBusyNodes = async () => {
      const tasks = await this.#swarm.tasks(services);
      return nodes.filter((n) => tasks.some((t) => t.node === n.id && !t.over));
    };
    const allStopped = async () => ((await listBusyNodes()).length === 0 ? true : undefined);
    if (await pollUntil(allStopped, { within: CANCEL_TIMEOUT_MS, every: POLL_MS })) return [];
    return (await listBusyNodes()).map(
      (n) => `${n.name}: tasks are still running after ${formatMs(CANCEL_TIMEOUT_MS)}`,
    );
  }
}

function hasFailed({ state }: SwarmTask): boolean {
  return state === 'failed' || state === 'rejected' || state === 'orphaned';
}
