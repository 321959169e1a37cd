import type { IJob, IJobSpec } from 'kubernetes-models/batch/v1';
import type { IContainer, IEnvVar, IPod, IPodSpec, ISecret } from 'kubernetes-models/v1';
import type { Pushed } from '../engine/registry.ts';
import { CAPTURES } from '../engine/swarm.ts';
import type { Captures } from './captures.ts';
import { type Job, packJob } from './job.ts';
import type { Moved, Room } from './run.ts';

/** Whose engine a task on Kubernetes uses: one of its own pod, which must be privileged, or the node's. */
export type EngineOf = 'sidecar' | 'socket';

/** How a job runs on Kubernetes. */
export interface OnKubernetes {
  /** The image of the command. */
  readonly image: Pushed;
  readonly engine: EngineOf;
  /** What the scheduler keeps free for each task. */
  readonly room: Room;
  /** How many tasks run at once, at most. */
  readonly atOnce: number;
  /** Where whole captures are kept: `volume` is a claim of the namespace, and what `store` has is in a Secret (storeOf). */
  readonly captures?: Captures;
}

/** The metadata that lvslab sets on every Kubernetes object it creates. */
export interface ObjectIdentity {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
}

interface PodSpec extends IPodSpec {
  readonly containers: [IContainer & { readonly env: IEnvVar[] }];
}

/** An Indexed Job, each index of which is a task. */
export interface IndexedJob extends IJob {
  readonly metadata: ObjectIdentity;
  readonly spec: Omit<IJobSpec, 'template'> & {
    readonly parallelism: number;
    readonly template: { readonly metadata: Partial<ObjectIdentity>; readonly spec: PodSpec };
  };
}

/** The label of everything that belongs to a job. */
export const JOB_LABEL = 'lvslab/job';
/** The container of a pod that tests the lab. */
export const TASK = 'task';
/** The engine beside a task. */
const ENGINE_IMAGE = 'docker:28-dind';
/** How often an index is tried again. */
const RETRIES = 2;
/** Seconds in which a task that is told to end takes its lab down. */
const GRACE = 90;
/** Seconds after which the cluster removes a job that has ended. */
const KEPT = 86_400;
/** Seconds after which the tasks of a machine that does not answer are given to others. */
const SILENT = 30;

/** The variables with a job, and with the numbers of those of its tasks that an Indexed Job has. */
export const JOB = 'LAB_JOB';
const TASKS = 'LAB_TASKS';

/**
 * Returns the Indexed Job of a job, for Kubernetes 1.29 or newer. An index that fails is tried again; what tasks print are
 * their results.
 */
export function indexedJob(job: Job, how: OnKubernetes): IndexedJob {
  return jobOf(`lvslab-${job.id}`, job.id, { count: job.tasks.length, atOnce: how.atOnce }, podSpec(job, how));
}

/** Returns the Indexed Job of tasks that machines have refused; `first`: that of all tasks, `number`: how many there are. */
export function movedJob(first: IndexedJob, { tasks, without }: Moved, number: number): IndexedJob {
  const { spec } = first.spec.template;
  const id = first.metadata.labels[JOB_LABEL] ?? '';
  const matchFields = without.map((name) => ({ key: 'metadata.name', operator: 'NotIn' as const, values: [name] }));
  return jobOf(
    `${first.metadata.name}-${number}`,
    id,
    { count: tasks.length, atOnce: first.spec.parallelism },
    {
      ...withEnv(spec, TASKS, tasks.join(',')),
      affinity: {
        nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [{ matchFields }] } },
      },
    },
  );
}

/** Returns the name of the Secret with what leads to the store of a job's captures. */
export function storeOf(job: string): string {
  return `lvslab-${job}`;
}

/** Returns that Secret. It goes with the Indexed Job, which has this `uid`. */
export function storeSecret({ metadata }: IndexedJob, uid: string, store: Readonly<Record<string, string>>): ISecret {
  const { name, labels } = metadata;
  const ownerReferences = [{ ...{ apiVersion: 'batch/v1', kind: 'Job' }, name, uid }];
  return {
    ...{ apiVersion: 'v1', kind: 'Secret' },
    metadata: { name: storeOf(labels[JOB_LABEL] ?? ''), labels, ownerReferences },
    stringData: store,
  };
}

/** Returns the tasks of an Indexed Job by their index; `count`: how many the whole job has. */
export function tasksIn({ spec }: IndexedJob, count: number): readonly number[] {
  const listed = spec.template.spec.containers[0].env.find(({ name }) => name === TASKS)?.value;
  return listed === undefined ? [...Array(count).keys()] : listed.split(',').map(Number);
}

/** Returns whether the labs of an Indexed Job run in the engines of the machines, where they stay if a task is killed. */
export function usesMachines({ spec }: IndexedJob): boolean {
  return spec.template.spec.initContainers === undefined;
}

/** Returns a pod that removes from a machine what killed tasks of a job left there. */
export function sweepPod({ metadata, spec }: IndexedJob, machine: string, number: number): IndexedPod {
  const { spec: pod } = spec.template;
  const [task] = pod.containers;
  return {
    ...{ apiVersion: 'v1', kind: 'Pod' },
    metadata: { name: `${metadata.name}-sweep-${number}`, labels: metadata.labels },
    // The Secret of the job's captures is gone with the job, and without it the pod would never begin.
    spec: {
      ...pod,
      nodeName: machine,
      containers: [{ ...task, args: ['task', 'cleanup'], resources: {}, envFrom: [] }],
    },
  };
}

/** Returns a pod as an Indexed Job makes them. */
export function firstPod({ metadata, spec }: IndexedJob): IndexedPod {
  return { ...{ apiVersion: 'v1', kind: 'Pod' }, metadata, spec: spec.template.spec };
}

interface IndexedPod extends IPod {
  readonly metadata: IndexedJob['metadata'];
  readonly spec: PodSpec;
}

function jobOf(
  name: string,
  id: string,
  { count, atOnce }: { readonly count: number; readonly atOnce: number },
  spec: PodSpec,
): IndexedJob {
  const labels = { 'app.kubernetes.io/name': 'lvslab', [JOB_LABEL]: id };
  return {
    ...{ apiVersion: 'batch/v1', kind: 'Job' },
    metadata: { name, labels },
    spec: {
      completionMode: 'Indexed',
      completions: count,
      parallelism: Math.min(atOnce, count),
      backoffLimitPerIndex: RETRIES,
      ttlSecondsAfterFinished: KEPT,
      template: { metadata: { labels }, spec },
    },
  };
}

function withEnv(spec: PodSpec, name: string, value: string): PodSpec {
  const [task] = spec.containers;
  return { ...spec, containers: [{ ...task, env: [...task.env.filter((e) => e.name !== name), { name, value }] }] };
}

function podSpec(job: Job, { image: { image, arch }, engine, room, captures = {} }: OnKubernetes): PodSpec {
  const requests = { cpu: `${Math.round(room.cpus * 1000)}m`, memory: `${room.memoryMb}Mi` };
  // The labs run in the engine: of its own pod, or of the machine, where the task stands for them.
  const sidecar = engine === 'sidecar';
  const { volume, store } = captures;
  const task = {
    ...{ name: TASK, image, args: ['task'] },
    env: [
      { name: JOB, value: packJob(job) },
      { name: 'LAB_MACHINE', valueFrom: { fieldRef: { fieldPath: 'spec.nodeName' } } },
      { name: 'DOCKER_HOST', value: 'unix:///engine/docker.sock' },
      ...(volume === undefined
        ? []
        : [
            { name: 'LAB_CAPTURES', value: `${CAPTURES}/${job.id}` },
            { name: 'LAB_VOLUME', value: volume },
          ]),
    ],
    ...(store ? { envFrom: [{ secretRef: { name: storeOf(job.id) } }] } : {}),
    resources: { requests: sidecar ? { cpu: '100m', memory: '256Mi' } : requests },
    volumeMounts: [
      { name: 'engine', mountPath: '/engine' },
      ...(volume === undefined ? [] : [{ name: 'captures', mountPath: CAPTURES }]),
    ],
  };
  const own: IContainer = {
    name: 'engine',
    image: ENGINE_IMAGE,
    // An init container that stays: the pod ends with its task.
    restartPolicy: 'Always',
    args: ['dockerd', '--host=unix:///engine/docker.sock'],
    securityContext: { privileged: true },
    startupProbe: {
      exec: { command: ['docker', '--host=unix:///engine/docker.sock', 'version'] },
      periodSeconds: 1,
      failureThreshold: 60,
    },
    resources: { requests },
    volumeMounts: [
      { name: 'engine', mountPath: '/engine' },
      { name: 'data', mountPath: '/var/lib/docker' },
    ],
  };
  return {
    restartPolicy: 'Never',
    automountServiceAccountToken: false,
    terminationGracePeriodSeconds: GRACE,
    nodeSelector: { 'kubernetes.io/arch': arch },
    tolerations: ['not-ready', 'unreachable'].map((state) => ({
      ...{ key: `node.kubernetes.io/${state}`, operator: 'Exists', effect: 'NoExecute', tolerationSeconds: SILENT },
    })),
    ...(sidecar ? { initContainers: [own] } : {}),
    containers: [task],
    volumes: [
      ...(sidecar
        ? [
            { name: 'engine', emptyDir: {} },
            { name: 'data', emptyDir: {} },
          ]
        : [{ name: 'engine', hostPath: { path: '/var/run', type: 'Directory' as const } }]),
      ...(volume === undefined ? [] : [{ name: 'captures', persistentVolumeClaim: { claimName: volume } }]),
    ],
  };
}
