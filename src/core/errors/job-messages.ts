import { didYouMean } from '../text/suggest.ts';
import { environmentError, type FailureDescription, usageError } from './failure-kinds.ts';

/** Hints for S3 error codes. */
const STORE_HINTS: readonly (readonly [RegExp, string])[] = [
  [/^NoSuchBucket$/, 'create the bucket, or specify another one'],
  [/Redirect|^AuthorizationHeaderMalformed$/, 'AWS_REGION must be the region of the bucket'],
  [/^RequestTimeTooSkewed$/, 'correct the system clock'],
  [/^AccessDenied$/, 'grant write access to the owner of AWS_ACCESS_KEY_ID'],
  [/Key|Signature|Token/, 'check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN'],
  [/./, "check AWS_ENDPOINT_URL and the object store's logs"],
];

/** Failure messages for distributed jobs. */
export const JOB_FAILURE_MESSAGES = {
  'no-job': (details: { reason: string }) =>
    usageError(
      `LAB_JOB is not a valid job: ${details.reason}`,
      'set it to the output of `lab test --all --on array`, or to the path of a file with that output',
    ),
  'unknown-task-action': (details: { given: string; taskTypes: readonly string[] }) =>
    usageError(
      `unknown action "${details.given}"${didYouMean(details.given, details.taskTypes)}`,
      `valid actions: ${details.taskTypes.join(', ')}`,
    ),
  'no-task-index': (details: { names: readonly string[] }) =>
    usageError(
      'the task index is not set',
      `the scheduler must set ${details.names.join(', ')} (from 0), or CI_NODE_INDEX and CI_NODE_TOTAL (from 1)`,
    ),
  'no-such-task': (details: { name: string; given: string; count: number }) =>
    usageError(
      `${details.name}=${details.given} is not a valid task index`,
      `this job's task indexes range from 0 to ${details.count - 1}`,
    ),
  'flag-not-supported-remotely': (details: { flags: readonly string[] }) =>
    usageError(
      `${details.flags.join(', ')} cannot be used with --on`,
      'remote tasks only have the bundled labs and images, and cannot access local files',
    ),
  'lab-not-available-remotely': (details: { argument: string }) =>
    usageError(
      `${details.argument} is a local file, which other machines cannot access`,
      'with --on array, specify labs in labs/ by name; Swarm and Kubernetes tasks have only the bundled labs (--bundled)',
    ),
  'no-store-address': () =>
    usageError(
      'invalid object store URL for captures',
      'use s3://BUCKET/PREFIX; a bucket name has 3 to 63 lower-case letters, digits, dots and hyphens',
    ),
  'no-store-variables': (details: { names: readonly string[] }) =>
    usageError(
      `uploading captures requires ${details.names.join(' and ')}, which ${details.names.length === 1 ? 'is' : 'are'} missing or invalid`,
      'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; for a store other than AWS, also set AWS_ENDPOINT_URL to http(s)://HOST:PORT',
    ),
  'store-request-failed': (details: { address: string; code: string }) =>
    environmentError(
      `the object store rejected ${details.address}: ${details.code}`,
      STORE_HINTS.find(([codes]) => codes.test(details.code))?.[1],
    ),
  'store-unreachable': (details: { endpoint: string; reason: string }) =>
    environmentError(
      `the object store at ${details.endpoint} did not respond: ${details.reason}`,
      'check AWS_ENDPOINT_URL; it must be reachable from every machine that runs labs',
    ),
  'captures-folder': (details: { reason: string }) =>
    environmentError(`cannot use the capture folder: ${details.reason}`, 'check LAB_CAPTURES'),
  'kubernetes-needs-registry': () =>
    usageError(
      'pods pull their images from a registry, but none is configured',
      'set LAB_REGISTRY, then run `lab images push`',
    ),
  'image-not-pushed-for-tasks': (details: { image: string; registry: string }) =>
    usageError(
      `pods need ${details.image}, but there is no record that it was pushed to ${details.registry}`,
      'run `lab images build --all`, then `lab images push`',
    ),
  'no-kubectl': (details: { output: string }) =>
    environmentError(
      `cannot run \`kubectl\`: ${details.output}`,
      'install kubectl, which is used to reach the cluster; `--dry-run` works without it',
    ),
  'no-cluster': (details: { output: string }) =>
    environmentError(
      `\`kubectl\` cannot reach the cluster: ${details.output}`,
      'check the current context with `kubectl config get-contexts`',
    ),
  'cluster-access-denied': (details: { output: string }) =>
    environmentError(
      `the cluster denied the request: ${details.output}`,
      'check your permissions with `kubectl auth can-i --list`',
    ),
  'cluster-rejected-job': (details: { output: string }) =>
    environmentError(
      `the cluster rejected the job, so nothing was started: ${details.output}`,
      "each pod runs its own container engine and must be privileged; `--engine socket` uses the host's engine instead",
    ),
  'job-gone': (details: { job: string }) =>
    environmentError(`job ${details.job} was removed from the cluster while it was running`),
  'flag-not-applicable': (details: { flag: string; target: string; validTargets: readonly string[] }) =>
    usageError(
      `${details.flag} has no effect ${details.target === '' ? 'without --on' : `with ${details.target}`}`,
      `remove it, or use it with ${details.validTargets.join(' or ')}`,
    ),
  'attach-conflict': () =>
    usageError('--attach follows an existing job and cannot be combined with lab names or --on array'),
  'no-such-job': (details: { job: string; target: string }) =>
    usageError(
      `the ${details.target} has no job ${details.job}`,
      'a job is removed once its results have been reported or it is cancelled',
    ),
  'no-swarm': () =>
    environmentError(
      'the engine is not part of a swarm',
      'run `docker swarm init` to create one; it prints the join command for other machines',
    ),
  'no-swarm-manager': () =>
    environmentError(
      'the engine is a swarm worker, and only managers can schedule tasks',
      'point DOCKER_HOST at a manager, or promote this node with `docker node promote`',
    ),
  'insufficient-resources': (details: { cpus: number; memoryMb: number }) =>
    environmentError(
      `no ready swarm node has the ${details.cpus} CPUs and ${details.memoryMb} MB that a task requires`,
      'check the nodes with `docker node ls`',
    ),
  'preflight-failed': (details: { problems: readonly string[]; image: string }) =>
    environmentError(
      `some machines cannot run tasks, so nothing was started\n${details.problems.join('\n')}`,
      `set LAB_REGISTRY and run \`lab images push\`, or copy ${details.image} and the other images to each machine with \`lab images save\` and \`load\`; to exclude a machine, run \`docker node update --availability drain NODE\``,
    ),
} satisfies Record<string, (details: never) => FailureDescription>;
