import type { IJob } from 'kubernetes-models/batch/v1';
import type { IContainerState, IPod } from 'kubernetes-models/v1';
import { environmentError } from '../../core/errors/failure.ts';
import { fail, ok, type Result } from '../../core/errors/result.ts';
import { formatMs } from '../../core/net/duration.ts';
import { realClock } from '../../core/util/clock.ts';
import { KubernetesApiError, type KubernetesClient } from './client.ts';
import {
  buildJob,
  buildSamplePod,
  buildSecret,
  getObjectName,
  JOB_LABEL,
  type JobSettings,
  LABS_ANNOTATION,
  TASK_CONTAINER,
} from './manifests.ts';
import { parseTaskReport, type TaskReport } from './task-report.ts';

const TIMINGS = {
  pollIntervalMs: 1000,
  /** How long the API may fail to respond. */
  apiTimeoutMs: 120_000,
  /** How long to try to read the report of a task that has finished. */
  reportTimeoutMs: 60_000,
  /** How long no task may be running while a pod reports an error, such as an image that cannot be pulled. */
  blockedTimeoutMs: 120_000,
  /** How long no task may be running for any other reason, such as a full cluster. */
  idleTimeoutMs: 30 * 60_000,
};

/** Receives the progress of a job. */
export interface JobListener {
  /** Called once for each task, with its report or the reason why it has none. */
  onTaskEnd(lab: string, outcome: Result<TaskReport, string>): void;
  note(text: string): void;
}

/** A job on the cluster. It can be followed once. */
export class JobRun {
  readonly id: string;
  /** The name of each task's lab, by task index. */
  readonly labs: readonly string[];
  readonly #client: KubernetesClient;

  private constructor(client: KubernetesClient, id: string, labs: readonly string[]) {
    this.#client = client;
    this.id = id;
    this.labs = labs;
  }

  /**
   * Creates the Job, and the Secret with its input.
   * @throws Failure if the cluster rejects them or the pods. Nothing is left behind.
   */
  static async start(client: KubernetesClient, settings: JobSettings, input: Buffer): Promise<JobRun> {
    try {
      // The cluster reports a Job's rejected pods only as events.
      await client.create('pods', buildSamplePod(settings), { dryRun: true }).catch((error: Error) => {
        if (!error.message.includes('cannot create resource "pods"')) throw error;
      });
      const uid = await client.create('jobs', buildJob(settings));
      await client.create('secrets', buildSecret(settings.id, input, uid)).catch(async (error: unknown) => {
        await client.remove('jobs', getObjectName(settings.id));
        throw error;
      });
      return new JobRun(client, settings.id, settings.labs);
    } catch (error) {
      if (!(error instanceof KubernetesApiError) || error.status === 0) throw error;
      throw environmentError(
        'cluster-rejected-job',
        `the cluster rejected the job, so nothing was started: ${error.message}`,
        'use a namespace that allows privileged pods, and in which you may create Jobs and Secrets',
      );
    }
  }

  /** Returns undefined if the cluster has no such job. */
  static async find(client: KubernetesClient, id: string): Promise<JobRun | undefined> {
    const [job] = await client.list<IJob>('jobs', `${JOB_LABEL}=${id}`);
    const labs = job?.metadata?.annotations?.[LABS_ANNOTATION];
    return labs === undefined ? undefined : new JobRun(client, id, labs.split(' '));
  }

  /**
   * Waits until every task has a report or will never have one.
   * @throws KubernetesApiError if the API fails for too long, and the signal's reason if it aborts.
   */
  async follow(listener: JobListener, signal: AbortSignal, timings = TIMINGS): Promise<void> {
    const tracker = new TaskTracker(this.#client, this.labs, listener, timings);
    const label = `${JOB_LABEL}=${this.id}`;
    let lastResponseMs = realClock.nowMs();
    for (;;) {
      try {
        // In this order, the pods are at least as recent as the Job's status.
        const [job] = await this.#client.list<IJob>('jobs', label);
        await tracker.update(job, await this.#client.list<IPod>('pods', label));
        lastResponseMs = realClock.nowMs();
      } catch (error) {
        const hasTimedOut = realClock.nowMs() - lastResponseMs > timings.apiTimeoutMs;
        if (!(error instanceof KubernetesApiError) || hasTimedOut) throw error;
      }
      if (tracker.isDone) return;
      await realClock.sleep(timings.pollIntervalMs, signal);
    }
  }

  /** Deletes the Job and its Secret. The cluster then deletes the pods. */
  async remove(): Promise<void> {
    await this.#client.remove('jobs', getObjectName(this.id));
    await this.#client.remove('secrets', getObjectName(this.id));
  }
}

/** A task that has not ended. */
interface OpenTask {
  readonly index: number;
  readonly lab: string;
  /** Why its latest attempt gave no report. */
  problem?: string;
  /** When the Job was first seen to count it as complete. */
  completedAtMs?: number;
}

/** Decides from the states of a Job and its pods how each task ends. */
class TaskTracker {
  readonly #client: KubernetesClient;
  readonly #listener: JobListener;
  readonly #timings: typeof TIMINGS;
  readonly #openTasks: Set<OpenTask>;
  readonly #notes = new Set<string>();
  /** When a task last ran or ended. */
  #lastActivityMs = realClock.nowMs();
  /** When a pod first reported an error after that. */
  #blockedSinceMs: number | undefined;

  constructor(client: KubernetesClient, labs: readonly string[], listener: JobListener, timings: typeof TIMINGS) {
    this.#client = client;
    this.#listener = listener;
    this.#timings = timings;
    this.#openTasks = new Set(labs.map((lab, index) => ({ lab, index })));
  }

  get isDone(): boolean {
    return this.#openTasks.size === 0;
  }

  async update(job: IJob | undefined, pods: readonly IPod[]): Promise<void> {
    for (const task of this.#openTasks) {
      const attempts = pods.filter((pod) => getTaskIndex(pod) === task.index);
      const report = await this.#readReport(task, attempts);
      const reason = report ? undefined : this.#explainLoss(task, job);
      if (report) this.#end(task, ok(report));
      if (reason !== undefined) this.#end(task, fail(reason));
    }
    const stall = this.#explainStall(pods);
    if (stall !== undefined) for (const task of this.#openTasks) this.#end(task, fail(stall));
  }

  #end(task: OpenTask, outcome: Result<TaskReport, string>): void {
    this.#openTasks.delete(task);
    this.#recordActivity();
    this.#listener.onTaskEnd(task.lab, outcome);
  }

  #recordActivity(): void {
    this.#lastActivityMs = realClock.nowMs();
    this.#blockedSinceMs = undefined;
  }

  /** Returns the report of an attempt that has one, and notes the problems of the others. */
  async #readReport(task: OpenTask, attempts: readonly IPod[]): Promise<TaskReport | undefined> {
    for (const pod of attempts) {
      const outcome = await this.#readAttempt(pod);
      if (outcome === undefined) continue;
      if (outcome.ok) return outcome.value;
      task.problem = `${pod.spec?.nodeName ?? 'no machine'}: ${outcome.error}`;
      this.#noteOnce(`an attempt at ${task.lab} has no verdict: ${task.problem}`);
    }
    return undefined;
  }

  /** Returns undefined while the pod may still produce a report. */
  async #readAttempt(pod: IPod): Promise<Result<TaskReport, string> | undefined> {
    const exit = getTaskState(pod).terminated;
    if (isDeleted(pod)) return fail(describeDisruption(pod) ?? 'its pod was deleted');
    if (exit?.exitCode === 0) return this.#readLog(pod);
    if (exit === undefined && pod.status?.phase !== 'Failed') return undefined;
    const ending = exit ? `the task exited with code ${exit.exitCode} (${exit.reason})` : 'its pod failed';
    return fail(describeDisruption(pod) || exit?.message?.trim() || ending);
  }

  async #readLog(pod: IPod): Promise<Result<TaskReport, string>> {
    try {
      const report = parseTaskReport(await this.#client.readLog(pod.metadata?.name ?? '', TASK_CONTAINER));
      return report ? ok(report) : fail('its log has no complete report');
    } catch (error) {
      if (!(error instanceof KubernetesApiError)) throw error;
      return fail(`cannot read its log: ${error.message}`);
    }
  }

  /** Returns why a task without a report will never have one, or undefined if it still may. */
  #explainLoss(task: OpenTask, job: IJob | undefined): string | undefined {
    if (!job) return 'the job was deleted before this task finished';
    const { failedIndexes, completedIndexes, conditions = [] } = job.status ?? {};
    if (includesIndex(failedIndexes, task.index)) return task.problem ?? 'every attempt failed';
    if (includesIndex(completedIndexes, task.index)) {
      task.completedAtMs ??= realClock.nowMs();
      const hasTimedOut = realClock.nowMs() - task.completedAtMs > this.#timings.reportTimeoutMs;
      return hasTimedOut ? (task.problem ?? 'its pod was deleted before its report was read') : undefined;
    }
    const failure = conditions.find(({ type, status }) => type === 'Failed' && status === 'True');
    return failure && `the job failed: ${failure.message}`;
  }

  /** Notes why pods are waiting. Returns a reason to give up if no task has been running for too long. */
  #explainStall(pods: readonly IPod[]): string | undefined {
    const livePods = pods.filter((pod) => !isDeleted(pod) && pod.status?.phase !== 'Failed');
    const startError = livePods.map(describeStartError).find((text) => text !== undefined);
    const obstacle = startError ?? livePods.map(describeSchedulingProblem).find((text) => text !== undefined);
    if (obstacle !== undefined) this.#noteOnce(`a task is pending: ${obstacle}`);
    if (livePods.some((pod) => getTaskState(pod).running)) this.#recordActivity();

    const nowMs = realClock.nowMs();
    if (startError !== undefined) {
      this.#blockedSinceMs ??= nowMs;
      if (nowMs - this.#blockedSinceMs > this.#timings.blockedTimeoutMs) return `a pod cannot start: ${startError}`;
    }
    const { idleTimeoutMs } = this.#timings;
    if (nowMs - this.#lastActivityMs <= idleTimeoutMs) return undefined;
    return `no task has run for ${formatMs(idleTimeoutMs)}: ${obstacle ?? 'see `kubectl get events`'}`;
  }

  #noteOnce(text: string): void {
    if (!this.#notes.has(text)) this.#listener.note(text);
    this.#notes.add(text);
  }
}

function getTaskIndex({ metadata }: IPod): number {
  return Number(metadata?.labels?.['batch.kubernetes.io/job-completion-index']);
}

function getTaskState({ status }: IPod): IContainerState {
  return status?.containerStatuses?.find(({ name }) => name === TASK_CONTAINER)?.state ?? {};
}

/** The pod of a machine that has died stays in this state, with the last status that the machine reported. */
function isDeleted({ metadata }: IPod): boolean {
  return metadata?.deletionTimestamp !== undefined;
}

/** Returns why the cluster has evicted or preempted a pod. */
function describeDisruption({ status }: IPod): string | undefined {
  return status?.conditions?.find(({ type }) => type === 'DisruptionTarget')?.message ?? status?.message;
}

function describeStartError({ status }: IPod): string | undefined {
  const containers = [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
  return containers.map(({ state }) => state?.waiting?.message).find((text) => text !== undefined);
}

function describeSchedulingProblem({ status }: IPod): string | undefined {
  return status?.conditions?.find((condition) => condition.type === 'PodScheduled' && condition.status === 'False')
    ?.message;
}

/** Returns whether a list in a Job's status, such as `1,3-5`, has an index. */
function includesIndex(list: string | undefined, index: number): boolean {
  const ranges = list ? list.split(',').map((range) => range.split('-').map(Number)) : [];
  return ranges.some(([first = Number.NaN, last = first]) => first <= index && index <= last);
}
