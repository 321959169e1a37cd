import { environmentError } from '../../core/errors/failure.ts';
import { formatMs } from '../../core/net/duration.ts';
import { realClock } from '../../core/util/clock.ts';
import { CLI_IMAGE, getImageTag } from '../../nodes/images/images.ts';
import {
  type JobSpec,
  SECRET_MOUNT_PATH,
  type Swarm,
  type SwarmNode,
  type SwarmSecret,
  type SwarmTask,
} from '../../runtime/engine/swarm.ts';
import { buildVolumeEnvironment, type CaptureStorageOptions } from './captures.ts';
import { type FleetJob, findTaskImage, PREFLIGHT_TIMEOUT_MS, packJob, parseJob } from './job.ts';
import { type TaskMessage, TaskMessageReader } from './protocol.ts';
import { CANCEL_TIMEOUT_MS, FleetRun, type Logger, NO_VERDICT, type TaskResources } from './run.ts';

/** Labels of a job's services. */
const JOB_LABEL = 'lvslab.job';
/** A service's action: `run`, `preflight` or `cleanup`. */
const ACTION_LABEL = 'lvslab.does';

/** Limits attempts so that a lab which crashes its machine is not retried forever. */
const MAX_ATTEMPTS = 3;
const POLL_MS = 500;
/** How long to wait for a finished task's last output. */
const DRAIN_MS = 5000;

/** Returns how many tasks the nodes can run concurrently. */
export function countTaskSlots(
  nodes: readonly Pick<SwarmNode, 'cpus' | 'memoryMb'>[],
  { cpus, memoryMb }: TaskResources,
): number {
  return nodes.reduce((sum, n) => sum + Math.floor(Math.min(n.cpus / cpus, n.memoryMb / memoryMb) + 1e-9), 0);
}

/** A job on a swarm. */
export class SwarmRun extends FleetRun {
  readonly #swarm: Swarm;
  readonly #captures: CaptureStorageOptions;
  /** The object store settings and credentials. Only tasks that run labs receive them. */
  #secret: SwarmSecret | undefined;
  /** Maps each service, oldest first, to its tasks by slot. */
  readonly #services = new Map<string, readonly number[]>();
  /** The Swarm tasks that will have no verdict. */
  readonly #lost = new Set<string>();
  #concurrency = 1;
  #resources: TaskResources = { cpus: 1, memoryMb: 1024 };

  constructor(swarm: Swarm, job: FleetJob, log: Logger, captures: CaptureStorageOptions = {}) {
    super(job, log, POLL_MS);
    this.#swarm = swarm;
    this.#captures = captures;
  }

  /** The task image from the registry, or else a local image that every machine must already have. */
  get #image(): string {
    return findTaskImage(this.job)?.image ?? getImageTag(CLI_IMAGE);
  }

  /** `suffix` makes the name of a further service for the same action unique. */
  #buildSpec(action: string, env: Record<string, string>, suffix = ''): JobSpec {
    return {
      name: `lvslab-${this.job.id}-${action}${suffix}`,
      image: this.#image,
      command: ['task', action],
      labels: { [JOB_LABEL]: this.job.id, [ACTION_LABEL]: action },
      excludedNodeIds: [],
      env: { LAB_JOB: packJob(this.job), LAB_SLOT: '{{.Task.Slot}}', LAB_MACHINE: '{{.Node.Hostname}}', ...env },
    };
  }

  /**
   * Checks that every machine has the required images, and removes labs left by finished jobs.
   * @throws Failure if any machine cannot run tasks.
   */
  async preflight(signal: AbortSignal): Promise<readonly SwarmNode[]> {
    const ready = (await this.#swarm.listNodes()).filter((n) => n.ready);
    const activeJobs = [...new Set((await this.#swarm.listJobs(JOB_LABEL)).map((j) => j.labels[JOB_LABEL] ?? ''))];
    const problems = await this.#runOnEachNode('preflight', { LAB_ALIVE: activeJobs.join(',') }, ready, signal);
    if (problems.length > 0)
      throw environmentError(
        'preflight-failed',
        `some machines cannot run tasks, so nothing was started\n${problems.join('\n')}`,
        `set LAB_REGISTRY and run \`lab images push\`, or copy ${this.#image} and the other images to each machine with \`lab images save\` and \`load\`; to exclude a machine, run \`docker node update --availability drain NODE\``,
      );
    return ready;
  }

  /** Runs an action once on each machine and returns a message for each problem. */
  async #runOnEachNode(
    action: 'preflight' | 'cleanup',
    env: Record<string, string>,
    nodes: readonly SwarmNode[],
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const service = await this.#swarm.create(this.#buildSpec(action, env));
    const responses = new Map<string, Extract<TaskMessage, { type: 'machine' | 'error' }>>();
    const reader = new TaskMessageReader();
    const stop = new AbortController();
    const readerSignal = AbortSignal.any([signal, stop.signal]);
    const reading = this.#readLogs(service, readerSignal, (line) => {
      const received = reader.read(line);
      if (received?.message.type === 'machine') responses.set(received.message.machine, received.message);
      if (received?.message.type === 'error') responses.set(received.sender.attemptId, received.message);
    });
    const listTasksWhenDone = async () => {
      signal.throwIfAborted();
      const all = await this.#swarm.listTasks([service]);
      return nodes.every(({ id, name }) => responses.has(name) || findFailedTask(all, id)) ? all : undefined;
    };
    let tasks: readonly SwarmTask[] | undefined;
    let busy: readonly string[] = [];
    try {
      tasks = await realClock.pollUntil(listTasksWhenDone, { timeoutMs: PREFLIGHT_TIMEOUT_MS, intervalMs: POLL_MS });
    } finally {
      stop.abort();
      busy = await this.#remove([service]);
      await reading;
    }
    const problems = nodes.flatMap(({ id, name }) => {
      const received = responses.get(name);
      if (received?.type === 'machine')
        return received.missingImages.length > 0 ? [`${name} is missing ${received.missingImages.join(', ')}`] : [];
      if (received?.type === 'error') return [`${name}: ${received.reason}`];
      return [`${name}: ${findFailedTask(tasks ?? [], id)?.reason || 'the task produced no output'}`];
    });
    return [...problems, ...busy];
  }

  /** Streams a service's logs and reconnects whenever the stream ends. Lines may be repeated. */
  async #readLogs(service: string, signal: AbortSignal, onLine: (line: string) => void): Promise<void> {
    while (!signal.aborted) {
      await this.#swarm.followLogs(service, onLine, signal).catch(() => undefined);
      await this.pause(signal);
    }
  }

  /** Submits all tasks, reserving `resources` for each. */
  async start(concurrency: number, resources: TaskResources): Promise<void> {
    this.#concurrency = concurrency;
    this.#resources = resources;
    await this.#submit([...this.job.tasks.keys()]);
  }

  async #submit(tasks: readonly number[], excludedNodeIds: readonly string[] = []): Promise<void> {
    const { volume, store } = this.#captures;
    const { id } = this.job;
    const sequence = this.#services.size + 1;
    if (store)
      this.#secret ??= await this.#swarm.createSecret(`lvslab-${id}`, JSON.stringify(store), { [JOB_LABEL]: id });
    const env = {
      ...buildVolumeEnvironment(volume, id),
      ...(this.#secret && { LAB_STORE: SECRET_MOUNT_PATH }),
      LAB_TASKS: tasks.join(','),
      LAB_AT_ONCE: String(this.#concurrency),
      LAB_ROOM: `${this.#resources.cpus} ${this.#resources.memoryMb}`,
    };
    const spec = {
      ...this.#buildSpec('run', env, sequence === 1 ? '' : `-${sequence}`),
      tasks: { total: tasks.length, maxConcurrent: Math.max(1, Math.min(this.#concurrency, tasks.length)) },
      reservations: this.#resources,
      excludedNodeIds,
      volume,
      secret: this.#secret,
    };
    try {
      this.#services.set(await this.#swarm.create(spec), tasks);
    } catch (error) {
      if (sequence === 1) await this.#removeSecret();
      throw error;
    }
  }

  protected async poll(signal: AbortSignal): Promise<void> {
    const services = [...this.#services.keys()];
    const onLine = (line: string) => this.collector.addLine(line);
    for (const id of services)
      if (!this.logReaders.has(id)) this.logReaders.set(id, this.#readLogs(id, signal, onLine));
    const state = await this.tolerateOutage(Promise.all([this.#swarm.listTasks(services), this.#swarm.listNodes()]));
    if (state) await this.#rescheduleFailed(...state);
  }

  /** Returns the services that a task was submitted in, oldest first. Each is one attempt. */
  #listServices(task: number): readonly string[] {
    return [...this.#services].flatMap(([id, tasks]) => (tasks.includes(task) ? id : []));
  }

  /** Retries tasks that ended without a verdict and reassigns those that a machine rejected. */
  async #rescheduleFailed(tasks: readonly SwarmTask[], nodes: readonly SwarmNode[]): Promise<void> {
    const { collector } = this;
    const getNodeName = (id: string | undefined) => nodes.find((n) => n.id === id)?.name ?? 'a removed machine';
    const lost: { readonly task: number; readonly node: string | undefined; readonly reason: string }[] = [];
    const rejected: number[] = [];
    for (const t of tasks) {
      const task = this.#services.get(t.service)?.[t.slot];
      if (task === undefined || this.isDone(task) || this.#lost.has(t.id)) continue;
      if (t.service !== this.#listServices(task).at(-1)) continue; // Already resubmitted by an earlier invocation.
      const down = t.node !== undefined && nodes.find((n) => n.id === t.node)?.down !== false;
      if (!down && !t.isFinished) continue;
      const isRejected = collector.getRejections(task).has(getNodeName(t.node));
      if (!isRejected && this.trackTimeInStateMs(t.id) < DRAIN_MS && !down) continue; // Its last output may still arrive.
      this.#lost.add(t.id);
      const reason = down ? 'the machine went down' : t.reason || collector.errors.get(task) || NO_VERDICT;
      if (isRejected) rejected.push(task);
      else lost.push({ task, node: t.node, reason: `${getNodeName(t.node)}: ${reason}` });
    }
    const ready = nodes.filter((n) => n.ready).map((n) => n.name);
    for (const { tasks: moved, excludedMachines } of this.planReassignments(rejected, ready)) {
      this.logReassignment(moved);
      const excludedIds = nodes.filter((n) => excludedMachines.includes(n.name)).map((n) => n.id);
      await this.#submit(moved, excludedIds);
    }
    const retries: number[] = [];
    for (const { task, reason } of lost) {
      const name = this.getTaskName(task);
      if (this.#listServices(task).length >= MAX_ATTEMPTS) {
        this.abandoned.set(task, reason);
        this.log(`${name} has no verdict after ${MAX_ATTEMPTS} attempts: ${reason}`);
      } else {
        this.log(`retrying ${name}: ${reason}`);
        retries.push(task);
      }
    }
    // Avoid the machines where tasks just failed, if others are available.
    const failedNodes = [...new Set(lost.flatMap(({ node }) => node ?? []))];
    const others = nodes.filter((n) => n.ready && !failedNodes.includes(n.id));
    if (retries.length > 0) await this.#submit(retries, others.length > 0 ? failedNodes : []);
  }

  /** Attaches to a job started by another process. Returns undefined if it does not exist. */
  static async attach(swarm: Swarm, id: string, log: Logger): Promise<SwarmRun | undefined> {
    const services = (await swarm.listJobs(`${JOB_LABEL}=${id}`)).filter((s) => s.labels[ACTION_LABEL] === 'run');
    const [first] = services;
    if (!first) return undefined;
    const job = parseJob(first.env['LAB_JOB'] ?? '');
    const run = new SwarmRun(swarm, job, log, { volume: first.env['LAB_VOLUME'] });
    run.#secret = first.secret;
    for (const { id: service, env } of services)
      run.#services.set(service, (env['LAB_TASKS'] ?? '').split(',').map(Number));
    const [cpus = 1, memoryMb = 1024] = (first.env['LAB_ROOM'] ?? '').split(' ').map(Number);
    run.#concurrency = Number(first.env['LAB_AT_ONCE'] ?? 1);
    run.#resources = { cpus, memoryMb };
    return run;
  }

  /** Waits for the tasks to tear down their labs, then removes any leftovers from every machine. */
  async end({ aborted }: { readonly aborted: boolean }): Promise<readonly string[]> {
    const problems = await this.#remove([...this.#services.keys()]).finally(() => this.#removeSecret());
    if (!aborted && this.#lost.size === 0) return problems;
    const ready = (await this.#swarm.listNodes()).filter((n) => n.ready);
    const signal = realClock.createTimeoutSignal(PREFLIGHT_TIMEOUT_MS);
    return [...problems, ...(await this.#runOnEachNode('cleanup', {}, ready, signal))];
  }

  async #removeSecret(): Promise<void> {
    if (this.#secret) await this.#swarm.removeSecret(this.#secret);
  }

  /**
   * Removes services and waits for their tasks to stop on all reachable machines. Returns a message for each machine
   * that is still busy.
   */
  async #remove(services: readonly string[]): Promise<readonly string[]> {
    for (const id of services) await this.#swarm.remove(id);
    const nodes = (await this.#swarm.listNodes()).filter((n) => !n.down);
    const listBusyNodes = async () => {
      const tasks = await this.#swarm.listTasks(services);
      return nodes.filter((n) => tasks.some((t) => t.node === n.id && !t.isFinished));
    };
    return (await this.waitUntilNone(listBusyNodes)).map(
      (n) => `${n.name}: tasks are still running after ${formatMs(CANCEL_TIMEOUT_MS)}`,
    );
  }
}

function findFailedTask(tasks: readonly SwarmTask[], nodeId: string): SwarmTask | undefined {
  return tasks.find(({ node, state }) => node === nodeId && ['failed', 'rejected', 'orphaned'].includes(state));
}
