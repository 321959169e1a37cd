import { setTimeout as delay } from 'node:timers/promises';
import { eventually } from '../eventually.ts';
import { Failure } from '../failure.ts';
import { formatMs } from '../net/duration.ts';
import { KubernetesApiError, type KubernetesClient } from './cluster.ts';
import type { TaskResultCollector } from './collect.ts';
import { type FleetJob, parseJob } from './job.ts';
import {
  firstPod,
  type IndexedJob,
  JOB,
  JOB_LABEL,
  movedJob,
  storeSecret,
  sweepPod,
  TASK,
  tasksIn,
  usesMachines,
} from './kubernetes.ts';
import { endingOf, hasStarted, indexesIn, isOver, isStranded, machineOf, type Pod, waitsFor } from './pods.ts';
import { elsewhere, type FleetRun, movedText, SILENT_MS, stillWithout } from './run.ts';

/** Intervals and timeouts for following a job. */
export interface KubernetesTimings {
  readonly poll: number;
  /** How long to wait for a finished pod's last output, and before reporting that a pod is blocked. */
  readonly settle: number;
  /** How long a pod may wait for a dependency, such as its image. */
  readonly part: number;
}

const PATIENCE: KubernetesTimings = { poll: 1000, settle: 5000, part: 120_000 };
/** Time allowed for cancelled tasks to tear down their labs. */
const CANCEL_MS = 120_000;

/** Prefix of the labels that give a pod's Job and index. */
const BATCH = 'batch.kubernetes.io';
const NO_VERDICT = 'the task exited without a verdict';

interface JobWithStatus extends IndexedJob {
  readonly status?: { readonly failedIndexes?: string };
}

/** State shared while following a job. */
interface FollowContext {
  readonly collector: TaskResultCollector;
  readonly signal: AbortSignal;
  /** Tasks that will never have a verdict, with the reason. */
  readonly given: Map<number, string>;
}

/** A job on a Kubernetes cluster. */
export class KubernetesRun implements FleetRun {
  readonly #cluster: KubernetesClient;
  readonly #job: FleetJob;
  readonly #note: (text: string) => void;
  readonly #label: string;
  readonly #patience: KubernetesTimings;
  readonly #first: IndexedJob;
  /** Active and finished log readers, by pod name. */
  readonly #reading = new Map<string, Promise<void>>();
  /** When each pod was first observed as finished or blocked. */
  readonly #since = new Map<string, number>();
  /** Pods that will have no verdict. */
  readonly #over = new Set<string>();
  /** Why a task's latest attempt failed, while the cluster may still retry it. */
  readonly #retried = new Map<number, string>();
  /** Tasks that a machine rejected and that have not been reassigned yet. */
  readonly #refused = new Set<number>();
  readonly #said = new Set<string>();
  /** Whether a task ended without a verdict, and may have left its lab. */
  #lost = false;

  constructor(
    cluster: KubernetesClient,
    job: FleetJob,
    first: IndexedJob,
    note: (text: string) => void,
    patience = PATIENCE,
  ) {
    this.#patience = patience;
    this.#cluster = cluster;
    this.#job = job;
    this.#first = first;
    this.#note = note;
    this.#label = `${JOB_LABEL}=${job.id}`;
  }

  /**
   * Submits the job. `store` holds the object store settings for captures.
   * @throws Failure if the cluster rejects the job or its pods. Nothing is left behind.
   */
  async start(store?: Readonly<Record<string, string>>): Promise<void> {
    try {
      // Dry-run a pod first, because the cluster reports a Job's rejected pods only as events.
      await this.#cluster.create('pods', firstPod(this.#first), { try: true }).catch((error: unknown) => {
        if (!(error instanceof KubernetesApiError && /cannot create resource "pods"/.test(error.message))) throw error;
      });
      const uid = await this.#cluster.create('jobs', this.#first);
      if (store) await this.#keepStore(uid, store);
    } catch (error) {
      if (error instanceof KubernetesApiError && error.status > 0)
        throw new Failure('cluster-refuses', { said: error.message });
      throw error;
    }
  }

  /** Creates the Secret that the pods need in order to start. */
  async #keepStore(uid: string, store: Readonly<Record<string, string>>): Promise<void> {
    try {
      await this.#cluster.create('secrets', storeSecret(this.#first, uid, store));
    } catch (error) {
      await this.#cluster.remove('jobs', this.#first.metadata.name);
      throw error;
    }
  }

  /** Attaches to a previously submitted job. Returns undefined if it does not exist. */
  static async attach(
    cluster: KubernetesClient,
    id: string,
    note: (text: string) => void,
  ): Promise<{ readonly run: KubernetesRun; readonly job: FleetJob } | undefined> {
    const jobs = await cluster.list<IndexedJob>('jobs', `${JOB_LABEL}=${id}`);
    const first = jobs.find(({ metadata }) => metadata.name === `lvslab-${id}`);
    if (!first) return undefined;
    const job = parseJob(first.spec.template.spec.containers[0].env.find(({ name }) => name === JOB)?.value ?? '');
    return { run: new KubernetesRun(cluster, job, first, note), job };
  }

  async follow(collector: TaskResultCollector, signal: AbortSignal): Promise<ReadonlyMap<number, string>> {
    const stop = new AbortController();
    const on = {
      collector,
      signal: AbortSignal.any([signal, stop.signal]),
      given: new Map<number, string>(),
    };
    let answered = performance.now();
    try {
      while (!this.#job.tasks.every((_, task) => this.#isDone(task, on))) {
        try {
          await this.#look(on);
          answered = performance.now();
        } catch (error) {
          if (error instanceof Failure || performance.now() - answered > SILENT_MS) throw error;
        }
        await delay(this.#patience.poll, undefined, { signal }).catch(() => undefined);
        signal.throwIfAborted();
      }
      return stillWithout(on.given, collector);
    } finally {
      stop.abort();
      await Promise.all(this.#reading.values());
    }
  }

  #isDone(task: number, { collector, given }: FollowContext): boolean {
    return collector.settled.has(task) || given.has(task);
  }

  /** Maps an Indexed Job's indexes to tasks, with undefined for tasks reassigned to a later Job. */
  #tasksOf(job: IndexedJob, jobs: readonly IndexedJob[]): readonly (number | undefined)[] {
    const all = (one: IndexedJob) => tasksIn(one, this.#job.tasks.length);
    const numberOf = ({ metadata: { name } }: IndexedJob) =>
      Number(name.slice(this.#first.metadata.name.length + 1) || 1);
    const moved = new Set(jobs.filter((other) => numberOf(other) > numberOf(job)).flatMap(all));
    return all(job).map((task) => (moved.has(task) ? undefined : task));
  }

  /** Polls once, starting log readers for new pods and handling tasks that ended without a verdict. */
  async #look(on: FollowContext): Promise<void> {
    const jobs = await this.#cluster.list<JobWithStatus>('jobs', this.#label);
    if (jobs.length === 0) throw new Failure('job-gone', { job: this.#job.id });
    const pods = await this.#cluster.list<Pod>('pods', this.#label);
    for (const pod of pods) {
      const { name } = pod.metadata;
      if (hasStarted(pod) && !this.#reading.has(name)) this.#reading.set(name, this.#read(pod, on));
    }
    for (const job of jobs) {
      const tasks = this.#tasksOf(job, jobs);
      const failed = indexesIn(job.status?.failedIndexes);
      const own = pods.filter((p) => p.metadata.labels[`${BATCH}/job-name`] === job.metadata.name);
      for (const pod of own) this.#judge(pod, tasks[indexOf(pod)], { isLast: failed.has(indexOf(pod)) }, on);
      for (const index of failed) {
        const tries = own.filter((p) => indexOf(p) === index);
        this.#giveUp(tasks[index], tries, on);
      }
    }
    if (this.#refused.size > 0) await this.#elsewhere(jobs.length, on);
  }

  /** Detects a pod that will not produce a verdict. `isLast` means that the cluster will not retry its index. */
  #judge(pod: Pod, task: number | undefined, { isLast }: { readonly isLast: boolean }, on: FollowContext): void {
    const { name } = pod.metadata;
    if (task === undefined || this.#isDone(task, on) || this.#over.has(name)) return;
    const why = this.#trouble(pod) ?? (this.#isDrained(pod) ? on.collector.unable.get(task) || NO_VERDICT : undefined);
    if (why === undefined) return;
    this.#over.add(name);
    const again = pod.status.phase !== 'Succeeded' && isOver(pod) && !isLast;
    if (on.collector.refusals(task).has(machineOf(pod))) this.#refused.add(task);
    else this.#lose(task, `${machineOf(pod)}: ${why}`, { again }, on);
  }

  /** Reports an attempt without a verdict, and abandons the task unless it will be retried. */
  #lose(task: number, why: string, { again }: { readonly again: boolean }, { given }: FollowContext): void {
    const name = this.#job.tasks[task]?.name ?? '';
    this.#lost = true;
    this.#note(again ? `retrying ${name}: ${why}` : `${name} has no verdict: ${why}`);
    if (again) this.#retried.set(task, why);
    else given.set(task, why);
  }

  /** Stops waiting for a retry. The cluster may mark an index as failed some time after its last pod finishes. */
  #giveUp(task: number | undefined, pods: readonly Pod[], on: FollowContext): void {
    if (task === undefined || this.#isDone(task, on) || pods.some((p) => !this.#over.has(p.metadata.name))) return;
    const why = this.#retried.get(task);
    if (why !== undefined) this.#lose(task, why, { again: false }, on);
  }

  /** Returns why a pod was terminated or cannot start. Undefined while it may still produce a verdict. */
  #trouble(pod: Pod): string | undefined {
    if (isOver(pod)) return this.#isDrained(pod) ? endingOf(pod) : undefined;
    const waits = waitsFor(pod);
    if (waits && 'scheduling' in waits) this.#noteOnce(`a task is pending: ${waits.room}`);
    if (!waits || 'scheduling' in waits) {
      this.#since.delete(pod.metadata.name);
      return undefined;
    }
    const since = this.#for(pod);
    if (since > this.#patience.settle) this.#noteOnce(`${machineOf(pod)}: ${waits.part}`);
    return since > this.#patience.part ? waits.part : undefined;
  }

  /** Returns whether a pod has finished and its remaining output has had time to arrive. */
  #isDrained(pod: Pod): boolean {
    return isOver(pod) && this.#for(pod) > this.#patience.settle;
  }

  #for({ metadata: { name } }: Pod): number {
    const since = this.#since.get(name) ?? performance.now();
    this.#since.set(name, since);
    return performance.now() - since;
  }

  #noteOnce(text: string): void {
    if (this.#said.has(text)) return;
    this.#said.add(text);
    this.#note(text);
  }

  /** Streams a pod's log, reconnecting on errors. The collector ignores repeated lines. */
  async #read(pod: Pod, { collector, signal }: FollowContext): Promise<void> {
    const { name } = pod.metadata;
    let hasVerdict = false;
    const onLine = (line: string) => {
      this.#since.delete(name); // more may follow
      hasVerdict = collector.line(line) !== undefined || hasVerdict;
    };
    while (!signal.aborted) {
      try {
        await this.#cluster.follow(name, TASK, onLine, signal);
        // If the node drops the connection, the stream ends as if it were complete. Let the next poll reopen it.
        if (!hasVerdict && !isOver(pod)) this.#reading.delete(name);
        return;
      } catch (error) {
        if (error instanceof KubernetesApiError && error.status === 404) return; // the pod is gone
        if (error instanceof KubernetesApiError) this.#noteOnce(`cannot read the logs of ${name}: ${error.message}`);
      }
      await delay(this.#patience.poll, undefined, { signal }).catch(() => undefined);
    }
  }

  /** Reassigns tasks to machines that have not rejected them, and skips those with no machine left. */
  async #elsewhere(jobs: number, { collector }: FollowContext): Promise<void> {
    const machines = await this.#cluster.machines(this.#first.spec.template.spec.nodeSelector);
    const moved = elsewhere([...this.#refused], collector, machines ?? []);
    this.#refused.clear();
    for (const [i, part] of moved.entries()) {
      try {
        await this.#cluster.create('jobs', movedJob(this.#first, part, jobs + 1 + i));
        for (const task of part.tasks)
          this.#note(movedText(this.#job.tasks[task]?.name ?? '', collector.refusals(task)));
      } catch (error) {
        this.#note(`cannot reschedule on another machine: ${(error as Error).message}`);
        for (const task of part.tasks) collector.skip(task);
      }
    }
  }

  async end({ brokenOff }: { readonly brokenOff: boolean }): Promise<readonly string[]> {
    const pods = await this.#cluster.list<Pod>('pods', this.#label);
    const machines = [...new Set(pods.flatMap((p) => p.spec.nodeName ?? []))];
    for (const { metadata } of await this.#cluster.list<JobWithStatus>('jobs', this.#label))
      await this.#cluster.remove('jobs', metadata.name);
    const troubles = await this.#gone();
    const left = brokenOff || this.#lost;
    return left && usesMachines(this.#first) ? [...troubles, ...(await this.#sweep(machines))] : troubles;
  }

  /**
   * Waits until the job's pods are deleted, except on unreachable machines. Returns a message for each remaining pod.
   */
  async #gone(): Promise<readonly string[]> {
    const there = async () =>
      (await this.#cluster.list<Pod>('pods', this.#label)).filter((p) => !isStranded(p, Date.now()));
    const none = async () => ((await there()).length === 0 ? true : undefined);
    if (await eventually(none, { within: CANCEL_MS, every: this.#patience.poll })) return [];
    return (await there()).map(
      (p) => `${machineOf(p)}: pod ${p.metadata.name} is still running after ${formatMs(CANCEL_MS)}`,
    );
  }

  /** Removes the job's leftover labs from each machine's engine and returns any problems. */
  async #sweep(machines: readonly string[]): Promise<readonly string[]> {
    const all = machines.map((machine, i) => ({ machine, pod: sweepPod(this.#first, machine, i) }));
    for (const { pod } of all) await this.#cluster.create('pods', pod);
    const running = async () => (await this.#cluster.list<Pod>('pods', this.#label)).filter((p) => !isOver(p));
    const done = async () => ((await running()).length === 0 ? true : undefined);
    await eventually(done, { within: CANCEL_MS, every: this.#patience.poll });
    const bad = (await this.#cluster.list<Pod>('pods', this.#label)).filter((p) => p.status.phase !== 'Succeeded');
    for (const { pod } of all) await this.#cluster.remove('pods', pod.metadata.name);
    return [
      ...bad.map((p) => `${machineOf(p)}: labs of the job may be left: \`lab task cleanup\` failed there`),
      ...(await this.#gone()),
    ];
  }
}

function indexOf({ metadata }: Pod): number {
  return Number(metadata.labels[`${BATCH}/job-completion-index`]);
}
