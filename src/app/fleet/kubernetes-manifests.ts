import type { IJob, IJobSpec } from 'kubernetes-models/batch/v1';
import type { IContainer, IEnvVar, IPod, IPodSpec } from 'kubernetes-models/v1';
import type { PushedImage } from '../../runtime/images/registry.ts';
import { type FleetJob, packJob, parseJob } from './job.ts';
import type { TaskReassignment, TaskResources } from './run.ts';

/** How a job runs on Kubernetes. */
export interface KubernetesJobOptions {
  /** The CLI image. */
  readonly image: PushedImage;
  /** Whether a task uses a privileged Docker sidecar or the node's Docker socket. */
  readonly engine: 'sidecar' | 'socket';
  /** Resources reserved for each task. */
  readonly resources: TaskResources;
  /** Maximum number of concurrent tasks. */
  readonly concurrency: number;
  /** The PersistentVolumeClaim in which full captures are saved. */
  readonly captures?: string | undefined;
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
  /** Set by the cluster. */
  readonly status?: { readonly failedIndexes?: string };
}

/** The label of everything that belongs to a job. */
export const KUBERNETES_JOB_LABEL = 'lvslab/job';
/** The container of a pod that tests the lab. */
export const TASK_CONTAINER = 'task';
/** The Docker sidecar image. */
const ENGINE_IMAGE = 'docker:28-dind';
const CAPTURES_MOUNT_PATH = '/captures';
/** Retries per index. */
const RETRIES = 2;
/** Time for a terminating task to tear down its lab. */
const GRACE_PERIOD_SECONDS = 90;
/** How long the cluster keeps a finished job. */
const FINISHED_JOB_TTL_SECONDS = 86_400;
/** How long a node may be unreachable before its tasks are rescheduled. */
const UNREACHABLE_TOLERATION_SECONDS = 30;

/** Environment variables for the packed job and for the subset of tasks that an Indexed Job runs. */
const JOB_ENV_VAR = 'LAB_JOB';
const TASKS_ENV_VAR = 'LAB_TASKS';

/**
 * Builds the Indexed Job for a job (Kubernetes 1.29 or newer). Failed indexes are retried, and tasks report results on
 * stdout.
 */
export function buildIndexedJob(job: FleetJob, options: KubernetesJobOptions): IndexedJob {
  return buildJobManifest(
    `lvslab-${job.id}`,
    job.id,
    job.tasks.length,
    options.concurrency,
    buildPodSpec(job, options),
  );
}

/**
 * Builds a follow-up Indexed Job that avoids the machines which rejected its tasks. `sequence` makes the name unique.
 */
export function buildReassignedJob(
  { metadata, spec }: IndexedJob,
  { tasks, excludedMachines }: TaskReassignment,
  sequence: number,
): IndexedJob {
  const [task] = spec.template.spec.containers;
  const env = [...task.env.filter((e) => e.name !== TASKS_ENV_VAR), { name: TASKS_ENV_VAR, value: tasks.join(',') }];
  const matchFields = excludedMachines.map((m) => ({ key: 'metadata.name', operator: 'NotIn' as const, values: [m] }));
  const nodeAffinity = { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [{ matchFields }] } };
  const pod: PodSpec = { ...spec.template.spec, containers: [{ ...task, env }], affinity: { nodeAffinity } };
  const id = metadata.labels[KUBERNETES_JOB_LABEL] ?? '';
  return buildJobManifest(`${metadata.name}-${sequence}`, id, tasks.length, spec.parallelism, pod);
}

/** Maps an Indexed Job's indexes to task numbers. `count` is the total number of tasks. */
export function getIndexedJobTasks(job: IndexedJob, count: number): readonly number[] {
  const listed = getTaskVariable(job, TASKS_ENV_VAR);
  return listed === undefined ? [...Array(count).keys()] : listed.split(',').map(Number);
}

/** @throws Failure if the Indexed Job does not carry a valid job. */
export function getFleetJob(job: IndexedJob): FleetJob {
  return parseJob(getTaskVariable(job, JOB_ENV_VAR) ?? '');
}

function getTaskVariable({ spec }: IndexedJob, name: string): string | undefined {
  return spec.template.spec.containers[0].env.find((variable) => variable.name === name)?.value;
}

/** Returns whether labs run in the host's engine, where they outlive a killed task. */
export function usesHostEngine({ spec }: IndexedJob): boolean {
  return spec.template.spec.initContainers === undefined;
}

/** Builds a pod that cleans up after a job's killed tasks on one machine. */
export function buildCleanupPod({ metadata, spec }: IndexedJob, machine: string, sequence: number): IndexedPod {
  const { spec: pod } = spec.template;
  const task = { ...pod.containers[0], args: ['task', 'cleanup'], resources: {} };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: `${metadata.name}-cleanup-${sequence}`, labels: metadata.labels },
    spec: { ...pod, nodeName: machine, containers: [task] },
  };
}

/** Builds a standalone pod from an Indexed Job's template. */
export function buildSamplePod({ metadata, spec }: IndexedJob): IndexedPod {
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec: spec.template.spec };
}

interface IndexedPod extends IPod {
  readonly metadata: IndexedJob['metadata'];
  readonly spec: PodSpec;
}

function buildJobManifest(name: string, id: string, count: number, concurrency: number, spec: PodSpec): IndexedJob {
  const labels = { 'app.kubernetes.io/name': 'lvslab', [KUBERNETES_JOB_LABEL]: id };
  return {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name, labels },
    spec: {
      completionMode: 'Indexed',
      completions: count,
      parallelism: Math.min(concurrency, count),
      backoffLimitPerIndex: RETRIES,
      ttlSecondsAfterFinished: FINISHED_JOB_TTL_SECONDS,
      template: { metadata: { labels }, spec },
    },
  };
}

function buildPodSpec(
  job: FleetJob,
  { image: { image, arch }, engine, resources, captures: volume }: KubernetesJobOptions,
): PodSpec {
  const requests = { cpu: `${Math.round(resources.cpus * 1000)}m`, memory: `${resources.memoryMb}Mi` };
  // Resources are requested for the sidecar, which runs the lab. With the host engine, the task requests them on the
  // lab's behalf.
  const usesSidecar = engine === 'sidecar';
  const task = {
    name: TASK_CONTAINER,
    image,
    args: ['task'],
    env: [
      { name: JOB_ENV_VAR, value: packJob(job) },
      { name: 'LAB_MACHINE', valueFrom: { fieldRef: { fieldPath: 'spec.nodeName' } } },
      { name: 'DOCKER_HOST', value: 'unix:///engine/docker.sock' },
      ...(volume === undefined ? [] : [{ name: 'LAB_CAPTURES', value: `${CAPTURES_MOUNT_PATH}/${job.id}` }]),
    ],
    resources: { requests: usesSidecar ? { cpu: '100m', memory: '256Mi' } : requests },
    volumeMounts: [
      { name: 'engine', mountPath: '/engine' },
      ...(volume === undefined ? [] : [{ name: 'captures', mountPath: CAPTURES_MOUNT_PATH }]),
    ],
  };
  const engineMounts = [
    { name: 'engine', mountPath: '/engine' },
    { name: 'data', mountPath: '/var/lib/docker' },
  ];
  const engineContainer: IContainer = {
    name: 'engine',
    image: ENGINE_IMAGE,
    // A native sidecar, so the pod finishes when the task does.
    restartPolicy: 'Always',
    args: ['dockerd', '--host=unix:///engine/docker.sock'],
    securityContext: { privileged: true },
    startupProbe: {
      exec: { command: ['docker', '--host=unix:///engine/docker.sock', 'version'] },
      periodSeconds: 1,
      failureThreshold: 60,
    },
    resources: { requests },
    volumeMounts: engineMounts,
  };
  return {
    restartPolicy: 'Never',
    automountServiceAccountToken: false,
    terminationGracePeriodSeconds: GRACE_PERIOD_SECONDS,
    nodeSelector: { 'kubernetes.io/arch': arch },
    tolerations: ['not-ready', 'unreachable'].map((state) => ({
      key: `node.kubernetes.io/${state}`,
      operator: 'Exists',
      effect: 'NoExecute',
      tolerationSeconds: UNREACHABLE_TOLERATION_SECONDS,
    })),
    ...(usesSidecar ? { initContainers: [engineContainer] } : {}),
    containers: [task],
    volumes: [
      ...(usesSidecar
        ? engineMounts.map(({ name }) => ({ name, emptyDir: {} }))
        : [{ name: 'engine', hostPath: { path: '/var/run', type: 'Directory' as const } }]),
      ...(volume === undefined ? [] : [{ name: 'captures', persistentVolumeClaim: { claimName: volume } }]),
    ],
  };
}
