import type { IJob } from 'kubernetes-models/batch/v1';
import type { IContainer, IPod, IPodSpec, ISecret } from 'kubernetes-models/v1';
import type { PushedImage } from '../../runtime/images/registry.ts';

/** How a job runs. Anyone who may list Jobs can read this, so it has nothing of the user's files or command line. */
export interface JobSettings {
  /** Five letters and digits, unique within the namespace. */
  readonly id: string;
  /** The name of each task's lab, by task index. */
  readonly labs: readonly string[];
  /** The CLI image. */
  readonly image: PushedImage;
  /** The memory that is reserved for each task. */
  readonly memoryMb: number;
  /** The most tasks that run at a time. */
  readonly parallelism: number;
  /** The PersistentVolumeClaim in which tasks leave their complete reports. */
  readonly claim?: string | undefined;
}

/** The label of everything that belongs to a job. Its value is the job's ID. */
export const JOB_LABEL = 'lvslab/job';
/** The annotation of a Job that lists its labs, separated by spaces. */
export const LABS_ANNOTATION = 'lvslab/labs';
/** The container of a pod that tests the lab. */
export const TASK_CONTAINER = 'task';

const ENGINE_IMAGE = 'docker:28-dind';
const ENGINE_ADDRESS = 'unix:///engine/docker.sock';
/** The key of the Secret, and thus the name of the file in the pod. */
const INPUT_KEY = 'input.json.gz';
/** Labs spend most of their time waiting. */
const CPUS_PER_TASK = '600m';
/** How often a task without a verdict is started again. */
const RETRIES = 2;
/** A lab ends with its pod's engine, so a task has nothing to clean up. */
const GRACE_PERIOD_SECONDS = 5;
/** How long the cluster keeps a finished job, and with it the Secret. */
const FINISHED_JOB_TTL_SECONDS = 86_400;
/** How long a machine may be unreachable before its tasks are rescheduled. */
const UNREACHABLE_TOLERATION_SECONDS = 30;

export function generateJobId(): string {
  const letters = 'abcdefghijkmnpqrstuvwxyz23456789';
  return Array.from(crypto.getRandomValues(new Uint8Array(5)), (n) => letters[n % letters.length]).join('');
}

/** Returns the name of a job's Job and Secret. */
export function getObjectName(id: string): string {
  return `lvslab-${id}`;
}

function buildMetadata(id: string) {
  return { name: getObjectName(id), labels: { 'app.kubernetes.io/name': 'lvslab', [JOB_LABEL]: id } };
}

/** Builds an Indexed Job (Kubernetes 1.29 or newer), each index of which is a task. */
export function buildJob(settings: JobSettings): IJob {
  const { id, labs, parallelism } = settings;
  const metadata = buildMetadata(id);
  return {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { ...metadata, annotations: { [LABS_ANNOTATION]: labs.join(' ') } },
    spec: {
      completionMode: 'Indexed',
      completions: labs.length,
      parallelism,
      backoffLimitPerIndex: RETRIES,
      ttlSecondsAfterFinished: FINISHED_JOB_TTL_SECONDS,
      template: { metadata: { labels: metadata.labels }, spec: buildPodSpec(settings) },
    },
  };
}

/** Builds a pod like those of the Job. */
export function buildSamplePod(settings: JobSettings): IPod {
  return { apiVersion: 'v1', kind: 'Pod', metadata: buildMetadata(settings.id), spec: buildPodSpec(settings) };
}

/** Builds the Secret with a job's input. The cluster deletes it with the Job that has `jobUid`. */
export function buildSecret(id: string, input: Buffer, jobUid?: string): ISecret {
  const metadata = buildMetadata(id);
  const ownerReferences = jobUid ? [{ apiVersion: 'batch/v1', kind: 'Job', name: metadata.name, uid: jobUid }] : [];
  return {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { ...metadata, ownerReferences },
    immutable: true,
    data: { [INPUT_KEY]: input.toString('base64') },
  };
}

function buildPodSpec(settings: JobSettings): IPodSpec {
  const { id, image, claim } = settings;
  const claims = claim === undefined ? [] : [{ name: 'captures', persistentVolumeClaim: { claimName: claim } }];
  return {
    restartPolicy: 'Never',
    automountServiceAccountToken: false,
    // A Service with a name such as `lab` would otherwise set variables that start with LAB_.
    enableServiceLinks: false,
    terminationGracePeriodSeconds: GRACE_PERIOD_SECONDS,
    nodeSelector: { 'kubernetes.io/arch': image.arch },
    tolerations: ['not-ready', 'unreachable'].map((state) => ({
      key: `node.kubernetes.io/${state}`,
      operator: 'Exists',
      effect: 'NoExecute',
      tolerationSeconds: UNREACHABLE_TOLERATION_SECONDS,
    })),
    initContainers: [buildEngineContainer(settings)],
    containers: [buildTaskContainer(settings)],
    volumes: [
      { name: 'engine', emptyDir: {} },
      { name: 'data', emptyDir: {} },
      { name: 'input', secret: { secretName: getObjectName(id), defaultMode: 0o400 } },
      ...claims,
    ],
  };
}

function buildEngineContainer({ memoryMb }: JobSettings): IContainer {
  return {
    name: 'engine',
    image: ENGINE_IMAGE,
    // A native sidecar, so the pod finishes when the task does.
    restartPolicy: 'Always',
    args: ['dockerd', `--host=${ENGINE_ADDRESS}`],
    securityContext: { privileged: true },
    startupProbe: {
      exec: { command: ['docker', `--host=${ENGINE_ADDRESS}`, 'version'] },
      periodSeconds: 1,
      timeoutSeconds: 10,
      failureThreshold: 60,
    },
    resources: { requests: { cpu: CPUS_PER_TASK, memory: `${memoryMb}Mi` } },
    volumeMounts: [
      { name: 'engine', mountPath: '/engine' },
      { name: 'data', mountPath: '/var/lib/docker' },
    ],
  };
}

/** The volumes are below /run, where they are not in the way of the user's files. */
function buildTaskContainer({ id, image, claim }: JobSettings): IContainer {
  const args = ['task', `/run/input/${INPUT_KEY}`];
  const volumeMounts = [
    { name: 'engine', mountPath: '/run/engine' },
    { name: 'input', mountPath: '/run/input', readOnly: true },
  ];
  if (claim !== undefined) {
    args.push('--report', `/run/captures/${id}/$(POD_NAME)`);
    volumeMounts.push({ name: 'captures', mountPath: '/run/captures' });
  }
  return {
    name: TASK_CONTAINER,
    image: image.image,
    args,
    env: [
      { name: 'DOCKER_HOST', value: 'unix:///run/engine/docker.sock' },
      { name: 'POD_NAME', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } },
    ],
    // The pod's status then says why a task has no verdict.
    terminationMessagePolicy: 'FallbackToLogsOnError',
    resources: { requests: { cpu: '100m', memory: '256Mi' } },
    volumeMounts,
  };
}
