import type { IPod } from 'kubernetes-models/v1';
import { environmentError, Failure } from '../../core/errors/failure.ts';
import { formatMs } from '../../core/net/duration.ts';
import { KubernetesApiError, type KubernetesClient } from './cluster.ts';
import type { FleetJob } from './job.ts';
import {
  buildCleanupPod,
  buildReassignedJob,
  buildSamplePod,
  getFleetJob,
  getIndexedJobTasks,
  type IndexedJob,
  KUBERNETES_JOB_LABEL,
  type ObjectIdentity,
  TASK_CONTAINER,
  usesHostEngine,
} from './kubernetes-manifests.ts';
import { CANCEL_TIMEOUT_MS, FleetRun, type Logger, NO_VERDICT } from './run.ts';

/** The fields of a Kubernetes Pod that are used here. */
export interface Pod {
  readonly metadata: NonNullable<IPod['metadata']> & ObjectIdentity;
  readonly spec: Pick<NonNullable<IPod['spec']>, 'nodeName'>;
  readonly status: NonNullable<IPod['status']>;
}

/** Returns the name of the node that a pod is scheduled on. */
function getPodNodeName({ spec }: Pod): string {
  return spec.nodeName ?? 'no machine';
}

/** Returns whether the task container has started and may have produced output. */
function hasTaskStarted({ status: { containerStatuses = [] } }: Pod): boolean {
  const state = containerStatuses.find((c) => c.name === TASK_CONTAINER)?.state;
  return state?.running !== undefined || state?.terminated !== undefined;
}

/** Returns whether a pod has finished or is being deleted. */
function isPodFinished({ metadata, status }: Pod): boolean {
  return status.phase === 'Succeeded' || status.phase === 'Failed' || metadata.deletionTimestamp !== undefined;
}

/**
 * Returns whether a pod is stuck terminating: it was evicted from an unreachable node or is past its deletion deadline.
 */
export function isPodStranded({ metadata: { deletionTimestamp: deadline }, status }: Pod, nowMs: number): boolean {
  const isEvicted = status.conditions?.some((c) => c.reason === 'DeletionByTaintManager') ?? false;
  return deadline !== undefined && (isEvicted || Date.parse(deadline) < nowMs);
}

/** Parses an Indexed Job's index list, such as `1,3-5`. */
export function parseJobIndexes(listed = ''): ReadonlySet<number> {
  const indexes = listed.split(',').flatMap((part) => {
    const [from = Number.NaN, to = from] = part.split('-').map(Number);
    return part === '' ? [] : Array.from({ length: to - from + 1 }, (_, i) => from + i);
  });
  return new Set(indexes);
}

/** Intervals and timeouts for following a job. */
const TIMINGS = {
  pollIntervalMs: 1000,
  /** How long to wait for a finished pod's last output, and before reporting that a pod is blocked. */
  settleMs: 5000,
  /** How long a pod may wait for a dependency, such as its image. */
  startupTimeoutMs: 120_000,
};

/** Prefix of the labels that give a pod's Job and index. */
const BATCH_LABEL_PREFIX = 'batch.kubernetes.io';

/** A job on a Kubernetes cluster. */
export class KubernetesRun extends FleetRun {
  readonly #cluster: KubernetesClient;
  readonly #label: string;
  readonly #timings: typeof TIMINGS;
  readonly #initialJob: IndexedJob;
  /** Pods that will have no verdict. */
  readonly #failedPods = new Set<string>();
  /** Why a task's latest attempt failed, while the cluster may still retry it. */
  readonly #retryReasons = new Map<number, string>();
  /** Tasks that a machine rejected and that have not been reassigned yet. */
  readonly #rejectedTasks = new Set<number>();
  readonly #loggedMessages = new Set<string>();
  /** Whether a task ended without a verdict, and may have left its lab. */
  #hasLostTask = false;

  constructor(cluster: KubernetesClient, job: FleetJob, initialJob: IndexedJob, log: Logger, timings = TIMINGS) {
    super(job, log, timings.pollIntervalMs);
    this.#timings = timings;
    this.#cluster = cluster;
    this.#initialJob = initialJob;
    this.#label = `${KUBERNETES_JOB_LABEL}=${job.id}`;
  }

  /**
   * Submits the job.
   * @throws Failure if the cluster rejects the job or its pods. Nothing is left behind.
   */
  async start(): Promise<void> {
    try {
      // Dry-run a pod first, because the cluster reports a Job's rejected pods only as events.
      await this.#cluster.create('pods', buildSamplePod(this.#initialJob), { dryRun: true }).catch((error: unknown) => {
        if (!(error instanceof KubernetesApiError && /cannot create resource "pods"/.test(error.message))) throw error;
      });
      await this.#cluster.create('jobs', this.#initialJob);
    } catch (error) {
      if (error instanceof KubernetesApiError && error.status > 0)
        throw environmentError(
          'cluster-rejected-job',
          `the cluster rejected the job, so nothing was started: ${error.message}`,
          "each pod runs its own container engine and must be privileged; `--engine socket` uses the host's engine instead",
        );
      throw error;
    }
  }

  /** Attaches to a previously submitted job. Returns undefined if it does not exist. */
  static async attach(cluster: KubernetesClient, id: string, log: Logger): Promise<KubernetesRun | undefined> {
    const jobs = await cluster.list<IndexedJob>('jobs', `${KUBERNETES_JOB_LABEL}=${id}`);
    const initialJob = jobs.find(({ metadata }) => metadata.name === `lvslab-${id}`);
    return initialJob && new KubernetesRun(cluster, getFleetJob(initialJob), initialJob, log);
  }

  protected async poll(signal: AbortSignal): Promise<void> {
    await this.tolerateOutage(this.#evaluateJobs(signal), (error) => error instanceof Failure);
  }

  #listPods(): Promise<readonly Pod[]> {
    return this.#cluster.list<Pod>('pods', this.#label);
  }

  /** Maps an Indexed Job's indexes to tasks, with undefined for tasks reassigned to a later Job. */
  #getCurrentTasks(job: IndexedJob, jobs: readonly IndexedJob[]): readonly (number | undefined)[] {
    const listTasks = (indexedJob: IndexedJob) => getIndexedJobTasks(indexedJob, this.job.tasks.length);
    const getSequence = ({ metadata: { name } }: IndexedJob) =>
      Number(name.slice(this.#initialJob.metadata.name.length + 1) || 1);
    const moved = new Set(jobs.filter((other) => getSequence(other) > getSequence(job)).flatMap(listTasks));
    return listTasks(job).map((task) => (moved.has(task) ? undefined : task));
  }

  async #evaluateJobs(signal: AbortSignal): Promise<void> {
    const jobs = await this.#cluster.list<IndexedJob>('jobs', this.#label);
    if (jobs.length === 0)
      throw environmentError('job-gone', `job ${this.job.id} was removed from the cluster while it was running`);
    const pods = await this.#listPods();
    for (const pod of pods) {
      const { name } = pod.metadata;
      if (hasTaskStarted(pod) && !this.logReaders.has(name)) this.logReaders.set(name, this.#readLogs(pod, signal));
    }
    for (const job of jobs) {
      const tasks = this.#getCurrentTasks(job, jobs);
      const failed = parseJobIndexes(job.status?.failedIndexes);
      const jobPods = pods.filter((p) => p.metadata.labels[`${BATCH_LABEL_PREFIX}/job-name`] === job.metadata.name);
      const getIndex = (pod: Pod) => Number(pod.metadata.labels[`${BATCH_LABEL_PREFIX}/job-completion-index`]);
      for (const pod of jobPods) this.#evaluatePod(pod, tasks[getIndex(pod)], { isLast: failed.has(getIndex(pod)) });
      for (const index of failed) {
        const attempts = jobPods.filter((pod) => getIndex(pod) === index);
        if (attempts.every((pod) => this.#failedPods.has(pod.metadata.name))) this.#giveUp(tasks[index]);
      }
    }
    if (this.#rejectedTasks.size > 0) await this.#reassignRejected(jobs.length);
  }

  /** Detects a pod that will not produce a verdict. `isLast` means that the cluster will not retry its index. */
  #evaluatePod(pod: Pod, task: number | undefined, { isLast }: { readonly isLast: boolean }): void {
    const { name } = pod.metadata;
    if (task === undefined || this.isDone(task) || this.#failedPods.has(name)) return;
    const reason = isPodFinished(pod) ? this.#explainExit(pod, task) : this.#explainBlockedStart(pod);
    if (reason === undefined) return;
    this.#failedPods.add(name);
    const willRetry = pod.status.phase !== 'Succeeded' && isPodFinished(pod) && !isLast;
    if (this.collector.getRejections(task).has(getPodNodeName(pod))) this.#rejectedTasks.add(task);
    else this.#recordFailedAttempt(task, `${getPodNodeName(pod)}: ${reason}`, { willRetry });
  }

  /** Reports an attempt without a verdict, and abandons the task unless it will be retried. */
  #recordFailedAttempt(task: number, reason: string, { willRetry }: { readonly willRetry: boolean }): void {
    const name = this.getTaskName(task);
    this.#hasLostTask = true;
    this.log(willRetry ? `retrying ${name}: ${reason}` : `${name} has no verdict: ${reason}`);
    if (willRetry) this.#retryReasons.set(task, reason);
    else this.abandoned.set(task, reason);
  }

  /** Stops waiting for a retry. The cluster may mark an index as failed some time after its last pod finishes. */
  #giveUp(task: number | undefined): void {
    if (task === undefined || this.isDone(task)) return;
    const reason = this.#retryReasons.get(task);
    if (reason !== undefined) this.#recordFailedAttempt(task, reason, { willRetry: false });
  }

  /** Returns why a finished pod has no verdict. Undefined until its remaining output has had time to arrive. */
  #explainExit({ metadata, status }: Pod, task: number): string | undefined {
    if (this.trackTimeInStateMs(metadata.name) <= this.#timings.settleMs) return undefined;
    const deletion = metadata.deletionTimestamp === undefined ? undefined : 'the pod was terminated';
    return status.message ?? status.reason ?? deletion ?? (this.collector.errors.get(task) || NO_VERDICT);
  }

  /** Returns why a pod cannot start, if it has waited too long for a dependency such as its image. */
  #explainBlockedStart(pod: Pod): string | undefined {
    const { conditions = [], initContainerStatuses = [], containerStatuses = [] } = pod.status;
    const scheduled = conditions.find((c) => c.type === 'PodScheduled');
    const isUnscheduled = scheduled?.status === 'False';
    if (isUnscheduled) this.#logOnce(`a task is pending: ${scheduled.message ?? 'no node is available'}`);
    const [dependency] = [...initContainerStatuses, ...containerStatuses].flatMap(
      (c) => c.state?.waiting?.message ?? [],
    );
    if (isUnscheduled || dependency === undefined) {
      this.stateSinceMs.delete(pod.metadata.name);
      return undefined;
    }
    const waitedMs = this.trackTimeInStateMs(pod.metadata.name);
    if (waitedMs > this.#timings.settleMs) this.#logOnce(`${getPodNodeName(pod)}: ${dependency}`);
    return waitedMs > this.#timings.startupTimeoutMs ? dependency : undefined;
  }

  #logOnce(text: string): void {
    if (!this.#loggedMessages.has(text)) this.log(text);
    this.#loggedMessages.add(text);
  }

  /** Streams a pod's log, reconnecting on errors. The collector ignores repeated lines. */
  async #readLogs(pod: Pod, signal: AbortSignal): Promise<void> {
    const { name } = pod.metadata;
    let hasVerdict = false;
    const onLine = (line: string) => {
      this.stateSinceMs.delete(name); // more may follow
      hasVerdict = this.collector.addLine(line) !== undefined || hasVerdict;
    };
    while (!signal.aborted) {
      try {
        await this.#cluster.followLogs(name, TASK_CONTAINER, onLine, signal);
        // If the node drops the connection, the stream ends as if it were complete. Let the next poll reopen it.
        if (!hasVerdict && !isPodFinished(pod)) this.logReaders.delete(name);
        return;
      } catch (error) {
        if (error instanceof KubernetesApiError && error.status === 404) return; // the pod is gone
        if (error instanceof KubernetesApiError) this.#logOnce(`cannot read the logs of ${name}: ${error.message}`);
      }
      await this.pause(signal);
    }
  }

  /** Reassigns tasks to machines that have not rejected them, and skips those with no machine left. */
  async #reassignRejected(jobCount: number): Promise<void> {
    const machines = await this.#cluster.listSchedulableNodes(this.#initialJob.spec.template.spec.nodeSelector);
    const moved = this.planReassignments(this.#rejectedTasks, machines ?? []);
    this.#rejectedTasks.clear();
    for (const [i, group] of moved.entries()) {
      try {
        await this.#cluster.create('jobs', buildReassignedJob(this.#initialJob, group, jobCount + 1 + i));
        this.logReassignment(group.tasks);
      } catch (error) {
        this.log(`cannot reschedule on another machine: ${(error as Error).message}`);
        for (const task of group.tasks) this.collector.skip(task);
      }
    }
  }

  async end({ aborted }: { readonly aborted: boolean }): Promise<readonly string[]> {
    const pods = await this.#listPods();
    const machines = [...new Set(pods.flatMap((p) => p.spec.nodeName ?? []))];
    for (const { metadata } of await this.#cluster.list<IndexedJob>('jobs', this.#label))
      await this.#cluster.remove('jobs', metadata.name);
    const problems = await this.#waitForPodDeletion();
    const mayHaveLeftovers = (aborted || this.#hasLostTask) && usesHostEngine(this.#initialJob);
    return mayHaveLeftovers ? [...problems, ...(await this.#cleanUpMachines(machines))] : problems;
  }

  /**
   * Waits until the job's pods are deleted, except on unreachable machines. Returns a message for each remaining pod.
   */
  async #waitForPodDeletion(): Promise<readonly string[]> {
    const listRemaining = async () => (await this.#listPods()).filter((p) => !isPodStranded(p, Date.now()));
    return (await this.waitUntilNone(listRemaining)).map(
      (p) => `${getPodNodeName(p)}: pod ${p.metadata.name} is still running after ${formatMs(CANCEL_TIMEOUT_MS)}`,
    );
  }

  /** Removes the job's leftover labs from each machine's engine and returns any problems. */
  async #cleanUpMachines(machines: readonly string[]): Promise<readonly string[]> {
    const cleanups = machines.map((machine, i) => buildCleanupPod(this.#initialJob, machine, i));
    for (const pod of cleanups) await this.#cluster.create('pods', pod);
    await this.waitUntilNone(async () => (await this.#listPods()).filter((p) => !isPodFinished(p)));
    const failedPods = (await this.#listPods()).filter((p) => p.status.phase !== 'Succeeded');
    for (const pod of cleanups) await this.#cluster.remove('pods', pod.metadata.name);
    return [
      ...failedPods.map((p) => `${getPodNodeName(p)}: \`lab task cleanup\` failed, so labs from this job may remain`),
      ...(await this.#waitForPodDeletion()),
    ];
  }
}
