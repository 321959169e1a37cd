import { didYouMean } from '../text/suggest.ts';
import { environmentError, type FailureCategory, type FailureDescription, usageError } from './failure-kinds.ts';
import { JOB_FAILURE_MESSAGES } from './job-messages.ts';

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

/** The message and hint for every failure reason. All failure text is defined here. */
const FAILURE_MESSAGES = {
  // Invalid user input.
  'invalid-lab-name': (facts: { name: string }) =>
    usageError(
      `invalid lab name "${facts.name}"`,
      'use up to 41 lower-case letters, digits and hyphens, starting with a letter',
    ),
  'no-lab-file': (facts: { path: string }) =>
    usageError(
      `no lab file found at ${facts.path}`,
      'specify a lab.yaml file, a folder that contains one, or the name of a lab in labs/',
    ),
  'no-such-lab': (facts: { name: string; labs: readonly string[]; localPath?: string }) =>
    facts.localPath === undefined
      ? usageError(
          `unknown lab "${facts.name}"${didYouMean(facts.name, facts.labs)}`,
          `available labs: ${facts.labs.join(', ') || 'none'}`,
        )
      : usageError(
          `lab "${facts.name}" not found in labs/; did you mean ${facts.localPath}?`,
          'an argument is only treated as a path if it contains a slash',
        ),
  'invalid-lab-file': (facts: { diagnostics: string; summary: string }) => usageError(facts.diagnostics, facts.summary),
  'no-lab-specified': (facts: { command: 'test' | 'down' }) =>
    usageError(
      'no lab specified',
      `use \`lab ${facts.command} NAME\` or \`lab ${facts.command} --all\`${facts.command === 'down' ? '; `lab ls` lists running labs' : ''}`,
    ),
  'all-with-lab-names': () => usageError('--all cannot be combined with lab names'),
  'conflicting-kernel-versions': () =>
    usageError('--matrix kernel=VERSION and --matrix qemu both specify kernel versions', 'use only one of them'),
  'name-with-multiple-labs': () =>
    usageError('--name can only be used with a single lab', 'several labs cannot share one name'),
  'no-repository': (facts: { folder: string; output: string }) =>
    usageError(
      `${facts.folder} is not a git repository: ${facts.output}`,
      "specify the program's repository with --repo",
    ),
  'uncommitted-changes': (facts: { folder: string; files: readonly string[] }) =>
    usageError(
      `${facts.folder} has uncommitted changes: ${facts.files.map((file) => file.trim()).join(', ')}`,
      'commit or stash them first, because bisecting checks out other commits',
    ),
  'bisect-in-progress': (facts: { folder: string }) =>
    usageError(`a git bisect is already in progress in ${facts.folder}`, 'run `git bisect reset` to end it'),
  'bisect-failed': (facts: { folder: string; output: string }) =>
    usageError(`git cannot bisect ${facts.folder}: ${facts.output}`),
  'bisect-build-unused': (facts: { lab: string }) =>
    usageError(
      `no node in ${facts.lab} uses the build that is being bisected`,
      'specify the build output with --keepalived, --frr, --dpvs or --qemu; it does not have to exist yet',
    ),
  'no-such-check': (facts: {
    lab: string;
    check: string;
    suggestion?: string | undefined;
    available: readonly string[];
  }) =>
    usageError(
      `no step of ${facts.lab} has check ${facts.check}${facts.suggestion === undefined ? '' : `; did you mean ${facts.suggestion}?`}`,
      `available checks: ${facts.available.join(', ')}; use \`up\` for lab start-up`,
    ),
  'bisect-lab-running': (facts: { lab: string }) =>
    usageError(
      `lab ${facts.lab} is already running and would not use the new builds`,
      `run \`lab down ${facts.lab}\`, or test a separate instance with --name`,
    ),
  'duplicate-lab': (facts: { lab: string }) => usageError(`lab "${facts.lab}" is specified twice`),
  'conflicting-formats': () => usageError('--svg and --mermaid cannot be used together'),
  'incompatible-options': (facts: { reason: string }) => usageError(`incompatible options: ${facts.reason}`),
  'bad-setting': (facts: { name: string; reason: string }) => usageError(`cannot set ${facts.name}: ${facts.reason}`),
  disposed: (facts: { lab: string }) =>
    usageError(`the Lab object for "${facts.lab}" has been disposed`, 'get a new one with Lab.up or Lab.running'),
  'no-command': (facts: { node: string }) =>
    usageError(`no command specified for node "${facts.node}"`, "lab.exec('client', 'ip', 'addr')"),
  'no-access': (facts: { path: string; output: string }) =>
    environmentError(
      `${facts.path}: ${facts.output}`,
      'check the permissions and free disk space, or choose another location',
    ),
  'file-exists': (facts: { file: string }) =>
    usageError(`${facts.file} already exists`, 'nothing was changed; choose another name or --dir'),
  'cannot-replay': (facts: { folder: string; reason: string }) =>
    usageError(
      `cannot replay ${facts.folder}: ${facts.reason}`,
      'specify a complete folder created by `lab test --report` with this version of lvslab',
    ),
  'no-report': (facts: { path: string; reason: string }) =>
    usageError(
      `${facts.path} is not a report: ${facts.reason}`,
      'specify a folder created by `lab test --report` or `lab measure --report`, or a file with --json output',
    ),
  'unknown-shell': (facts: { shell: string; shells: readonly string[] }) =>
    usageError(
      facts.shell === '' ? 'cannot detect the shell from $SHELL' : `completion is not available for ${facts.shell}`,
      `use --shell with one of ${facts.shells.join(', ')}`,
    ),
  'no-page': (facts: { folder: string }) =>
    usageError(
      `${facts.folder} has no report.html: the report was written without an HTML page`,
      'the same results are in results.json and junit.xml',
    ),
  'no-manual': (facts: { folder: string }) =>
    usageError(
      `manual not found in ${facts.folder}`,
      'run `npm run docs` in a clone to build it; `lab --help` lists every command',
    ),
  'no-docs-page': (facts: { page: string; pages: readonly string[] }) =>
    usageError(
      `the manual has no page "${facts.page}"${didYouMean(facts.page, facts.pages)}`,
      'run `lab docs` to open and search the manual',
    ),
  'reports-differ': (facts: { reason: string }) =>
    usageError(
      `these reports are not from the same run: ${facts.reason}`,
      'every machine must use the same labs, the same N in --shard I/N, and the same --durations',
    ),
  'folder-not-empty': (facts: { folder: string }) =>
    usageError(`${facts.folder} is not empty`, 'nothing was written; specify a new folder with --out'),
  'no-durations': (facts: { path: string; reason: string }) =>
    usageError(
      `${facts.path} has no durations: ${facts.reason}`,
      'specify a report folder, or a durations.json written by `lab report merge`',
    ),
  'nothing-to-test': (facts: { lab: string; measurements: number }) =>
    facts.measurements > 0
      ? usageError(
          `nothing to test: the scenario of "${facts.lab}" only has measurements, which cannot fail`,
          'set a limit such as `outage: 5s`, or use `lab measure`',
        )
      : usageError(
          `nothing to test: the scenario of "${facts.lab}" has no checks`,
          'add a step to `scenario`, or use `lab up` to start the lab without testing it',
        ),
  'no-labs-selected': (facts: { reason: string }) => usageError(`nothing to test: ${facts.reason}`),
  'stale-lab': (facts: { lab: string; file: string; changed: readonly string[]; upCommand: string }) =>
    usageError(
      `the running lab "${facts.lab}" differs from ${facts.file}: ${facts.changed.join(', ')}`,
      `nothing was tested; run \`${facts.upCommand} --recreate\` or \`lab down ${facts.lab}\`, then test again`,
    ),
  'nothing-matches': (facts: { pattern: string; labs: number }) =>
    usageError(
      `--grep ${facts.pattern} matches no step of ${facts.labs === 1 ? 'the lab' : `the ${facts.labs} labs`}`,
      'the pattern is matched case-insensitively against LAB STEP and LAB STEP ID SUBJECT, as printed by `lab test`',
    ),
  'durations-without-shard': () =>
    usageError('--durations requires --shard', 'lab test --all --shard 1/4 --durations FOLDER'),
  'too-few-runs': () => usageError('--runs must be at least 1'),
  'flows-out-of-range': (facts: { flows: number; max: number }) =>
    usageError(`--flows must be between 1 and ${facts.max}, got ${facts.flows}`),
  'invalid-fault': (facts: { diagnostic: string }) =>
    usageError(facts.diagnostic, '`lab fault` lists every kind of fault'),
  'no-service': (facts: { lab: string; service: string | undefined }) =>
    usageError(
      facts.service === undefined
        ? `lab "${facts.lab}" has no service`
        : `lab "${facts.lab}" has no service "${facts.service}"`,
      'the impact of a fault is measured at the clients of a service',
    ),
  'nothing-to-explain': (facts: { lab: string; requested: string | undefined; names: readonly string[] }) =>
    facts.requested === undefined
      ? usageError(`lab "${facts.lab}" has no service and no SNAT rule`, 'run `lab graph` to see its topology')
      : usageError(
          `lab "${facts.lab}" has no service or SNAT rule "${facts.requested}"${didYouMean(facts.requested, facts.names)}`,
          `available: ${facts.names.join(', ') || 'none'}`,
        ),
  'no-client': (facts: { lab: string; client: string; clients: readonly string[] }) =>
    usageError(
      `lab "${facts.lab}" has no client "${facts.client}"${didYouMean(facts.client, facts.clients)}`,
      `available clients: ${facts.clients.join(', ')}`,
    ),
  'no-node': (facts: { lab: string; node: string; nodes: readonly string[] }) =>
    usageError(
      `lab "${facts.lab}" has no node "${facts.node}"${didYouMean(facts.node, facts.nodes)}`,
      `available nodes: ${facts.nodes.join(', ')}`,
    ),
  'node-not-replaceable': (facts: { lab: string; node: string; reason: string }) =>
    usageError(
      `cannot replace ${facts.node} of lab "${facts.lab}" with a container: ${facts.reason}`,
      'a container can only replace a real server or client that has nothing but interfaces, addresses and routes',
    ),
  'container-not-listening': (facts: { node: string; port: string; service: string }) =>
    usageError(
      `the container for ${facts.node} is not listening on port ${facts.port}, which service ${facts.service} forwards to`,
      "make it listen on that port on 0.0.0.0, or change the real server's port in the lab file",
    ),
  'too-many-containers': (facts: { lab: string; kind: 'realserver' | 'client'; nodes: readonly string[] }) =>
    usageError(
      `lab "${facts.lab}" has no ${facts.kind === 'client' ? 'client' : 'real server'} left for another container`,
      `it has ${facts.nodes.join(', ') || 'none'}; use \`lab init\` to create a lab with as many as you need`,
    ),
  'no-device': (facts: { node: string; device: string; devices: readonly string[]; segments: readonly string[] }) =>
    usageError(
      `node "${facts.node}" has no device "${facts.device}"${didYouMean(facts.device, [...facts.devices, ...facts.segments])}`,
      `available devices: ${facts.devices.join(', ')}; segments: ${facts.segments.join(', ')}`,
    ),

  // The running lab is not in the state that the command needs.
  'lab-not-running': (facts: { name: string; running: readonly string[] }) =>
    usageError(
      `lab "${facts.name}" is not running${didYouMean(facts.name, facts.running)}`,
      facts.running.length > 0 ? `running: ${facts.running.join(', ')}` : `run \`lab up ${facts.name}\` to start it`,
    ),
  'lab-broken': (facts: { name: string; description: string | undefined; hint: string | undefined }) =>
    usageError(`lab "${facts.name}" is broken: ${facts.description}`, facts.hint),
  'lab-changed': (facts: { lab: string; changed: readonly string[]; upCommand: string }) =>
    usageError(
      `the lab file of "${facts.lab}" has changed since the lab was started: ${facts.changed.join(', ')}`,
      `nothing was changed; run \`${facts.upCommand} --recreate\` to recreate the lab`,
    ),
  'nodes-not-running': (facts: { lab: string; nodes: readonly string[]; upCommand: string }) =>
    usageError(
      `some nodes of lab "${facts.lab}" are not running: ${facts.nodes.join(', ')}`,
      `run \`${facts.upCommand}\` to restart them`,
    ),
  'node-gone': (facts: { lab: string; node: string }) =>
    usageError(
      `node "${facts.node}" of lab "${facts.lab}" has no container: it was removed or has not been created yet`,
      `\`lab inspect ${facts.lab}\` shows what is broken, and how to repair it`,
    ),
  'node-exited': (facts: { lab: string; node: string; upCommand: string }) =>
    usageError(`node "${facts.node}" of lab "${facts.lab}" has exited`, `run \`${facts.upCommand}\` to restart it`),
  'lab-starting': (facts: { lab: string; holder: string }) =>
    environmentError(
      `lab "${facts.lab}" is being started by ${facts.holder}`,
      `wait for it, or stop it with \`lab down ${facts.lab}\``,
    ),
  'taken-down': (facts: { lab: string; activity: 'started' | 'tested' }) =>
    environmentError(
      `${facts.lab} was taken down while it was being ${facts.activity}`,
      'try again; use a unique `--name` to avoid conflicts with other runs',
    ),
  'removal-failed': (facts: { lab: string }) =>
    environmentError(
      `cannot remove lab "${facts.lab}": its containers keep reappearing`,
      'another `lab up` may be running',
    ),
  'fabric-exited': () =>
    environmentError("the lab's fabric container exited", '`lab inspect` shows what is left of the lab'),
  'undo-failed': (facts: {
    lab: string;
    remaining: readonly string[];
    cause?: { message: string; kind: FailureCategory };
  }) => ({
    kind: facts.cause?.kind ?? 'environment',
    message: `${facts.cause === undefined ? '' : `${facts.cause.message}; `}could not undo changes in ${facts.lab}: ${facts.remaining.join('; ')}`,
    hint: `run \`lab heal ${facts.lab}\` to undo them, or \`lab fault ${facts.lab}\` to list them`,
  }),
  'nodes-not-up': (facts: {
    nodes: readonly string[];
    output: string;
    reason?: string | undefined;
  }): FailureDescription => ({
    kind: 'failed',
    message: `nodes failed to start: ${facts.nodes.join('; ')}\n${facts.output}`,
    hint: facts.reason ?? "see the output above, fix the node's setup script or configuration, and try again",
  }),
  'link-setup-failed': (facts: { output: string }) =>
    environmentError(`cannot create the lab's links: ${facts.output}`, DOCTOR_HINT),
  'link-mismatch': (facts: { problems: readonly string[] }) =>
    environmentError(`the links do not match the lab definition: ${facts.problems.join('; ')}`),
  'no-capture': (facts: { segment: string; output: string }) =>
    environmentError(`cannot capture on segment ${facts.segment}: ${facts.output || 'tcpdump printed nothing'}`),
  'observation-failed': (facts: { message: string; hint?: string | undefined }) =>
    environmentError(facts.message, facts.hint),
  'command-limit-exceeded': (facts: { violation: string }) =>
    environmentError(`a command in a container ${facts.violation}`),

  // Limits of the machine and its engine.
  'kernel-not-usable': (facts: { node: string; kernel: string; reason: string }) =>
    environmentError(
      `node "${facts.node}" needs kernel ${facts.kernel}, which does not work on this engine: ${facts.reason}`,
      '`lab doctor` shows every kernel; `--kernel auto` chooses one that works',
    ),
  'kernel-feature-unavailable': (facts: { node: string; key: string; reason: string; wanted: string }) =>
    environmentError(
      `node "${facts.node}" uses \`${facts.key}\`, which does not work on this engine: ${facts.reason}`,
      facts.wanted,
    ),
  'no-usable-kernel': (facts: { node?: string | undefined; reasons: readonly string[]; wanted: readonly string[] }) =>
    environmentError(
      `no available kernel can ${facts.node === undefined ? 'run a director' : `meet the requirements of "${facts.node}"`} (${facts.reasons.join('; ')})`,
      facts.wanted.join('; '),
    ),
  'capture-refused': (facts: { output: string }) =>
    usageError(`cannot start the capture: ${facts.output}`, 'see pcap-filter(7) for filters'),
  'no-driver': (facts: { driver: string; reason: string }) =>
    environmentError(
      `driver ${facts.driver} is not available: ${facts.reason}`,
      '`lab doctor` shows every driver and kernel',
    ),
  'custom-build-unavailable': (facts: { program: string; reason: string }) =>
    environmentError(
      `the custom build of ${facts.program} is not available: ${facts.reason}`,
      'omit it to use the FRR bundled in the node image',
    ),
  'invalid-docker-host': (facts: { reason: string }) =>
    environmentError(
      `invalid DOCKER_HOST: ${facts.reason}`,
      'set it to unix:///PATH, tcp://HOST:PORT or ssh://[USER@]HOST',
    ),
  'no-context': (facts: { name: string; source: string }) =>
    environmentError(
      `no endpoint found for Docker context "${facts.name}" (set in ${facts.source})`,
      '`docker context ls` lists contexts; DOCKER_HOST takes precedence over them',
    ),
  'no-ssh': (facts: { address: string; output: string }) =>
    environmentError(
      `cannot reach the engine at ${facts.address} over SSH: ${facts.output}`,
      'check that `ssh` can connect and that the server allows socket forwarding (AllowStreamLocalForwarding)',
    ),
  'no-engine': (facts: { address: string; code: string }) =>
    environmentError(
      `cannot connect to the container engine at ${facts.address} (${facts.code})`,
      'start Docker, or point DOCKER_HOST at another engine; run `lab doctor` for details',
    ),
  'no-port': (facts: { port: number; code: string }) =>
    environmentError(
      `cannot listen on port ${facts.port} (${facts.code})`,
      'choose another --port, or omit it to use a free one',
    ),
  'no-exit-code': () =>
    environmentError("the container engine did not report a command's exit code", 'the machine may be overloaded'),
  'image-not-built': (facts: { image: string; output: string; isCustom?: boolean }) =>
    environmentError(
      `failed to build image ${facts.image}: ${facts.output}`,
      facts.isCustom
        ? 'the image includes a custom build; fix it or specify another one'
        : 'the build needs a Debian mirror; run `lab images build --all --verbose` for the full log, or import images from another machine with `lab images load`',
    ),
  'disk-full': (facts: { output: string }) =>
    environmentError(
      `the engine's disk is full: ${facts.output}`,
      '`docker system df` shows disk usage; `lab images prune` removes images of other versions',
    ),
  'invalid-registry': (facts: { given: string }) =>
    usageError(
      `invalid registry name "${facts.given}"`,
      'LAB_REGISTRY and --registry take HOST[:PORT][/FOLDER] without http://, such as registry.example.org/team or 127.0.0.1:5000',
    ),
  'no-registry': (facts: { command: string }) =>
    usageError(
      'no registry specified',
      `lab images ${facts.command} --registry HOST[:PORT][/FOLDER], or set LAB_REGISTRY`,
    ),
  'no-image-record': (facts: { file: string; reason: string }) =>
    environmentError(
      `cannot read the image digest file ${facts.file}: ${facts.reason}`,
      'it is written by `lab images push`; set LAB_PUSHED to use another file',
    ),
  'image-verification-failed': (facts: { image: string; reason: string }) =>
    environmentError(
      `${facts.image} failed verification: ${facts.reason}`,
      'the tag was overwritten or the digest file is out of date; run `lab images push` on a trusted machine to update both',
    ),
  'images-not-pulled': (facts: { registry: string; reasons: readonly string[] }) =>
    environmentError(
      `some images could not be pulled from ${facts.registry}:\n${facts.reasons.join('\n')}`,
      'run `lab images build` to build them locally',
    ),
  'image-not-pushed': (facts: { image: string; output: string }) =>
    environmentError(
      `failed to push ${facts.image}: ${facts.output}`,
      'a registry without TLS must be on 127.0.0.1 or configured as an insecure registry; use `docker login` to store credentials',
    ),
  'image-file': (facts: { file: string; reason: string }) =>
    usageError(
      `cannot load ${facts.file}: ${facts.reason}`,
      'create the file with `lab images save FILE`, using the same version of lvslab',
    ),
  'no-images': () => environmentError('no lvslab images found in the engine', 'run `lab images build` to build them'),
  'config-file': (facts: { file: string; reason: string }) =>
    usageError(`cannot use the settings in ${facts.file}: ${facts.reason}`, 'fix or remove the file'),
  'no-setting': (facts: { given: string; names: readonly string[] }) =>
    usageError(
      `unknown setting "${facts.given}"${didYouMean(facts.given, facts.names)}`,
      `settings: ${facts.names.join(', ')}`,
    ),
  'empty-setting': (facts: { name: string }) =>
    usageError(`${facts.name} needs a value`, `run \`lab config unset ${facts.name}\` to remove the setting`),
  'no-base-image': () =>
    environmentError(
      'cannot pull the base image, and cannot build it because mmdebstrap is not installed',
      'on Debian or Ubuntu, as root: apt-get install mmdebstrap debian-archive-keyring',
    ),
  'base-image-not-built': (facts: { output: string }) =>
    environmentError(
      `failed to build the base image: ${facts.output}`,
      'a Debian mirror must be reachable, and mmdebstrap must run as root',
    ),
  ...JOB_FAILURE_MESSAGES,

  // Engine errors, described in terms of the lab.
  'container-gone': (facts: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(facts.owner)} no longer exists: its container was removed${describeLinkLoss(facts.owner)}`,
      `${getRestartHint(facts.owner)}; \`lab ls\` lists running labs`,
    ),
  'container-exited': (facts: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(facts.owner)} is not running: its container has exited${describeLinkLoss(facts.owner)}`,
      `${getRestartHint(facts.owner)}; ${formatLogsCommand(facts.owner)} shows its last output`,
    ),
  'container-paused': (facts: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(facts.owner)} is paused`,
      `run \`lab heal ${facts.owner.lab}\` if a fault paused it, or \`docker unpause\` if it was paused manually`,
    ),
  'container-removing': (facts: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(facts.owner)} is being removed`,
      'the lab may be shutting down; `lab ls` lists running labs',
    ),
  'engine-access-denied': (facts: { output: string; owner?: ContainerOwner | undefined }) =>
    environmentError(
      `the container engine denied a request${facts.owner === undefined ? '' : ` for ${describeOwner(facts.owner)}`}: ${facts.output}`,
      'ask its administrator for permission to create, start, exec into and remove containers, or point DOCKER_HOST at another engine',
    ),
  'engine-request-failed': (facts: { status: number; output: string; owner?: ContainerOwner | undefined }) =>
    facts.owner === undefined
      ? environmentError(`the container engine returned status ${facts.status}: ${facts.output}`)
      : environmentError(
          `the container engine returned status ${facts.status} for ${describeOwner(facts.owner)}: ${facts.output}`,
          DOCTOR_HINT,
        ),

  interrupted: (): FailureDescription => ({ kind: 'interrupted', message: 'interrupted' }),
} satisfies Record<string, (facts: never) => FailureDescription>;

/** Identifies why a command failed. */
export type FailureReason = keyof typeof FAILURE_MESSAGES;

/** The values interpolated into the message for a reason. */
export type FailureFacts<R extends FailureReason> =
  Parameters<(typeof FAILURE_MESSAGES)[R]> extends [infer F] ? F : Record<never, never>;

/** Returns the message of a failure. */
export function describeFailureReason<R extends FailureReason>(reason: R, facts: FailureFacts<R>): FailureDescription {
  return (FAILURE_MESSAGES[reason] as (facts: FailureFacts<R>) => FailureDescription)(facts);
}
