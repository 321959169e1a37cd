/** Tests jobs against a fake Kubernetes cluster. test/release/kubernetes has a real one. */

import { type IJob, Job } from 'kubernetes-models/batch/v1';
import { type IPod, Pod, Secret } from 'kubernetes-models/v1';
import { describe, expect, it, vi } from 'vitest';
import { KubernetesApiError, type KubernetesClient } from '../../../src/app/kubernetes/client.ts';
import { JobRun } from '../../../src/app/kubernetes/job-run.ts';
import { buildJob, buildSamplePod, buildSecret, type JobSettings } from '../../../src/app/kubernetes/manifests.ts';
import { formatTaskReport } from '../../../src/app/kubernetes/task-report.ts';

const SETTINGS: JobSettings = {
  id: 'abc23',
  labs: ['one'],
  image: { arch: 'amd64', image: 'registry.example.org/lvslab/lab@sha256:0' },
  memoryMb: 900,
  parallelism: 1,
};
const TIMINGS = {
  pollIntervalMs: 1,
  apiTimeoutMs: 500,
  reportTimeoutMs: 500,
  blockedTimeoutMs: 20,
  idleTimeoutMs: 1000,
};
const LOG = `a warning\n${formatTaskReport({ files: [], omitted: [] })}\n`;

function createPod(machine: string, state: object, metadata: object = {}, status: object = {}): IPod {
  const labels = { 'batch.kubernetes.io/job-completion-index': '0' };
  const containerStatuses = [{ name: 'task', state }];
  return {
    metadata: { name: machine, labels, ...metadata },
    spec: { nodeName: machine },
    status: { containerStatuses, ...status },
  } as unknown as IPod;
}

const finished = createPod('b', { terminated: { exitCode: 0 } });
const crashed = createPod('a', { terminated: { exitCode: 3, message: 'lab: no engine\n' } });
const eviction = { conditions: [{ type: 'DisruptionTarget', message: 'the node is unreachable' }] };
const stranded = createPod('a', { running: {} }, { deletionTimestamp: '2026-01-01T00:00:00Z' }, eviction);

/** A Job's status, or null once it is deleted, and its pods. */
type ClusterState = readonly [status: IJob['status'] | null, ...pods: IPod[]];

/** Follows a job whose cluster has each state for one poll, and then stays in the last. */
async function follow(states: readonly (ClusterState | Error)[], readLog = async () => LOG) {
  let poll = -1;
  const list = async (kind: string) => {
    if (kind === 'jobs') poll = Math.min(poll + 1, states.length - 1);
    const state = states[poll] ?? [null];
    if (state instanceof Error) throw state;
    const [status, ...pods] = state;
    if (kind === 'pods') return pods;
    return status === null ? [] : [{ status }];
  };
  const client = { create: async () => 'uid', list, readLog } as unknown as KubernetesClient;
  const lines: string[] = [];
  const run = await JobRun.start(client, SETTINGS, Buffer.alloc(0));
  await run.follow(
    {
      onTaskEnd: (lab, outcome) => lines.push(`${lab}: ${outcome.ok ? 'report' : outcome.error}`),
      note: (text) => lines.push(text),
    },
    new AbortController().signal,
    TIMINGS,
  );
  return lines;
}

describe('a task', () => {
  it('gets the report of the next attempt if its machine dies', async () => {
    const lines = await follow([
      [{}, createPod('a', { running: {} })],
      [{}, stranded],
      [{}, stranded, finished],
    ]);
    expect(lines).toEqual(['an attempt at one has no verdict: a: the node is unreachable', 'one: report']);
  });

  it('gets its report although the API and the log fail for a while', async () => {
    const outage = new KubernetesApiError(0, 'the connection broke');
    const readLog = vi
      .fn(async () => LOG)
      .mockRejectedValueOnce(outage)
      .mockResolvedValueOnce(LOG.slice(0, -5));
    expect((await follow([outage, [{ completedIndexes: '0' }, finished]], readLog)).at(-1)).toBe('one: report');
  });

  const unschedulable = { conditions: [{ type: 'PodScheduled', status: 'False', message: 'no memory' }] };
  it.each<readonly [string, ClusterState]>([
    ['a: lab: no engine', [{ failedIndexes: '0-2,5' }, crashed]],
    [
      'a: the task exited with code 137 (OOMKilled)',
      [{ failedIndexes: '0' }, createPod('a', { terminated: { exitCode: 137, reason: 'OOMKilled' } })],
    ],
    ['every attempt failed', [{ failedIndexes: '0' }]],
    ['its pod was deleted before its report was read', [{ completedIndexes: '0' }]],
    ['the job was deleted before this task finished', [null]],
    ['the job failed: too late', [{ conditions: [{ type: 'Failed', status: 'True', message: 'too late' }] }]],
    ['a pod cannot start: no such image', [{}, createPod('a', { waiting: { message: 'no such image' } })]],
    [
      'no task has run for 1.00 s: no memory',
      [{ failedIndexes: '1' }, stranded, createPod('b', {}, {}, unschedulable)],
    ],
  ])('has no report, because %s', async (reason, state) => {
    expect((await follow([state])).at(-1)).toBe(`one: ${reason}`);
  });

  it('has no report if the start of its log was rotated away', async () => {
    const lines = await follow([[{ completedIndexes: '0' }, finished]], async () => LOG.slice(20));
    expect(lines.at(-1)).toBe('one: b: its log has no complete report');
  });
});

describe('a job', () => {
  it('is not followed forever if the API stays down', async () => {
    await expect(follow([new KubernetesApiError(502, 'no route')])).rejects.toThrow('no route');
  });

  it.each([
    ['pods', []],
    ['secrets', [['jobs', 'lvslab-abc23']]],
  ])('leaves nothing behind if the cluster rejects its %s', async (rejectedKind, removals) => {
    const create = async (kind: string) => {
      if (kind === rejectedKind) throw new KubernetesApiError(403, 'forbidden');
      return 'uid';
    };
    const remove = vi.fn();
    const started = JobRun.start({ create, remove } as unknown as KubernetesClient, SETTINGS, Buffer.alloc(0));
    await expect(started).rejects.toThrow('nothing was started: forbidden');
    expect(remove.mock.calls).toEqual(removals);
  });

  it.each([undefined, 'kept'])('conforms to the API schemas with the claim %s', (claim) => {
    const job = buildJob({ ...SETTINGS, claim });
    new Job(job).validate();
    new Pod(buildSamplePod({ ...SETTINGS, claim })).validate();
    new Secret(buildSecret('abc23', Buffer.from('input'), 'uid')).validate();
    const invalid = { ...job, spec: { ...job.spec, completions: 'three' } } as unknown as IJob;
    expect(() => new Job(invalid).validate()).toThrow(/completions/);
  });
});
