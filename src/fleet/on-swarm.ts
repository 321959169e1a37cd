import { setTimeout as delay } from 'node:timers/promises';
import { imageTag, LAB } from '../engine/images.ts';
import {
  CAPTURES,
  type JobSpec,
  SECRET,
  type Swarm,
  type SwarmNode,
  type SwarmSecret,
  type SwarmTask,
} from '../engine/swarm.ts';
import { eventually } from '../eventually.ts';
import { Failure } from '../failure.ts';
import { formatMs } from '../net/duration.ts';
import type { CaptureStorageOptions } from './captures.ts';
import type { TaskResultCollector } from './collect.ts';
import { type FleetJob, LOOK_MS, packJob, parseJob, taskImage } from './job.ts';
import { type TaskMessage, TaskMessageReader } from './lines.ts';
import { elsewhere, type FleetRun, movedText, SILENT_MS, stillWithout, type TaskResources } from './run.ts';

/** Labels of a job's services. */
const JOB_LABEL = 'lvslab.job';
/** A service's action: `run` tests labs, `look` is the preflight check and `sweep` cleans up. */
const DOES_LABEL = 'lvslab.does';

/** Limits attempts so that a lab which crashes its machine is not retried forever. */
const TRIES = 3;
const POLL_MS = 500;
/** How long to wait for a finished task's last output. */
const DRAIN_MS = 5000;
/** Time allowed for cancelled tasks to tear down their labs. */
const CANCEL_MS = 120_000;

type Logger = (text: string) => void;

/** Returns how many tasks the nodes can run concurrently. */
export function roomFor(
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

  constructor(swarm: Swarm, job: FleetJob, note: Logger, captures: CaptureStorageOptions = {}) {
    this.#swarm = swarm;
    this.#job = job;
    this.#note = note;
    this.#captures = captures;
  }

  /** The task image from the registry, or else a local image that every machine must already have. */
  get #image(): string {
    return taskImage(this.#job)?.image ?? imageTag(LAB);
  }

  #spec(
    does: string,
    more: Pick<JobSpec, 'tasks' | 'reserves' | 'without' | 'volume' | 'secret'> & { env?: Record<string, string> },
  ): JobSpec {
    return {
      name: `lvslab-${this.#job.id}-${does}`,
      image: this.#image,
      command: ['task', does.replace(/-.*/, '')],
      labels: { [JOB_LABEL]: this.#job.id, [DOES_LABEL]: does.replace(/-.*/, '') },
      ...more,
      env: {
        LAB_JOB: packJob(this.#job),
        LAB_SLOT: '{{.Task.Slot}}',
        LAB_MACHINE: '{{.Node.Hostname}}',
        ...more.env,
      },
    };
  }

  /**
   * Checks that every machine has the required images, and removes labs left by finished jobs.
   * @throws Failure if any machine cannot run tasks.
   */
  async look(signal: AbortSignal): Promise<readonly SwarmNode[]> {
    const ready = (await this.#swarm.nodes()).filter((n) => n.ready);
    const alive = [...new Set((await this.#swarm.jobs(JOB_LABEL)).map((j) => j.labels[JOB_LABEL] ?? ''))];
    const troubles = await this.#onEach('preflight', { LAB_ALIVE: alive.join(',') }, ready, signal);
    if (troubles.length > 0) throw new Failure('machines-lack', { troubles, image: this.#image });
    return ready;
  }

  /** Runs an action once on each machine and returns a message for each problem. */
  async #onEach(
    does: 'preflight' | 'cleanup',
    env: Record<string, string>,
    nodes: readonly SwarmNode[],
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const service = await this.#swarm.create(this.#spec(does, { without: [], env }));
    const said = new Map<string, Extract<TaskMessage, { type: 'machine' | 'unable' }>>();
    const reader = new TaskMessageReader();
    const stop = new AbortController();
    const ended = AbortSignal.any([signal, stop.signal]);
    const reading = this.#reread(service, ended, (line) => {
      const heard = reader.read(line);
      if (heard?.message.type === 'machine') said.set(heard.message.machine, heard.message);
      if (heard?.message.type === 'unable') said.set(heard.from.try, heard.message);
    });
    let tasks: readonly SwarmTask[] | undefined;
    let busy: readonly string[] = [];
    try {
      tasks = await eventually(
        async () => {
          signal.throwIfAborted();
          const all = await this.#swarm.tasks([service]);
          const done = nodes.every((n) => said.has(n.name) || all.some((t) => t.node === n.id && failed(t)));
          return done ? all : undefined;
        },
        { within: LOOK_MS, every: POLL_MS },
      );
    } finally {
      stop.abort();
      busy = await this.#remove([service]);
      await reading;
    }
    const wrong = nodes.flatMap(({ id, name }) => {
      const heard = said.get(name);
      if (heard?.type === 'machine')
        return heard.lacks.length > 0 ? [`${name} is missing ${heard.lacks.join(', ')}`] : [];
      if (heard?.type === 'unable') return [`${name}: ${heard.why}`];
      const why = tasks?.find((t) => t.node === id && failed(t))?.why;
      return [`${name}: ${why || 'the task produced no output'}`];
    });
    return [...wrong, ...busy];
  }

  /** Streams a service's logs and reconnects whenever the stream ends. Lines may be repeated. */
  async #reread(service: string, signal: AbortSignal, onLine: (line: string) => void): Promise<void> {
    while (!signal.aborted) {
      await this.#swarm.follow(service, onLine, signal).catch(() => undefined);
      await delay(POLL_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  /** Submits all tasks, reserving `resources` for each. */
  async start(atOnce: number, room: TaskResources): Promise<void> {
    this.#atOnce = atOnce;
    this.#room = room;
    await this.#give([...this.#job.tasks.keys()]);
  }

  async #give(tasks: readonly number[], without: readonly string[] = []): Promise<void> {
    const [atOnce, room] = [this.#atOnce, this.#room];
    const number = this.#services.size + 1;
    for (const task of tasks) this.#tries.set(task, (this.#tries.get(task) ?? 0) + 1);
    const { env, ...keeps } = await this.#keeping();
    const spec = this.#spec(number === 1 ? 'run' : `run-${number}`, {
      tasks: { all: tasks.length, atOnce: Math.max(1, Math.min(atOnce, tasks.length)) },
      reserves: room,
      without,
      ...keeps,
      env: {
        ...env,
        ...{ LAB_TASKS: tasks.join(','), LAB_AT_ONCE: String(atOnce), LAB_ROOM: `${room.cpus} ${room.memoryMb}` },
      },
    });
    try {
      this.#services.set(await this.#swarm.create(spec), tasks);
    } catch (error) {
      if (number === 1) await this.#forget();
      throw error;
    }
  }

  /** Returns the volume or secret, and the environment, that tasks need to save captures. */
  async #keeping(): Promise<Pick<JobSpec, 'volume' | 'secret' | 'env'>> {
    const { volume, store } = this.#captures;
    const { id } = this.#job;
    if (volume !== undefined) return { volume, env: { LAB_CAPTURES: `${CAPTURES}/${id}`, LAB_VOLUME: volume } };
    if (store)
      this.#secret ??= await this.#swarm.createSecret(`lvslab-${id}`, JSON.stringify(store), { [JOB_LABEL]: id });
    return this.#secret ? { secret: this.#secret, env: { LAB_STORE: SECRET } } : { env: {} };
  }

  async follow(collector: TaskResultCollector, signal: AbortSignal): Promise<ReadonlyMap<number, string>> {
    const stop = new AbortController();
    const ended = AbortSignal.any([signal, stop.signal]);
    const reading = new Map<string, Promise<void>>();
    const given: Map<number, string> = new Map();
    let answered = performance.now();
    try {
      for (;;) {
        signal.throwIfAborted();
        for (const id of this.#services.keys()) {
          if (!reading.has(id))
            reading.set(
              id,
              this.#reread(id, ended, (line) => collector.line(line)),
            );
        }
        const open = this.#job.tasks.map((_, i) => i).filter((i) => !collector.settled.has(i) && !given.has(i));
        if (open.length === 0) return stillWithout(given, collector);
        const seen = await this.#seen().catch((error: unknown) => {
          if (performance.now() - answered > SILENT_MS) throw error;
        });
        if (seen) {
          answered = performance.now();
          await this.#again({ ...seen, open }, collector, given);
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
    { tasks, nodes, open }: SwarmState & { readonly open: readonly number[] },
    collector: TaskResultCollector,
    given: Map<number, string>,
  ): Promise<void> {
    const nameOf = (id: string | undefined) => nodes.find((n) => n.id === id)?.name ?? 'a removed machine';
    const lost: { readonly task: number; readonly node: string | undefined; readonly why: string }[] = [];
    const refused: number[] = [];
    for (const t of tasks) {
      const task = this.#services.get(t.service)?.[t.slot];
      if (task === undefined || !open.includes(task) || this.#lost.has(t.id)) continue;
      const [newest] = [...this.#services].findLast(([, all]) => all.includes(task)) ?? [];
      if (t.service !== newest) continue; // Already resubmitted by an earlier invocation.
      const down = t.node !== undefined && nodes.find((n) => n.id === t.node)?.down !== false;
      if (!down && !t.over) continue;
      if (collector.refusals(task).has(nameOf(t.node))) {
        this.#lost.add(t.id);
        refused.push(task);
        continue;
      }
      const since = this.#overSince.get(t.id) ?? performance.now();
      this.#overSince.set(t.id, since);
      if (!down && performance.now() - since < DRAIN_MS) continue; // Its last output may still arrive.
      this.#lost.add(t.id);
      const why = down
        ? 'the machine went down'
        : t.why || collector.unable.get(task) || 'the task exited without a verdict';
      lost.push({ task, node: t.node, why: `${nameOf(t.node)}: ${why}` });
    }
    await this.#elsewhere(refused, collector, nodes);
    if (lost.length === 0) return;
    const again: number[] = [];
    for (const { task, why } of lost) {
      const name = this.#job.tasks[task]?.name ?? '';
      if ((this.#tries.get(task) ?? 0) >= TRIES) {
        given.set(task, why);
        this.#note(`${name} has no verdict after ${TRIES} attempts: ${why}`);
      } else {
        this.#note(`retrying ${name}: ${why}`);
        again.push(task);
      }
    }
    // Avoid the machines where tasks just failed, if others are available.
    const bad = [...new Set(lost.flatMap(({ node }) => node ?? []))];
    const others = nodes.filter((n) => n.ready && !bad.includes(n.id));
    if (again.length > 0) await this.#give(again, others.length > 0 ? bad : []);
  }

  /** Reassigns tasks to machines that have not rejected them, and skips those with no machine left. */
  async #elsewhere(
    refused: readonly number[],
    collector: TaskResultCollector,
    nodes: readonly SwarmNode[],
  ): Promise<void> {
    const ready = nodes.filter((n) => n.ready).map((n) => n.name);
    for (const { tasks, without } of elsewhere(refused, collector, ready)) {
      for (const task of tasks) this.#note(movedText(this.#job.tasks[task]?.name ?? '', collector.refusals(task)));
      await this.#give(
        tasks,
        nodes.filter((n) => without.includes(n.name)).map((n) => n.id),
      );
    }
  }

  /** Attaches to a job started by another process. Returns undefined if it does not exist. */
  static async attach(
    swarm: Swarm,
    id: string,
    note: Logger,
  ): Promise<{ readonly run: SwarmRun; readonly job: FleetJob } | undefined> {
    const services = (await swarm.jobs(`${JOB_LABEL}=${id}`)).filter((s) => s.labels[DOES_LABEL] === 'run');
    const [first] = services;
    if (!first) return undefined;
    const job = parseJob(first.env['LAB_JOB'] ?? '');
    const run = new SwarmRun(swarm, job, note, { volume: first.env['LAB_VOLUME'] });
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
  async end({ brokenOff }: { readonly brokenOff: boolean }): Promise<readonly string[]> {
    const troubles = await this.#remove([...this.#services.keys()]).finally(() => this.#forget());
    if (!brokenOff && this.#lost.size === 0) return troubles;
    const ready = (await this.#swarm.nodes()).filter((n) => n.ready);
    return [...troubles, ...(await this.#onEach('cleanup', {}, ready, AbortSignal.timeout(LOOK_MS)))];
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
    const busy = async () => {
      const tasks = await this.#swarm.tasks(services);
      return nodes.filter((n) => tasks.some((t) => t.node === n.id && !t.over));
    };
    const ended = async () => ((await busy()).length === 0 ? true : undefined);
    if (await eventually(ended, { within: CANCEL_MS, every: POLL_MS })) return [];
    return (await busy()).map((n) => `${n.name}: tasks are still running after ${formatMs(CANCEL_MS)}`);
  }
}

function failed({ state }: SwarmTask): boolean {
  return state === 'failed' || state === 'rejected' || state === 'orphaned';
}
