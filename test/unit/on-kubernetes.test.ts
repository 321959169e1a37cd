/** Tests fleet jobs against a fake Kubernetes cluster. The Docker test suite covers a real one. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { eventually } from '../../src/eventually.ts';
import { KubernetesApiError, type KubernetesClient } from '../../src/fleet/cluster.ts';
import { TaskResultCollector } from '../../src/fleet/collect.ts';
import type { FleetJob } from '../../src/fleet/job.ts';
import { type IndexedJob, indexedJob, tasksIn } from '../../src/fleet/kubernetes.ts';
import { lineWriter, type TaskMessage } from '../../src/fleet/lines.ts';
import { KubernetesRun } from '../../src/fleet/on-kubernetes.ts';
import { indexesIn, isStranded, type Pod } from '../../src/fleet/pods.ts';
import { unreported } from '../../src/report/merge.ts';

const TASK_STATUS = { name: 'task', image: 'lab', imageID: '', ready: false, restartCount: 0 };

const folder = mkdtempSync(join(tmpdir(), 'lvslab-on-kubernetes-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const JOB: FleetJob = {
  ...{ version: 1, id: 'abc23', how: { timeout: 60_000 } },
  tasks: ['one', 'two'].map((name) => ({ argument: name, name })),
};
const image = { arch: 'amd64', image: 'registry.example.org/lvslab/lab@sha256:0' };
const FIRST = indexedJob(JOB, { image, engine: 'sidecar', room: { cpus: 1, memoryMb: 1 }, atOnce: 2 });

/** The message that a pod's task prints, and the pod status that the cluster reports. */
interface PodOutcome {
  readonly says?: TaskMessage;
  readonly status?: Partial<Pod['status']>;
}

/** Creates a fake cluster of machines a and b. Each index runs on the first eligible one, with up to two attempts. */
function clusterWhere(comes: (machine: string, task: number, tried: number) => PodOutcome, seesMachines = true) {
  const jobs: IndexedJob[] = [];
  const pods = new Map<string, { readonly pod: Pod; readonly lines: readonly string[] }>();
  const make = (job: IndexedJob) => {
    const machine = ['a', 'b'].find(
      (m) => !JSON.stringify(job.spec.template.spec['affinity'] ?? '').includes(`"${m}"`),
    );
    for (const [index, task] of tasksIn(job, JOB.tasks.length).entries())
      for (const tried of [1, 2]) {
        const { says, status } = comes(machine ?? '', task, tried);
        const name = `${job.metadata.name}-${index}-${tried}`;
        const lines: string[] = [];
        const say = lineWriter({ job: JOB.id, task, try: name }, (line) => lines.push(line));
        say({ type: 'begin', machine: machine ?? '', names: JOB.tasks.map((t) => t.name) });
        if (says) say(says);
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
        tasksIn(job, 2).flatMap((_, i) => (pods.has(`${job.metadata.name}-${i}-2`) ? [i] : []));
      return jobs.map((job) => ({ ...job, status: { failedIndexes: failed(job).join(',') } }));
    },
    create: async (kind: string, object: IndexedJob, { try: only = false } = {}) => {
      if (kind === 'jobs' && !only) {
        jobs.push(object);
        make(object);
      }
      return 'an-id';
    },
    machines: async () => (seesMachines ? ['a', 'b'] : undefined),
    follow: async (name: string, _: string, onLine: (line: string) => void) => pods.get(name)?.lines.forEach(onLine),
  } as unknown as KubernetesClient;
}

const verdict = (task: number, error?: string): TaskMessage => {
  const report = unreported(JOB.tasks[task]?.name ?? '', error ?? '');
  return { type: 'end', report, ...(error === undefined ? {} : { cannot: true }) };
};

async function followed(cluster: KubernetesClient, name: string, onNote: (text: string) => void = () => undefined) {
  const said: string[] = [];
  const note = (text: string) => {
    said.push(text);
    onNote(text);
  };
  const run = new KubernetesRun(cluster, JOB, FIRST, note, { poll: 5, settle: 20, part: 40 });
  await run.start();
  const collector = new TaskResultCollector(join(folder, name), JOB.id);
  const given = await run.follow(collector, new AbortController().signal);
  const settled = [...collector.settled.values()].map((s) => `${s.report.lab} on ${s.machine}: ${s.report.error}`);
  return { given: [...given], said, settled: settled.sort() };
}

describe('a task on Kubernetes', () => {
  it('gets its verdict from the pod log', async () => {
    const { given, said, settled } = await followed(
      clusterWhere((_, task) => ({ says: verdict(task) })),
      'plain',
    );
    expect([given, said, settled]).toEqual([[], [], ['one on a: ', 'two on a: ']]);
  });

  it('moves to another machine, or is skipped with every reason if none can run it', async () => {
    const cluster = clusterWhere((machine, task) => ({
      says: verdict(task, task === 1 || machine === 'a' ? `${machine} has no ip_vs` : undefined),
    }));
    vi.spyOn(cluster, 'machines').mockRejectedValueOnce(new KubernetesApiError(0, 'the connection broke'));
    const { given, said, settled } = await followed(cluster, 'cannot');
    expect([given, settled]).toEqual([[], ['one on b: ', 'two on b: a: a has no ip_vs\nb: b has no ip_vs']]);
    expect(said).toEqual(['one', 'two'].map((name) => `${name} goes to another machine: a: a has no ip_vs`));
  });

  it('is not moved again by a caller that attaches to the job', async () => {
    const cluster = clusterWhere((machine, task) => ({
      says: verdict(task, machine === 'a' ? 'no ip_vs' : undefined),
    }));
    await followed(cluster, 'moved');
    const create = vi.spyOn(cluster, 'create');
    let looks = 0;
    const isMoved = (name: string) => name.startsWith('lvslab-abc23-2-');
    const running = { phase: 'Running', containerStatuses: [{ name: 'task', state: {} }] };
    const list = async (kind: 'jobs' | 'pods') => {
      looks++;
      return (await cluster.list<Pod>(kind, '')).map((o) =>
        kind === 'pods' && isMoved(o.metadata.name) && looks < 50 ? { ...o, status: running } : o,
      );
    };
    const attached = { ...cluster, create, list } as unknown as KubernetesClient;
    const run = new KubernetesRun(attached, JOB, FIRST, () => undefined, { poll: 5, settle: 20, part: 40 });
    const collector = new TaskResultCollector(join(folder, 'taken up'), JOB.id);
    await run.follow(collector, new AbortController().signal);
    expect([[...collector.settled.values()].map((s) => s.machine), create.mock.calls]).toEqual([['b', 'b'], []]);
  });

  it('is skipped immediately without permission to list machines', async () => {
    const cluster = clusterWhere((_, task) => ({ says: verdict(task, 'no ip_vs') }), false);
    expect((await followed(cluster, 'unseen')).settled).toEqual(['one on a: a: no ip_vs', 'two on a: a: no ip_vs']);
  });

  it('is retried if its pod fails, and has no verdict if every attempt fails', async () => {
    const cluster = clusterWhere((_, task, tried) =>
      task === 0 && tried === 2 ? { says: verdict(0) } : { status: { phase: 'Failed', reason: 'Evicted' } },
    );
    const { given, said, settled } = await followed(cluster, 'fails');
    expect([given, settled]).toEqual([[[1, 'a: Evicted']], ['one on a: ']]);
    expect(said).toContain('two has no verdict: a: Evicted');
  });

  it('has no verdict if the image cannot be pulled, and reports the reason once', async () => {
    const state = { waiting: { message: 'no such image' } };
    const cluster = clusterWhere((_, task) =>
      task === 0
        ? { says: verdict(0) }
        : { status: { phase: 'Pending', containerStatuses: [{ ...TASK_STATUS, state }] } },
    );
    const { given, said } = await followed(cluster, 'image');
    expect(given).toEqual([[1, 'a: no such image']]);
    expect(said).toEqual(['a: no such image', 'two has no verdict: a: no such image']);
  });

  it('has no verdict even if the cluster reports its last failure late', async () => {
    const cluster = clusterWhere((_, task) => (task === 0 ? { says: verdict(0) } : { status: { phase: 'Failed' } }));
    let counts = false;
    const list = async (kind: 'jobs' | 'pods') => {
      const found = await cluster.list<object>(kind, '');
      return kind === 'pods' || counts ? found : found.map((job) => ({ ...job, status: {} }));
    };
    const { given, said } = await followed({ ...cluster, list } as unknown as KubernetesClient, 'late', (text) => {
      counts ||= text.startsWith('two is tried again');
    });
    expect([given, said.at(-1)]).toEqual([
      [[1, 'a: its task ended without a verdict']],
      'two has no verdict: a: its task ended without a verdict',
    ]);
  });

  it('gets its verdict even if the log stream was interrupted', async () => {
    const cluster = clusterWhere((_, task) => ({ says: verdict(task) }));
    const read = new Set<string>();
    const follow: KubernetesClient['follow'] = async (pod, ...rest) => {
      if (read.has(pod)) await cluster.follow(pod, ...rest);
      read.add(pod);
    };
    const running = { phase: 'Running', containerStatuses: [{ name: 'task', state: { running: {} } }] };
    const list = async (kind: 'jobs' | 'pods') =>
      (await cluster.list<Pod>(kind, '')).map((o) =>
        kind === 'jobs' || read.has(o.metadata.name) ? o : { ...o, status: running },
      );
    const { given, settled } = await followed(
      { ...cluster, follow, list } as unknown as KubernetesClient,
      'broken off',
    );
    expect([given, settled]).toEqual([[], ['one on a: ', 'two on a: ']]);
  });

  it('accepts a late verdict while another task is still running', async () => {
    const cluster = clusterWhere((_, task) => ({ says: verdict(task) }));
    const [one, two] = ['lvslab-abc23-0-1', 'lvslab-abc23-1-1'];
    const passed = new Set<string>();
    const until = (what: string) =>
      eventually(() => (passed.has(what) ? true : undefined), { within: 10_000, every: 1 });
    const follow: KubernetesClient['follow'] = async (pod, ...rest) => {
      await until(pod === two ? 'two is lost' : 'two has its verdict');
      await cluster.follow(pod, ...rest);
      passed.add('two has its verdict');
    };
    const list = async (kind: 'jobs' | 'pods') =>
      (await cluster.list<Pod>(kind, '')).map((o) =>
        o.metadata.name === one && !passed.has('two has its verdict')
          ? { ...o, status: { ...o.status, phase: 'Running' } }
          : o,
      );
    const { given, said, settled } = await followed(
      { ...cluster, follow, list } as unknown as KubernetesClient,
      'after',
      () => passed.add('two is lost'),
    );
    expect(said).toEqual(['two has no verdict: a: its task ended without a verdict']);
    expect([given, settled]).toEqual([[], ['one on a: ', 'two on a: ']]);
  });

  it('fails instead of waiting if the job was deleted', async () => {
    const cluster = { ...clusterWhere(() => ({})), list: async () => [] } as unknown as KubernetesClient;
    await expect(followed(cluster, 'gone')).rejects.toThrow('job abc23 was removed');
  });
});

describe('a job that the cluster rejects', () => {
  it('is not started', async () => {
    const create = async () => Promise.reject(new KubernetesApiError(403, 'violates PodSecurity'));
    const cluster = { ...clusterWhere(() => ({})), create } as unknown as KubernetesClient;
    await expect(followed(cluster, 'refused')).rejects.toThrow(/nothing was started: violates PodSecurity/);
  });
});

it('parses single indexes and index ranges', () =>
  expect([...indexesIn('1,3-5'), ...indexesIn('')]).toEqual([1, 3, 4, 5]));

it('a pod is stranded if it is still running after its deletion time', () => {
  const pod = (deletionTimestamp?: string) =>
    ({ metadata: { name: 'p', labels: {}, deletionTimestamp }, spec: {}, status: { phase: 'Running' } }) as Pod;
  expect(
    [undefined, '2026-01-01T00:00:00Z', '2026-01-03T00:00:00Z'].map((at) => isStranded(pod(at), Date.UTC(2026, 0, 2))),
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
  expect([undefined, '2026-01-03T00:00:00Z'].map((at) => isStranded(pod(at), 0))).toEqual([false, true]);
});
