import { environment, type FailureWords, usage } from './failure-kinds.ts';
import { didYouMean } from './nearest.ts';

/** Hints for S3 error codes. */
const STORE_HINTS: readonly (readonly [RegExp, string])[] = [
  [/^NoSuchBucket$/, 'create the bucket, or name another one'],
  [/Redirect|^AuthorizationHeaderMalformed$/, 'AWS_REGION must be the region of the bucket'],
  [/^RequestTimeTooSkewed$/, 'set the clock of the machine'],
  [/^AccessDenied$/, 'allow the owner of AWS_ACCESS_KEY_ID to write there'],
  [/Key|Signature|Token/, 'check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN'],
  [/./, 'look whether AWS_ENDPOINT_URL names the store, and what the store itself says'],
];

/** Failure messages for distributed jobs. */
export const JOB_WORDS = {
  'no-job': (f: { why: string }) =>
    usage(
      `LAB_JOB is no job: ${f.why}`,
      'it holds what `lab test --all --on array` prints, or names a file that has it',
    ),
  'no-such-work': (f: { given: string; works: readonly string[] }) =>
    usage(`there is no work "${f.given}" of a task${didYouMean(f.given, f.works)}`, `works: ${f.works.join(', ')}`),
  'no-task-index': (f: { names: readonly string[] }) =>
    usage(
      'nothing says which task of the job this is',
      `a scheduler sets ${f.names.join(', ')} (from 0), or CI_NODE_INDEX and CI_NODE_TOTAL (from 1)`,
    ),
  'no-such-task': (f: { name: string; given: string; count: number }) =>
    usage(`${f.name}=${f.given} names no task`, `the job has ${f.count}, from 0 to ${f.count - 1}`),
  'not-with-on': (f: { flags: readonly string[] }) =>
    usage(
      `${f.flags.join(', ')} cannot be given with --on`,
      'a task has the labs and images of the project only; what is a file of this machine it does not have',
    ),
  'not-in-labs': (f: { argument: string }) =>
    usage(
      `${f.argument} is a file of this machine, which other machines do not have`,
      'with --on, labs are folders of the project’s labs/, by their names',
    ),
  'no-store-address': () =>
    usage(
      'the address of the store for captures is malformed',
      'it is s3://BUCKET/PREFIX; a bucket has 3 to 63 lower-case letters, digits, dots and hyphens',
    ),
  'no-store-variables': (f: { names: readonly string[] }) =>
    usage(
      `a store for captures needs ${f.names.join(' and ')}, which ${f.names.length === 1 ? 'is' : 'are'} not set or malformed`,
      'AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY hold the credentials; AWS_ENDPOINT_URL is http(s)://HOST:PORT, and not set for AWS itself',
    ),
  'store-refuses': (f: { address: string; code: string }) =>
    environment(`the store refuses ${f.address}: ${f.code}`, STORE_HINTS.find(([codes]) => codes.test(f.code))?.[1]),
  'store-silent': (f: { at: string; why: string }) =>
    environment(
      `the store at ${f.at} does not answer: ${f.why}`,
      'AWS_ENDPOINT_URL names it; machines that test labs must reach it',
    ),
  'captures-folder': (f: { why: string }) =>
    environment(`the folder for captures cannot be used: ${f.why}`, 'LAB_CAPTURES names it'),
  'kubernetes-needs-registry': () =>
    usage(
      'pods take their images from a registry, and none is named',
      'set LAB_REGISTRY, or `lab config set registry HOST`; `lab images push` fills it',
    ),
  'image-not-pushed-for-tasks': (f: { image: string; registry: string }) =>
    usage(
      `pods take ${f.image} from ${f.registry}, and nothing records that it was pushed there`,
      '`lab images build --all` makes it, `lab images push` pushes it',
    ),
  'no-kubectl': (f: { said: string }) =>
    environment(
      `\`kubectl\` does not run: ${f.said}`,
      'install it: jobs reach a cluster the way it does; `--dry-run` needs none',
    ),
  'no-cluster': (f: { said: string }) =>
    environment(`no cluster answers \`kubectl\`: ${f.said}`, '`kubectl config get-contexts` shows which one it asks'),
  'cluster-forbids': (f: { said: string }) =>
    environment(`the cluster refuses: ${f.said}`, '`kubectl auth can-i --list` shows what you may do there'),
  'cluster-refuses': (f: { said: string }) =>
    environment(
      `the cluster refuses the job, and nothing was started: ${f.said}`,
      'a pod has an engine of its own, which must be privileged, or with `--engine socket` that of its machine',
    ),
  'job-gone': (f: { job: string }) => environment(`job ${f.job} was removed from the cluster while it ran`),
  'flag-does-not-fit': (f: { flag: string; place: string; fits: readonly string[] }) =>
    usage(
      `${f.flag} has no effect ${f.place === '' ? 'without --on' : `with ${f.place}`}`,
      `leave it out; it goes with ${f.fits.join(' or ')}`,
    ),
  'attach-alone': () => usage('--attach takes up a job as it is: no labs with it, and no --on array'),
  'no-such-job': (f: { job: string; place: string }) =>
    usage(`the ${f.place} has no job ${f.job}`, 'a job is gone when its verdicts were told, or when it was cancelled'),
  'no-swarm': () =>
    environment(
      'the engine belongs to no swarm',
      '`docker swarm init` makes one of this machine, and prints what others run to join it',
    ),
  'no-swarm-manager': () =>
    environment(
      'the engine is a worker of its swarm, and workers cannot hand out tasks',
      'name a manager in DOCKER_HOST, or make this machine one: `docker node promote`',
    ),
  'no-room': (f: { cpus: number; memoryMb: number }) =>
    environment(
      `no machine of the swarm is ready and has ${f.cpus} CPUs and ${f.memoryMb} MB for a task`,
      '`docker node ls` shows which are ready',
    ),
  'machines-lack': (f: { troubles: readonly string[]; image: string }) =>
    environment(
      `not every machine can take tasks; nothing was started\n${f.troubles.join('\n')}`,
      `with LAB_REGISTRY, machines take images from there (\`lab images push\` first); without, give each ${f.image} and the others by \`lab images save\` and \`load\`; \`docker node update --availability drain NODE\` leaves one out`,
    ),
} satisfies Record<string, (facts: never) => FailureWords>;
