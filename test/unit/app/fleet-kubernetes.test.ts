/** Tests fleet jobs against a fake Kubernetes cluster. The Docker test suite covers a real one. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { KubernetesApiError, type KubernetesClient } from '../../../src/app/fleet/cluster.ts';
import { TaskResultCollector } from '../../../src/app/fleet/collector.ts';
import type { FleetJob } from '../../../src/app/fleet/job.ts';
import { buildIndexedJob, getIndexedJobTasks, type IndexedJob } from '../../../src/app/fleet/kubernetes-manifests.ts';
import { isPodStranded, KubernetesRun, type Pod, parseJobIndexes } from '../../../src/app/fleet/kubernetes-run.ts';
import { createTaskMessageWriter, type TaskMessage } from '../../../src/app/fleet/protocol.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import { createPlaceholderReport } from '../../../src/report/merge.ts';

const TASK_STATUS = { name: 'task', image: 'lab', imageID: '', ready: false, restartCount: 0 };

const folder = mkdtempSync(join(tmpdir(), 'lvslab-on-kubernetes-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const JOB: FleetJob = {
  version: 1,
  id: 'abc23',
  options: { timeoutMs: 60_000 },
  tasks: ['one', 'two'].map((name) => ({ argument: name, name })),
};
const image = { arch: 'amd64', image: 'registry.example.org/lvslab/lab@sha256:0' };
const INITIAL_JOB = buildIndexedJob(JOB, {
  image,
  engine: 'sidecar',
  resources: { cpus: 1, memoryMb: 1 },
  concurrency: 2,
});

/** The message that a pod's task prints, and the pod status that the cluster reports. */
interface PodOutcome {
  readonly message?: TaskMessage;
  readonly status?: Partial<Pod['status']>;
}

/** Creates a fake cluster of machines a and b. Each index runs on the first eligible one, with up to two attempts. */
function createFakeCluster(
  simulatePod: (machine: string, task: number, attempt: number) => PodOutcome,
  canListMachines = true,
) {
  const jobs: IndexedJob[] = [];
  const pods = new Map<string, { readonly pod: Pod; readonly lines: readonly string[] }>();
  const createPods = (job: IndexedJob) => {
    const machine = ['a', 'b'].find(
      (m) => !JSON.stringify(job.spec.template.spec['affinity'] ?? '').includes(`"${m}"`),
    );
    for (const [index, task] of getIndexedJobTasks(job, JOB.tasks.length).entries())
      for (const attempt of [1, 2]) {
        const { message, status } = simulatePod(machine ?? '', task, attempt);
        const name = `${job.metadata.name}-${index}-${attempt}`;
        const lines: string[] = [];
        const send = createTaskMessageWriter({ job: JOB.id, task, attemptId: name }, (line) => lines.push(line));
        send({ type: 'begin', machine: machine ?? '', names: JOB.tasks.map((t) => t.name) });
        if (message) send(message);
        const labels = {
          'batch.kubernetes.io/job-name': job.metadata.name,
          'batch.kubernetes.io/job-completion-index': `${index}`,
        };
        const containerStatuses = [{ ...TASK_STATUS, state: { terminated: { exitCode: 0 } } }];
        const pod: Pod = {
          metadata: { name, labels },
          spec: { nodeName: machine ?? '' },
          status: { phase: 'Succeeded', containerStatuses, ...status },
        };
        pods.set(name, { pod, lines });
        if (pod.status.phase !== 'Failed') break;
      }
  };
  return {
    list: async (kind: string) => {
      if (kind === 'pods') return [...pods.values()].map(({ pod }) => pod);
      const failed = (job: IndexedJob) =>
        getIndexedJobTasks(job, 2).flatMap((_, i) => (pods.has(`${job.metadata.name}-${i}-2`) ? [i] : []));
      return jobs.map((job) => ({ ...job, status: { failedIndexes: failed(job).join(',') } }));
    },
    create: async (kind: string, object: IndexedJob, { dryRun: isDryRun = false } = {}) => {
      if (kind === 'jobs' && !isDryRun) {
        jobs.push(object);
        createPods(object);
      }
      return 'an-id';
    },
    listSchedulableNodes: async () => (canListMachines ? ['a', 'b'] : undefined),
    followLogs: async (name: string, _: string, onLine: (line: string) => void) =>
      pods.get(name)?.lines.forEach(onLine),
  } as unknown as KubernetesClient;
}

const endMessage = (task: number, error?: string): TaskMessage => {
  const report = createPlaceholderReport(JOB.tasks[task]?.name ?? '', error ?? '');
  return { type: 'end', report, ...(error === undefined ? {} : { unsupported: true }) };
};

async function runToCompletion(
  cluster: KubernetesClient,
  name: string,
  onNote: (text: string) => void = () => undefined,
) {
  const notices: string[] = [];
  const note = (text: string) => {
    notices.push(text);
    onNote(text);
  };
  const run = new KubernetesRun(cluster, JOB, INITIAL_JOB, note, {
    pollIntervalMs: 5,
    settleMs: 20,
    startupTimeoutMs: 40,
  });
  await run.start();
  const collector = new TaskResultCollector(join(folder, name), JOB.id);
  const abandoned = await run.follow(collector, new AbortController().signal);
  const settled = [...collector.completed.values()].map((s) => `${s.report.lab} on ${s.machine}: ${s.report.error}`);
  return { abandoned: [...abandoned], notices, settled: settled.sort() };
}

describe('a task on Kubernetes', () => {
  it('gets its verdict from the pod log', async () => {
    const { abandoned, notices, settled } = await runToCompletion(
      createFakeCluster((_, task) => ({ message: endMessage(task) })),
      'plain',
    );
    expect([abandoned, notices, settled]).toEqual([[], [], ['one on a: ', 'two on a: ']]);
  });

  it('moves to another machine, or is skipped with every reason if none can run it', async () => {
    const cluster = createFakeCluster((machine, task) => ({
      message: endMessage(task, task === 1 || machine === 'a' ? `${machine} has no ip_vs` : undefined),
    }));
    vi.spyOn(cluster, 'listSchedulableNodes').mockRejectedValueOnce(new KubernetesApiError(0, 'the connection broke'));
    const { abandoned, notices, settled } = await runToCompletion(cluster, 'cannot');
    expect([abandoned, settled]).toEqual([[], ['one on b: ', 'two on b: a: a has no ip_vs\nb: b has no ip_vs']]);
    expect(notices).toEqual(['one', 'two'].map((name) => `moving ${name} to another machine: a: a has no ip_vs`));
  });

  it('is not moved again by a caller that attaches to the job', async () => {
    const cluster = createFakeCluster((machine, task) => ({
      message: endMessage(task, machine === 'a' ? 'no ip_vs' : undefined),
    }));
    await runToCompletion(cluster, 'moved');
    const create = vi.spyOn(cluster, 'create');
    let pollCount = 0;
    const isMoved = (name: string) => name.startsWith('lvslab-abc23-2-');
    const running = { phase: 'Running', containerStatuses: [{ name: 'task', state: {} }] };
    const list = async (kind: 'jobs' | 'pods') => {
      pollCount++;
      return (await cluster.list<Pod>(kind, '')).map((resource) =>
        kind === 'pods' && isMoved(resource.metadata.name) && pollCount < 50
          ? { ...resource, status: running }
          : resource,
      );
    };
    const attached = { ...cluster, create, list } as unknown as KubernetesClient;
    const run = new KubernetesRun(attached, JOB, INITIAL_JOB, () => undefined, {
      pollIntervalMs: 5,
      settleMs: 20,
      startupTimeoutMs: 40,
    });
    const collector = new TaskResultCollector(join(folder, 'taken up'), JOB.id);
    await run.follow(collector, new AbortController().signal);
    expect([[...collector.completed.values()].map((s) => s.machine), create.mock.calls]).toEqual([['b', 'b'], []]);
  });

  it('is skipped immediately without permission to list machines', async () => {
    const cluster = createFakeCluster((_, task) => ({ message: endMessage(task, 'no ip_vs') }), false);
    expect((await runToCompletion(cluster, 'unseen')).settled).toEqual([
      'one on a: a: no ip_vs',
      'two on a: a: no ip_vs',
    ]);
  });

  it('is retried if its pod fails, and has no verdict if every attempt fails', async () => {
    const cluster = createFakeCluster((_, task, attempt) =>
      task === 0 && attempt === 2 ? { message: endMessage(0) } : { status: { phase: 'Failed', reason: 'Evicted' } },
    );
    const { abandoned, notices, settled } = await runToCompletion(cluster, 'fails');
    expect([abandoned, settled]).toEqual([[[1, 'a: Evicted']], ['one on a: ']]);
    expect(notices).toContain('two has no verdict: a: Evicted');
  });

  it('has no verdict if the image cannot be pulled, and reports the reason once', async () => {
    const state = { waiting: { message: 'no such image' } };
    const cluster = createFakeCluster((_, task) =>
      task === 0
        ? { message: endMessage(0) }
        : { status: { phase: 'Pending', containerStatuses: [{ ...TASK_STATUS, state }] } },
    );
    const { abandoned, notices } = await runToCompletion(cluster, 'image');
    expect(abandoned).toEqual([[1, 'a: no such image']]);
    expect(notices).toEqual(['a: no such image', 'two has no verdict: a: no such image']);
  });

  it('has no verdict even if the cluster reports its last failure late', async () => {
    const cluster = createFakeCluster((_, task) =>
      task === 0 ? { message: endMessage(0) } : { status: { phase: 'Failed' } },
    );
    let reportsFailures = false;
    const list = async (kind: 'jobs' | 'pods') => {
      const resources = await cluster.list<object>(kind, '');
      return kind === 'pods' || reportsFailures ? resources : resources.map((job) => ({ ...job, status: {} }));
    };
    const { abandoned, notices } = await runToCompletion(
      { ...cluster, list } as unknown as KubernetesClient,
      'late',
      (text) => {
        reportsFailures ||= text.startsWith('retrying two');
      },
    );
    expect([abandoned, notices.at(-1)]).toEqual([
      [[1, 'a: the task exited without a verdict']],
      'two has no verdict: a: the task exited without a verdict',
    ]);
  });

  it('gets its verdict even if the log stream was interrupted', async () => {
    const cluster = createFakeCluster((_, task) => ({ message: endMessage(task) }));
    const followedPods = new Set<string>();
    const follow: KubernetesClient['followLogs'] = async (pod, ...rest) => {
      if (followedPods.has(pod)) await cluster.followLogs(pod, ...rest);
      followedPods.add(pod);
    };
    const running = { phase: 'Running', containerStatuses: [{ name: 'task', state: { running: {} } }] };
    const list = async (kind: 'jobs' | 'pods') =>
      (await cluster.list<Pod>(kind, '')).map((resource) =>
        kind === 'jobs' || followedPods.has(resource.metadata.name) ? resource : { ...resource, status: running },
      );
    const { abandoned, settled } = await runToCompletion(
      { ...cluster, followLogs: follow, list } as unknown as KubernetesClient,
      'broken off',
    );
    expect([abandoned, settled]).toEqual([[], ['one on a: ', 'two on a: ']]);
  });

  it('accepts a late verdict while another task is still running', async () => {
    const cluster = createFakeCluster((_, task) => ({ message: endMessage(task) }));
    const firstPodName = 'lvslab-abc23-0-1';
    const secondPodName = 'lvslab-abc23-1-1';
    const milestones = new Set<string>();
    const waitForMilestone = (milestone: string) =>
      realClock.pollUntil(() => (milestones.has(milestone) ? true : undefined), { timeoutMs: 10_000, intervalMs: 1 });
    const follow: KubernetesClient['followLogs'] = async (pod, ...rest) => {
      await waitForMilestone(pod === secondPodName ? 'two is lost' : 'two has its verdict');
      await cluster.followLogs(pod, ...rest);
      milestones.add('two has its verdict');
    };
    const list = async (kind: 'jobs' | 'pods') =>
      (await cluster.list<Pod>(kind, '')).map((resource) =>
        resource.metadata.name === firstPodName && !milestones.has('two has its verdict')
          ? { ...resource, status: { ...resource.status, phase: 'Running' } }
          : resource,
      );
    const { abandoned, notices, settled } = await runToCompletion(
      { ...cluster, followLogs: follow, list } as unknown as KubernetesClient,
      'after',
      () => milestones.add('two is lost'),
    );
    expect(notices).toEqual(['two has no verdict: a: the task exited without a verdict']);
    expect([abandoned, settled]).toEqual([[], ['one on a: ', 'two on a: ']]);
  });

  it('fails instead of waiting if the job was deleted', async () => {
    const cluster = { ...createFakeCluster(() => ({})), list: async () => [] } as unknown as KubernetesClient;
    await expect(runToCompletion(cluster, 'gone')).rejects.toThrow('job abc23 was removed');
  });
});

describe('a job that the cluster rejects', () => {
  it('is not started', async () => {
    const create = async () => Promise.reject(new KubernetesApiError(403, 'violates PodSecurity'));
    const cluster = { ...createFakeCluster(() => ({})), create } as unknown as KubernetesClient;
    await expect(runToCompletion(cluster, 'refused')).rejects.toThrow(/nothing was started: violates PodSecurity/);
  });
});

it('parses single indexes and index ranges', () =>
  expect([...parseJobIndexes('1,3-5'), ...parseJobIndexes('')]).toEqual([1, 3, 4, 5]));

it('a pod is stranded if it is still running after its deletion time', () => {
  const pod = (deletionTimestamp?: string) =>
    ({ metadata: { name: 'p', labels: {}, deletionTimestamp }, spec: {}, status: { phase: 'Running' } }) as Pod;
  expect(
    [undefined, '2026-01-01T00:00:00Z', '2026-01-03T00:00:00Z'].map((timestamp) =>
      isPodStranded(pod(timestamp), Date.UTC(2026, 0, 2)),
    ),
  ).toEqual([false, true, false]);
});

it('a pod is stranded immediately when the taint manager evicts it', () => {
  const conditions = [{ type: 'DisruptionTarget', status: 'True', reason: 'DeletionByTaintManager' }];
  const pod = (deletionTimestamp?: string) =>
    ({
      metadata: { name: 'p', labels: {}, deletionTimestamp },
      spec: {},
      status: { phase: 'Running', conditions },
    }) as Pod;
  expect([undefined, '2026-01-03T00:00:00Z'].map((timestamp) => isPodStranded(pod(timestamp), 0))).toEqual([
    false,
    true,
  ]);
});
