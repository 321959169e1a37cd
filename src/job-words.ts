import { environment, type FailureDescription, usage } from './failure-kinds.ts';
import { didYouMean } from './nearest.ts';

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
export const JOB_WORDS = {
  'no-job': (f: { why: string }) =>
    usage(
      `LAB_JOB is not a valid job: ${f.why}`,
      'set it to the output of `lab test --all --on array`, or to the path of a file with that output',
    ),
  'no-such-work': (f: { given: string; works: readonly string[] }) =>
    usage(`unknown task type "${f.given}"${didYouMean(f.given, f.works)}`, `task types: ${f.works.join(', ')}`),
  'no-task-index': (f: { names: readonly string[] }) =>
    usage(
      'the task index is not set',
      `the scheduler must set ${f.names.join(', ')} (from 0), or CI_NODE_INDEX and CI_NODE_TOTAL (from 1)`,
    ),
  'no-such-task': (f: { name: string; given: string; count: number }) =>
    usage(`${f.name}=${f.given} is not a valid task index`, `this job's task indexes range from 0 to ${f.count - 1}`),
  'not-with-on': (f: { flags: readonly string[] }) =>
    usage(
      `${f.flags.join(', ')} cannot be used with --on`,
      'remote tasks only have the bundled labs and images, and cannot access local files',
    ),
  'not-in-labs': (f: { argument: string }) =>
    usage(
      `${f.argument} is a local file, which other machines cannot access`,
      'with --on, specify labs from labs/ by name',
    ),
  'no-store-address': () =>
    usage(
      'invalid object store URL for captures',
      'use s3://BUCKET/PREFIX; a bucket name has 3 to 63 lower-case letters, digits, dots and hyphens',
    ),
  'no-store-variables': (f: { names: readonly string[] }) =>
    usage(
      `uploading captures requires ${f.names.join(' and ')}, which ${f.names.length === 1 ? 'is' : 'are'} missing or invalid`,
      'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; for a store other than AWS, also set AWS_ENDPOINT_URL to http(s)://HOST:PORT',
    ),
  'store-refuses': (f: { address: string; code: string }) =>
    environment(
      `the object store rejected ${f.address}: ${f.code}`,
      STORE_HINTS.find(([codes]) => codes.test(f.code))?.[1],
    ),
  'store-silent': (f: { at: string; why: string }) =>
    environment(
      `the object store at ${f.at} did not respond: ${f.why}`,
      'check AWS_ENDPOINT_URL; it must be reachable from every machine that runs labs',
    ),
  'captures-folder': (f: { why: string }) =>
    environment(`cannot use the capture folder: ${f.why}`, 'check LAB_CAPTURES'),
  'kubernetes-needs-registry': () =>
    usage(
      'pods pull their images from a registry, but none is configured',
      'set LAB_REGISTRY or run `lab config set registry HOST`, then run `lab images push`',
    ),
  'image-not-pushed-for-tasks': (f: { image: string; registry: string }) =>
    usage(
      `pods need ${f.image}, but there is no record that it was pushed to ${f.registry}`,
      'run `lab images build --all`, then `lab images push`',
    ),
  'no-kubectl': (f: { said: string }) =>
    environment(
      `cannot run \`kubectl\`: ${f.said}`,
      'install kubectl, which is used to reach the cluster; `--dry-run` works without it',
    ),
  'no-cluster': (f: { said: string }) =>
    environment(
      `\`kubectl\` cannot reach the cluster: ${f.said}`,
      'check the current context with `kubectl config get-contexts`',
    ),
  'cluster-forbids': (f: { said: string }) =>
    environment(`the cluster denied the request: ${f.said}`, 'check your permissions with `kubectl auth can-i --list`'),
  'cluster-refuses': (f: { said: string }) =>
    environment(
      `the cluster rejected the job, so nothing was started: ${f.said}`,
      "each pod runs its own container engine and must be privileged; `--engine socket` uses the host's engine instead",
    ),
  'job-gone': (f: { job: string }) => environment(`job ${f.job} was removed from the cluster while it was running`),
  'flag-does-not-fit': (f: { flag: string; place: string; fits: readonly string[] }) =>
    usage(
      `${f.flag} has no effect ${f.place === '' ? 'without --on' : `with ${f.place}`}`,
      `remove it, or use it with ${f.fits.join(' or ')}`,
    ),
  'attach-alone': () => usage('--attach follows an existing job and cannot be combined with lab names or --on array'),
  'no-such-job': (f: { job: string; place: string }) =>
    usage(
      `the ${f.place} has no job ${f.job}`,
      'a job is removed once its results have been reported or it is cancelled',
    ),
  'no-swarm': () =>
    environment(
      'the engine is not part of a swarm',
      'run `docker swarm init` to create one; it prints the join command for other machines',
    ),
  'no-swarm-manager': () =>
    environment(
      'the engine is a swarm worker, and only managers can schedule tasks',
      'point DOCKER_HOST at a manager, or promote this node with `docker node promote`',
    ),
  'no-room': (f: { cpus: number; memoryMb: number }) =>
    environment(
      `no ready swarm node has the ${f.cpus} CPUs and ${f.memoryMb} MB that a task requires`,
      'check the nodes with `docker node ls`',
    ),
  'machines-lack': (f: { troubles: readonly string[]; image: string }) =>
    environment(
      `some machines cannot run tasks, so nothing was started\n${f.troubles.join('\n')}`,
      `set LAB_REGISTRY and run \`lab images push\`, or copy ${f.image} and the other images to each machine with \`lab images save\` and \`load\`; to exclude a machine, run \`docker node update --availability drain NODE\``,
    ),
} satisfies Record<string, (facts: never) => FailureDescription>;
