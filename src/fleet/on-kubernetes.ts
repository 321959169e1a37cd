import { setTimeout as delay } from 'node:timers/promises';
import { eventually } from '../eventually.ts';
import { Failure } from '../failure.ts';
import { formatMs } from '../net/duration.ts';
import { type Cluster, Refused } from './cluster.ts';
import type { Collector } from './collect.ts';
import { type Job, parseJob } from './job.ts';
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
import { elsewhere, movedText, type Run, SILENT_MS, stillWithout } from './run.ts';

/** How patiently a job is followed, in milliseconds. */
export interface Patience {
  /** Between two looks. */
  readonly poll: number;
  /** Between the end of a pod and its last line, and until what a pod waits for is worth a word. */
  readonly settle: number;
  /** For which a pod may wait for a part, such as its image. */
  readonly part: number;
}

const PATIENCE: Patience = { poll: 1000, settle: 5000, part: 120_000 };
/** Milliseconds in which cancelled tasks have taken their labs down. */
const CANCEL_MS = 120_000;

/** Where the cluster says to which index of which Job a pod belongs. */
const BATCH = 'batch.kubernetes.io';
const NO_VERDICT = 'its task ended without a verdict';

/** An Indexed Job, with what has come of its indexes. */
interface Found extends IndexedJob {
  readonly status?: { readonly failedIndexes?: string };
}

/** What is known of the job while it is followed. */
interface Following {
  readonly collector: Collector;
  readonly signal: AbortSignal;
  /** Why tasks have no verdict and get none. */
  readonly given: Map<number, string>;
}

/** A job on a Kubernetes cluster. */
export class KubernetesRun implements Run {
  readonly #cluster: Cluster;
  readonly #job: Job;
  readonly #note: (text: string) => void;
  readonly #label: string;
  readonly #patience: Patience;
  readonly #first: IndexedJob;
  /** The pods whose output is read, or was. */
  readonly #reading = new Map<string, Promise<void>>();
  /** When a pod was first seen to be over, or to wait for something. */
  readonly #since = new Map<string, number>();
  /** Pods that will have no verdict. */
  readonly #over = new Set<string>();
  /** Why the newest try of a task has no verdict, while the cluster may try it again. */
  readonly #retried = new Map<number, string>();
  /** Tasks that a machine has refused, and that no other one has got yet. */
  readonly #refused = new Set<number>();
  readonly #said = new Set<string>();
  /** Whether a task ended without a verdict, and may have left its lab. */
  #lost = false;

  constructor(cluster: Cluster, job: Job, first: IndexedJob, note: (text: string) => void, patience = PATIENCE) {
    this.#patience = patience;
    this.#cluster = cluster;
    this.#job = job;
    this.#first = first;
    this.#note = note;
    this.#label = `${JOB_LABEL}=${job.id}`;
  }

  /**
   * Applies the job. `store`: what leads to the store of its captures. Throws a Failure if the cluster refuses it, or its pods:
   * then nothing is left of it.
   */
  async start(store?: Readonly<Record<string, string>>): Promise<void> {
    try {
      // Of a job whose pods it refuses the cluster says nothing but an event.
      await this.#cluster.create('pods', firstPod(this.#first), { try: true }).catch((error: unknown) => {
        if (!(error instanceof Refused && /cannot create resource "pods"/.test(error.message))) throw error;
      });
      const uid = await this.#cluster.create('jobs', this.#first);
      if (store) await this.#keepStore(uid, store);
    } catch (error) {
      if (error instanceof Refused && error.status > 0) throw new Failure('cluster-refuses', { said: error.message });
      throw error;
    }
  }

  /** Makes the Secret for which the pods wait. */
  async #keepStore(uid: string, store: Readonly<Record<string, string>>): Promise<void> {
    try {
      await this.#cluster.create('secrets', storeSecret(this.#first, uid, store));
    } catch (error) {
      await this.#cluster.remove('jobs', this.#first.metadata.name);
      throw error;
    }
  }

  /** Takes up a job that another call has applied; undefined if the cluster has none of that name. */
  static async attach(
    cluster: Cluster,
    id: string,
    note: (text: string) => void,
  ): Promise<{ readonly run: KubernetesRun; readonly job: Job } | undefined> {
    const jobs = await cluster.list<IndexedJob>('jobs', `${JOB_LABEL}=${id}`);
    const first = jobs.find(({ metadata }) => metadata.name === `lvslab-${id}`);
    if (!first) return undefined;
    const job = parseJob(first.spec.template.spec.containers[0].env.find(({ name }) => name === JOB)?.value ?? '');
    return { run: new KubernetesRun(cluster, job, first, note), job };
  }

  async follow(collector: Collector, signal: AbortSignal): Promise<ReadonlyMap<number, string>> {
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

  #isDone(task: number, { collector, given }: Following): boolean {
    return collector.settled.has(task) || given.has(task);
  }

  /** Returns the tasks of an Indexed Job by their index, without those that have moved to a later one. */
  #tasksOf(job: IndexedJob, jobs: readonly IndexedJob[]): readonly (number | undefined)[] {
    const all = (one: IndexedJob) => tasksIn(one, this.#job.tasks.length);
    const numberOf = ({ metadata: { name } }: IndexedJob) =>
      Number(name.slice(this.#first.metadata.name.length + 1) || 1);
    const moved = new Set(jobs.filter((other) => numberOf(other) > numberOf(job)).flatMap(all));
    return all(job).map((task) => (moved.has(task) ? undefined : task));
  }

  /** Looks at the job once: reads what new pods print, and does what is to be done for tasks without a verdict. */
  async #look(on: Following): Promise<void> {
    const jobs = await this.#cluster.list<Found>('jobs', this.#label);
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

  /** Finds out whether a pod will have no verdict; `isLast`: whether the cluster has given its index up. */
  #judge(pod: Pod, task: number | undefined, { isLast }: { readonly isLast: boolean }, on: Following): void {
    const { name } = pod.metadata;
    if (task === undefined || this.#isDone(task, on) || this.#over.has(name)) return;
    const why = this.#trouble(pod) ?? (this.#isDrained(pod) ? on.collector.unable.get(task) || NO_VERDICT : undefined);
    if (why === undefined) return;
    this.#over.add(name);
    const again = pod.status.phase !== 'Succeeded' && isOver(pod) && !isLast;
    if (on.collector.refusals(task).has(machineOf(pod))) this.#refused.add(task);
    else this.#lose(task, `${machineOf(pod)}: ${why}`, { again }, on);
  }

  /** Says that a try of a task has no verdict; it is the last one, unless the cluster tries it `again`. */
  #lose(task: number, why: string, { again }: { readonly again: boolean }, { given }: Following): void {
    const name = this.#job.tasks[task]?.name ?? '';
    this.#lost = true;
    this.#note(again ? `${name} is tried again: ${why}` : `${name} has no verdict: ${why}`);
    if (again) this.#retried.set(task, why);
    else given.set(task, why);
  }

  /** Ends the wait for another try of a task: the cluster may count the last one only after its pod was seen to have ended. */
  #giveUp(task: number | undefined, pods: readonly Pod[], on: Following): void {
    if (task === undefined || this.#isDone(task, on) || pods.some((p) => !this.#over.has(p.metadata.name))) return;
    const why = this.#retried.get(task);
    if (why !== undefined) this.#lose(task, why, { again: false }, on);
  }

  /** Returns why the cluster has ended a pod, or why it does not begin; undefined as long as it may have a verdict. */
  #trouble(pod: Pod): string | undefined {
    if (isOver(pod)) return this.#isDrained(pod) ? endingOf(pod) : undefined;
    const waits = waitsFor(pod);
    if (waits && 'room' in waits) this.#noteOnce(`a task waits: ${waits.room}`);
    if (!waits || 'room' in waits) {
      this.#since.delete(pod.metadata.name);
      return undefined;
    }
    const since = this.#for(pod);
    if (since > this.#patience.settle) this.#noteOnce(`${machineOf(pod)}: ${waits.part}`);
    return since > this.#patience.part ? waits.part : undefined;
  }

  /** Returns whether a pod has ended, and its last lines are here. */
  #isDrained(pod: Pod): boolean {
    return isOver(pod) && this.#for(pod) > this.#patience.settle;
  }

  /** Returns for how long a pod has been as it is, in milliseconds. */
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

  /** Reads what a pod prints, again if the connection breaks: the collector takes each line once. */
  async #read(pod: Pod, { collector, signal }: Following): Promise<void> {
    const { name } = pod.metadata;
    let hasVerdict = false;
    const onLine = (line: string) => {
      this.#since.delete(name); // more may follow
      hasVerdict = collector.line(line) !== undefined || hasVerdict;
    };
    while (!signal.aborted) {
      try {
        await this.#cluster.follow(name, TASK, onLine, signal);
        // When the pod's machine breaks the connection, the cluster ends the output as if it were whole: the next look reads anew.
        if (!hasVerdict && !isOver(pod)) this.#reading.delete(name);
        return;
      } catch (error) {
        if (error instanceof Refused && error.status === 404) return; // the pod is gone
        if (error instanceof Refused) this.#noteOnce(`what ${name} prints cannot be read: ${error.message}`);
      }
      await delay(this.#patience.poll, undefined, { signal }).catch(() => undefined);
    }
  }

  /** Gives labs to machines that have not refused them yet; a lab that no other machine may have is skipped. */
  async #elsewhere(jobs: number, { collector }: Following): Promise<void> {
    const machines = await this.#cluster.machines(this.#first.spec.template.spec.nodeSelector);
    const moved = elsewhere([...this.#refused], collector, machines ?? []);
    this.#refused.clear();
    for (const [i, part] of moved.entries()) {
      try {
        await this.#cluster.create('jobs', movedJob(this.#first, part, jobs + 1 + i));
        for (const task of part.tasks)
          this.#note(movedText(this.#job.tasks[task]?.name ?? '', collector.refusals(task)));
      } catch (error) {
        this.#note(`no other machine can be asked: ${(error as Error).message}`);
        for (const task of part.tasks) collector.skip(task);
      }
    }
  }

  async end({ brokenOff }: { readonly brokenOff: boolean }): Promise<readonly string[]> {
    const pods = await this.#cluster.list<Pod>('pods', this.#label);
    const machines = [...new Set(pods.flatMap((p) => p.spec.nodeName ?? []))];
    for (const { metadata } of await this.#cluster.list<Found>('jobs', this.#label))
      await this.#cluster.remove('jobs', metadata.name);
    const troubles = await this.#gone();
    const left = brokenOff || this.#lost;
    return left && usesMachines(this.#first) ? [...troubles, ...(await this.#sweep(machines))] : troubles;
  }

  /** Waits until the job has no pods any more, but for those of machines that do not answer. Returns what stays, in words. */
  async #gone(): Promise<readonly string[]> {
    const there = async () =>
      (await this.#cluster.list<Pod>('pods', this.#label)).filter((p) => !isStranded(p, Date.now()));
    const none = async () => ((await there()).length === 0 ? true : undefined);
    if (await eventually(none, { within: CANCEL_MS, every: this.#patience.poll })) return [];
    return (await there()).map(
      (p) => `${machineOf(p)}: pod ${p.metadata.name} still runs after ${formatMs(CANCEL_MS)}`,
    );
  }

  /** Has machines remove what is left of the job in their engines. Returns what is wrong, in words. */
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

/** Returns the index of a Job to which a pod belongs. */
function indexOf({ metadata }: Pod): number {
  return Number(metadata.labels[`${BATCH}/job-completion-index`]);
}
