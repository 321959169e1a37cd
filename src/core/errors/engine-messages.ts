import { environmentError, type FailureDescription, usageError } from './failure-kinds.ts';

/** The lab and node that a container belongs to. */
export interface ContainerOwner {
  readonly lab: string;
  /** Undefined for the lab's fabric. */
  readonly node: string | undefined;
}

const DOCTOR_HINT = 'run `lab doctor` to see what the engine supports';

const describeOwner = ({ lab, node }: ContainerOwner) =>
  node === undefined ? `the fabric of lab "${lab}"` : `node "${node}" of lab "${lab}"`;
const describeLinkLoss = ({ node }: ContainerOwner) => (node === undefined ? ', so all links are down' : '');
const getRestartHint = ({ node }: ContainerOwner) =>
  node === undefined ? 'run `lab up` to recreate the lab' : 'run `lab up` to restart it';
const formatLogsCommand = ({ lab, node }: ContainerOwner) => `\`lab logs ${[lab, node ?? []].flat().join(' ')}\``;

const formatConsole = (text: string) =>
  text
    .replace(/(Kernel panic[^\r\n]*).*/s, '$1')
    .trim()
    .split(/\r?\n/)
    .slice(-10)
    .map((line) => line && `\n    ${line}`)
    .join('');

function getConnectionHint(code: string, socketGroup: string | undefined): string {
  if (code === 'ENOENT')
    return 'start Docker or Podman, or set DOCKER_HOST to its socket; to install one, see https://docs.docker.com/engine/install/';
  if (code !== 'EACCES') return 'start the engine, or point DOCKER_HOST at another one';
  return socketGroup === undefined
    ? 'you may not use this socket; run as its owner, or point DOCKER_HOST at a rootless engine'
    : `the socket belongs to the group ${socketGroup}; join it with \`sudo usermod -aG ${socketGroup} $USER\` and log in again`;
}

/** The messages about the machine, its container engine and images. */
export const ENGINE_FAILURE_MESSAGES = {
  'link-setup-failed': (details: { output: string }) =>
    environmentError(`cannot create the lab's links: ${details.output}`, DOCTOR_HINT),
  'needs-real-time': (details: { lab: string; reason: string }) =>
    environmentError(
      `${details.lab} needs real time: ${details.reason}`,
      'use `--clock real`, or `--clock auto` to choose for each lab',
    ),
  'unhealthy-lab': (details: { lab: string; problem: string }) => ({
    kind: 'failed' as const,
    message: `${details.lab} fails without any fault: ${details.problem}`,
    hint: `run \`lab test ${details.lab}\` for a diagnosis`,
  }),
  'seed-in-real-time': () => usageError('a seed cannot repeat a run in real time', 'use `--clock virtual`'),
  'virtual-lab-shared': (details: { lab: string }) =>
    usageError(
      `a lab in virtual time exists only during its test, so ${details.lab} can neither be running before nor be kept`,
      `omit --keep, and run \`lab down ${details.lab}\` or test a copy with --name`,
    ),
  'guest-exited': (details: { console: string }) =>
    environmentError(`the guest with virtual time has exited${formatConsole(details.console)}`, 'use `--clock real`'),
  'guest-stalled': (details: { timeoutMs: number; console: string }) =>
    environmentError(
      `the guest with virtual time did not advance by a second in ${details.timeoutMs / 1000} s of real time${formatConsole(details.console)}`,
      'a program that never sleeps stops the virtual clock; see the logs in the report, or use `--clock real`',
    ),
  'kernel-not-usable': (details: { node: string; kernel: string; reason: string }) =>
    environmentError(
      `node "${details.node}" needs kernel ${details.kernel}, which does not work on this engine: ${details.reason}`,
      '`lab doctor` shows every kernel; `--kernel auto` chooses one that works',
    ),
  'kernel-feature-unavailable': (details: { node: string; key: string; reason: string; wanted: string }) =>
    environmentError(
      `node "${details.node}" uses \`${details.key}\`, which does not work on this engine: ${details.reason}`,
      details.wanted,
    ),
  'no-usable-kernel': (details: { node?: string | undefined; reasons: readonly string[]; wanted: readonly string[] }) =>
    environmentError(
      `no available kernel can ${details.node === undefined ? 'run a director' : `meet the requirements of "${details.node}"`} (${details.reasons.join('; ')})`,
      details.wanted.join('; '),
    ),
  'capture-refused': (details: { output: string }) =>
    usageError(`cannot start the capture: ${details.output}`, 'see pcap-filter(7) for filters'),
  'no-driver': (details: { driver: string; reason: string }) =>
    environmentError(
      `driver ${details.driver} is not available: ${details.reason}`,
      '`lab doctor` shows every driver and kernel',
    ),
  'custom-build-unavailable': (details: { program: string; reason: string }) =>
    environmentError(
      `the custom build of ${details.program} is not available: ${details.reason}`,
      'omit it to use the FRR bundled in the node image',
    ),
  'invalid-docker-host': (details: { reason: string }) =>
    environmentError(
      `invalid DOCKER_HOST: ${details.reason}`,
      'set it to unix:///PATH, tcp://HOST:PORT or ssh://[USER@]HOST',
    ),
  'no-context': (details: { name: string; source: string }) =>
    environmentError(
      `no endpoint found for Docker context "${details.name}" (set in ${details.source})`,
      '`docker context ls` lists contexts; DOCKER_HOST takes precedence over them',
    ),
  'no-ssh': (details: { address: string; output: string }) =>
    environmentError(
      `cannot reach the engine at ${details.address} over SSH: ${details.output}`,
      'check that `ssh` can connect and that the server allows socket forwarding (AllowStreamLocalForwarding)',
    ),
  'no-engine': (details: { address: string; code: string; socketGroup?: string | undefined }) =>
    environmentError(
      `cannot connect to the container engine at ${details.address} (${details.code})`,
      getConnectionHint(details.code, details.socketGroup),
    ),
  'no-port': (details: { port: number; code: string }) =>
    environmentError(
      `cannot listen on port ${details.port} (${details.code})`,
      'choose another --port, or omit it to use a free one',
    ),
  'no-exit-code': () =>
    environmentError("the container engine did not report a command's exit code", 'the machine may be overloaded'),
  'image-not-built': (details: { image: string; output: string; isCustom?: boolean }) =>
    environmentError(
      `failed to build image ${details.image}: ${details.output}`,
      details.isCustom
        ? 'the image includes a custom build; fix it or specify another one'
        : 'the build needs a Debian mirror; run `lab images build --all --verbose` for the full log, or import images from another machine with `lab images load`',
    ),
  'disk-full': (details: { output: string }) =>
    environmentError(
      `the engine's disk is full: ${details.output}`,
      '`docker system df` shows disk usage; `lab images prune` removes images of other versions',
    ),
  'invalid-registry': (details: { given: string }) =>
    usageError(
      `invalid registry name "${details.given}"`,
      'LAB_REGISTRY and --registry take HOST[:PORT][/FOLDER] without http://, such as registry.example.org/team or 127.0.0.1:5000',
    ),
  'no-registry': (details: { command: string }) =>
    usageError(
      'no registry specified',
      `lab images ${details.command} --registry HOST[:PORT][/FOLDER], or set LAB_REGISTRY`,
    ),
  'no-image-record': (details: { file: string; reason: string }) =>
    environmentError(
      `cannot read the image digest file ${details.file}: ${details.reason}`,
      'it is written by `lab images push`; set LAB_PUSHED to use another file',
    ),
  'image-verification-failed': (details: { image: string; reason: string }) =>
    environmentError(
      `${details.image} failed verification: ${details.reason}`,
      'the tag was overwritten or the digest file is out of date; run `lab images push` on a trusted machine to update both',
    ),
  'images-not-pulled': (details: { registry: string; reasons: readonly string[] }) =>
    environmentError(
      `some images could not be pulled from ${details.registry}:\n${details.reasons.join('\n')}`,
      'run `lab images build` to build them locally',
    ),
  'image-not-pushed': (details: { image: string; output: string }) =>
    environmentError(
      `failed to push ${details.image}: ${details.output}`,
      'a registry without TLS must be on 127.0.0.1 or configured as an insecure registry; use `docker login` to store credentials',
    ),
  'image-file': (details: { file: string; reason: string }) =>
    usageError(
      `cannot load ${details.file}: ${details.reason}`,
      'create the file with `lab images save FILE`, using the same version of lvslab',
    ),
  'no-images': () => environmentError('no lvslab images found in the engine', 'run `lab images build` to build them'),
  'no-base-image': () =>
    environmentError(
      'cannot pull the base image, and cannot build it because mmdebstrap is not installed',
      'on Debian or Ubuntu, as root: apt-get install mmdebstrap debian-archive-keyring',
    ),
  'base-image-not-built': (details: { output: string }) =>
    environmentError(
      `failed to build the base image: ${details.output}`,
      'a Debian mirror must be reachable, and mmdebstrap must run as root',
    ),

  // Engine errors, described in terms of the lab.
  'container-gone': (details: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(details.owner)} no longer exists: its container was removed${describeLinkLoss(details.owner)}`,
      `${getRestartHint(details.owner)}; \`lab ls\` lists running labs`,
    ),
  'container-exited': (details: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(details.owner)} is not running: its container has exited${describeLinkLoss(details.owner)}`,
      `${getRestartHint(details.owner)}; ${formatLogsCommand(details.owner)} shows its last output`,
    ),
  'container-paused': (details: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(details.owner)} is paused`,
      `run \`lab heal ${details.owner.lab}\` if a fault paused it, or \`docker unpause\` if it was paused manually`,
    ),
  'container-removing': (details: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(details.owner)} is being removed`,
      'the lab may be shutting down; `lab ls` lists running labs',
    ),
  'engine-access-denied': (details: { output: string; owner?: ContainerOwner | undefined }) =>
    environmentError(
      `the container engine denied a request${details.owner === undefined ? '' : ` for ${describeOwner(details.owner)}`}: ${details.output}`,
      'ask its administrator for permission to create, start, exec into and remove containers, or point DOCKER_HOST at another engine',
    ),
  'engine-request-failed': (details: { status: number; output: string; owner?: ContainerOwner | undefined }) =>
    details.owner === undefined
      ? environmentError(`the container engine returned status ${details.status}: ${details.output}`)
      : environmentError(
          `the container engine returned status ${details.status} for ${describeOwner(details.owner)}: ${details.output}`,
          DOCTOR_HINT,
        ),
} satisfies Record<string, (details: never) => FailureDescription>;
