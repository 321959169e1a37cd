import { environmentError, type FailureCategory, type FailureDescription, usageError } from './failure-kinds.ts';
import { JOB_FAILURE_MESSAGES } from './job-words.ts';
import { didYouMean } from './nearest.ts';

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
  'no-such-lab': (facts: { name: string; labs: readonly string[]; here?: string }) =>
    facts.here === undefined
      ? usageError(
          `unknown lab "${facts.name}"${didYouMean(facts.name, facts.labs)}`,
          `available labs: ${facts.labs.join(', ') || 'none'}`,
        )
      : usageError(
          `lab "${facts.name}" not found in labs/; did you mean ${facts.here}?`,
          'an argument is only treated as a path if it contains a slash',
        ),
  'invalid-lab-file': (facts: { mistakes: string; summary: string }) => usageError(facts.mistakes, facts.summary),
  'no-lab-named': (facts: { command: 'test' | 'down' }) =>
    usageError(
      'no lab specified',
      `use \`lab ${facts.command} NAME\` or \`lab ${facts.command} --all\`${facts.command === 'down' ? '; `lab ls` lists running labs' : ''}`,
    ),
  'all-and-named': () => usageError('--all cannot be combined with lab names'),
  'kernel-version-twice': () =>
    usageError('--matrix kernel=VERSION and --matrix qemu both specify kernel versions', 'use only one of them'),
  'name-for-several': () =>
    usageError('--name can only be used with a single lab', 'several labs cannot share one name'),
  'no-repository': (facts: { folder: string; said: string }) =>
    usageError(
      `${facts.folder} is not a git repository: ${facts.said}`,
      'name the repository of the program with --repo',
    ),
  'repository-changed': (facts: { folder: string; files: readonly string[] }) =>
    usageError(
      `${facts.folder} has uncommitted changes: ${facts.files.map((file) => file.trim()).join(', ')}`,
      'commit or stash them first, because bisecting checks out other commits',
    ),
  'repository-bisected': (facts: { folder: string }) =>
    usageError(`a git bisect is already in progress in ${facts.folder}`, 'run `git bisect reset` to end it'),
  'not-bisected': (facts: { folder: string; said: string }) =>
    usageError(`git cannot bisect ${facts.folder}: ${facts.said}`),
  'nothing-bisected': (facts: { lab: string }) =>
    usageError(
      `no node in ${facts.lab} uses the build that is being bisected`,
      'specify the build output with --keepalived, --frr, --dpvs or --qemu; it does not have to exist yet',
    ),
  'no-such-check': (facts: { lab: string; check: string; near?: string | undefined; there: readonly string[] }) =>
    usageError(
      `no step of ${facts.lab} has check ${facts.check}${facts.near === undefined ? '' : `; did you mean ${facts.near}?`}`,
      `available checks: ${facts.there.join(', ')}; use \`up\` for lab start-up`,
    ),
  'bisected-lab-runs': (facts: { lab: string }) =>
    usageError(
      `lab ${facts.lab} is already running and would not use the new builds`,
      `run \`lab down ${facts.lab}\`, or test a separate instance with --name`,
    ),
  'lab-named-twice': (facts: { lab: string }) => usageError(`lab "${facts.lab}" is specified twice`),
  'two-pictures': () => usageError('--svg and --mermaid cannot be used together'),
  'bad-choices': (facts: { why: string }) => usageError(`incompatible options: ${facts.why}`),
  'bad-setting': (facts: { name: string; why: string }) => usageError(`cannot set ${facts.name}: ${facts.why}`),
  disposed: (facts: { lab: string }) =>
    usageError(`the Lab object for "${facts.lab}" has been disposed`, 'get a new one with Lab.up or Lab.running'),
  'no-command': (facts: { node: string }) =>
    usageError(`no command specified for node "${facts.node}"`, "lab.exec('client', 'ip', 'addr')"),
  'no-access': (facts: { path: string; said: string }) =>
    environmentError(
      `${facts.path}: ${facts.said}`,
      'check the permissions and free disk space, or choose another location',
    ),
  'file-exists': (facts: { file: string }) =>
    usageError(`${facts.file} already exists`, 'nothing was changed; choose another name or --dir'),
  'no-report': (facts: { path: string; why: string }) =>
    usageError(
      `${facts.path} is not a report: ${facts.why}`,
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
  'no-docs-page': (facts: { word: string; words: readonly string[] }) =>
    usageError(
      `the manual has no page "${facts.word}"${didYouMean(facts.word, facts.words)}`,
      'run `lab docs` to open and search the manual',
    ),
  'reports-differ': (facts: { why: string }) =>
    usageError(
      `these reports are not from the same run: ${facts.why}`,
      'every machine must use the same labs, the same N in --shard I/N, and the same --durations',
    ),
  'folder-not-empty': (facts: { folder: string }) =>
    usageError(`${facts.folder} is not empty`, 'nothing was written; specify a new folder with --out'),
  'no-durations': (facts: { path: string; why: string }) =>
    usageError(
      `${facts.path} has no durations: ${facts.why}`,
      'specify a report folder, or a durations.json written by `lab report merge`',
    ),
  'nothing-matches': (facts: { pattern: string; labs: number }) =>
    usageError(
      `--grep ${facts.pattern} matches no step of ${facts.labs === 1 ? 'the lab' : `the ${facts.labs} labs`}`,
      'the pattern is matched case-insensitively against LAB STEP and LAB STEP ID SUBJECT, as printed by `lab test`',
    ),
  'durations-without-shard': () =>
    usageError('--durations requires --shard', 'lab test --all --shard 1/4 --durations FOLDER'),
  'too-few-runs': () => usageError('--runs must be at least 1'),
  'flows-out-of-range': (facts: { flows: number; most: number }) =>
    usageError(`--flows must be between 1 and ${facts.most}, got ${facts.flows}`),
  'invalid-fault': (facts: { mistake: string }) => usageError(facts.mistake, '`lab fault` lists every kind of fault'),
  'no-service': (facts: { lab: string; service: string | undefined }) =>
    usageError(
      facts.service === undefined
        ? `lab "${facts.lab}" has no service`
        : `lab "${facts.lab}" has no service "${facts.service}"`,
      'the impact of a fault is measured at the clients of a service',
    ),
  'nothing-to-explain': (facts: { lab: string; wanted: string | undefined; names: readonly string[] }) =>
    facts.wanted === undefined
      ? usageError(`lab "${facts.lab}" has no service and no SNAT rule`, 'run `lab graph` to see its topology')
      : usageError(
          `lab "${facts.lab}" has no service or SNAT rule "${facts.wanted}"${didYouMean(facts.wanted, facts.names)}`,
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
  'no-place-for-container': (facts: { lab: string; node: string; why: string }) =>
    usageError(
      `cannot replace ${facts.node} of lab "${facts.lab}" with a container: ${facts.why}`,
      'a container can only replace a real server or client that has nothing but interfaces, addresses and routes',
    ),
  'container-silent': (facts: { node: string; port: string; service: string }) =>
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
  'lab-broken': (facts: { name: string; what: string | undefined; mend: string | undefined }) =>
    usageError(`lab "${facts.name}" is broken: ${facts.what}`, facts.mend),
  'lab-changed': (facts: { lab: string; changed: readonly string[]; up: string }) =>
    usageError(
      `the lab file of "${facts.lab}" has changed since the lab was started: ${facts.changed.join(', ')}`,
      `nothing was changed; run \`${facts.up} --recreate\` to recreate the lab`,
    ),
  'nodes-not-running': (facts: { lab: string; nodes: readonly string[]; up: string }) =>
    usageError(
      `some nodes of lab "${facts.lab}" are not running: ${facts.nodes.join(', ')}`,
      `run \`${facts.up}\` to restart them`,
    ),
  'node-gone': (facts: { lab: string; node: string }) =>
    usageError(
      `node "${facts.node}" of lab "${facts.lab}" has no container: it was removed or has not been created yet`,
      `\`lab inspect ${facts.lab}\` shows what is broken, and how to repair it`,
    ),
  'node-ended': (facts: { lab: string; node: string; up: string }) =>
    usageError(`node "${facts.node}" of lab "${facts.lab}" has exited`, `run \`${facts.up}\` to restart it`),
  'being-brought-up': (facts: { lab: string; by: string }) =>
    environmentError(
      `lab "${facts.lab}" is being started by ${facts.by}`,
      `wait for it, or stop it with \`lab down ${facts.lab}\``,
    ),
  'taken-down': (facts: { lab: string; meanwhile: 'brought up' | 'tested' }) =>
    environmentError(
      `${facts.lab} was taken down while it was being ${facts.meanwhile}`,
      'try again; use a unique `--name` to avoid conflicts with other runs',
    ),
  'not-removed': (facts: { lab: string }) =>
    environmentError(
      `cannot remove lab "${facts.lab}": its containers keep reappearing`,
      'another `lab up` may be running',
    ),
  'fabric-ended': () =>
    environmentError("the lab's fabric container exited", '`lab inspect` shows what is left of the lab'),
  'not-undone': (facts: {
    lab: string;
    left: readonly string[];
    beside?: { message: string; ending: FailureCategory };
  }) => ({
    ending: facts.beside?.ending ?? 'environment',
    message: `${facts.beside === undefined ? '' : `${facts.beside.message}; `}could not undo changes in ${facts.lab}: ${facts.left.join('; ')}`,
    hint: `run \`lab heal ${facts.lab}\` to undo them, or \`lab fault ${facts.lab}\` to list them`,
  }),
  'nodes-not-up': (facts: {
    nodes: readonly string[];
    output: string;
    why?: string | undefined;
  }): FailureDescription => ({
    ending: 'failed',
    message: `nodes failed to start: ${facts.nodes.join('; ')}\n${facts.output}`,
    hint: facts.why ?? "see the output above, fix the node's setup script or configuration, and try again",
  }),
  'no-wires': (facts: { said: string }) =>
    environmentError(`cannot create the lab's links: ${facts.said}`, DOCTOR_HINT),
  'wrong-wires': (facts: { wrong: readonly string[] }) =>
    environmentError(`the links do not match the lab definition: ${facts.wrong.join('; ')}`),
  'no-capture': (facts: { segment: string; said: string }) =>
    environmentError(`cannot capture on segment ${facts.segment}: ${facts.said || 'tcpdump printed nothing'}`),
  'not-observed': (facts: { what: string; hint?: string | undefined }) => environmentError(facts.what, facts.hint),
  overrun: (facts: { what: string }) => environmentError(`a command in a container ${facts.what}`),

  // Limits of the machine and its engine.
  'kernel-not-usable': (facts: { node: string; kernel: string; why: string }) =>
    environmentError(
      `node "${facts.node}" needs kernel ${facts.kernel}, which does not work on this engine: ${facts.why}`,
      '`lab doctor` shows every kernel; `--kernel auto` chooses one that works',
    ),
  'no-extra': (facts: { node: string; key: string; why: string; wanted: string }) =>
    environmentError(
      `node "${facts.node}" uses \`${facts.key}\`, which does not work on this engine: ${facts.why}`,
      facts.wanted,
    ),
  'no-usable-kernel': (facts: { node?: string | undefined; reasons: readonly string[]; wanted: readonly string[] }) =>
    environmentError(
      `no available kernel can ${facts.node === undefined ? 'run a director' : `meet the requirements of "${facts.node}"`} (${facts.reasons.join('; ')})`,
      facts.wanted.join('; '),
    ),
  'capture-refused': (facts: { said: string }) =>
    usageError(`cannot start the capture: ${facts.said}`, 'see pcap-filter(7) for filters'),
  'no-driver': (facts: { driver: string; why: string }) =>
    environmentError(
      `driver ${facts.driver} is not available: ${facts.why}`,
      '`lab doctor` shows every driver and kernel',
    ),
  'no-routing': (facts: { program: string; why: string }) =>
    environmentError(
      `the custom build of ${facts.program} is not available: ${facts.why}`,
      'omit it to use the FRR bundled in the node image',
    ),
  'invalid-docker-host': (facts: { why: string }) =>
    environmentError(
      `invalid DOCKER_HOST: ${facts.why}`,
      'set it to unix:///PATH, tcp://HOST:PORT or ssh://[USER@]HOST',
    ),
  'no-context': (facts: { name: string; by: string }) =>
    environmentError(
      `no endpoint found for Docker context "${facts.name}" (set in ${facts.by})`,
      '`docker context ls` lists contexts; DOCKER_HOST takes precedence over them',
    ),
  'no-ssh': (facts: { address: string; said: string }) =>
    environmentError(
      `cannot reach the engine at ${facts.address} over SSH: ${facts.said}`,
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
  'image-not-built': (facts: { image: string; said: string; own?: boolean }) =>
    environmentError(
      `failed to build image ${facts.image}: ${facts.said}`,
      facts.own
        ? 'the image includes a custom build; fix it or specify another one'
        : 'the build needs a Debian mirror; run `lab images build --all --verbose` for the full log, or import images from another machine with `lab images load`',
    ),
  'disk-full': (facts: { said: string }) =>
    environmentError(
      `the engine's disk is full: ${facts.said}`,
      '`docker system df` shows disk usage; `lab images prune` removes images of other versions',
    ),
  'invalid-registry': (facts: { given: string }) =>
    usageError(
      `invalid registry name "${facts.given}"`,
      'LAB_REGISTRY and --registry take HOST[:PORT][/FOLDER] without http://, such as registry.example.org/team or 127.0.0.1:5000',
    ),
  'no-registry': (facts: { verb: string }) =>
    usageError(
      'no registry specified',
      `lab images ${facts.verb} --registry HOST[:PORT][/FOLDER], or set LAB_REGISTRY`,
    ),
  'no-image-record': (facts: { file: string; why: string }) =>
    environmentError(
      `cannot read the image digest file ${facts.file}: ${facts.why}`,
      'it is written by `lab images push`; set LAB_PUSHED to use another file',
    ),
  'image-refused': (facts: { image: string; why: string }) =>
    environmentError(
      `${facts.image} failed verification: ${facts.why}`,
      'the tag was overwritten or the digest file is out of date; run `lab images push` on a trusted machine to update both',
    ),
  'images-not-pulled': (facts: { registry: string; reasons: readonly string[] }) =>
    environmentError(
      `some images could not be pulled from ${facts.registry}:\n${facts.reasons.join('\n')}`,
      'run `lab images build` to build them locally',
    ),
  'image-not-pushed': (facts: { image: string; said: string }) =>
    environmentError(
      `failed to push ${facts.image}: ${facts.said}`,
      'a registry without TLS must be on 127.0.0.1 or configured as an insecure registry; use `docker login` to store credentials',
    ),
  'image-file': (facts: { file: string; why: string }) =>
    usageError(
      `cannot load ${facts.file}: ${facts.why}`,
      'create the file with `lab images save FILE`, using the same version of lvslab',
    ),
  'no-images': () => environmentError('no lvslab images found in the engine', 'run `lab images build` to build them'),
  'config-file': (facts: { file: string; why: string }) =>
    usageError(`cannot use the settings in ${facts.file}: ${facts.why}`, 'fix or remove the file'),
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
  'base-image-not-built': (facts: { said: string }) =>
    environmentError(
      `failed to build the base image: ${facts.said}`,
      'a Debian mirror must be reachable, and mmdebstrap must run as root',
    ),
  ...JOB_FAILURE_MESSAGES,

  // Engine errors, described in terms of the lab.
  'container-gone': (facts: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(facts.owner)} no longer exists: its container was removed${describeLinkLoss(facts.owner)}`,
      `${getRestartHint(facts.owner)}; \`lab ls\` lists running labs`,
    ),
  'container-ended': (facts: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(facts.owner)} is not running: its container has exited${describeLinkLoss(facts.owner)}`,
      `${getRestartHint(facts.owner)}; ${formatLogsCommand(facts.owner)} shows its last output`,
    ),
  'container-paused': (facts: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(facts.owner)} is paused`,
      `run \`lab heal ${facts.owner.lab}\` if a fault paused it, or \`docker unpause\` if it was paused manually`,
    ),
  'container-going': (facts: { owner: ContainerOwner }) =>
    environmentError(
      `${describeOwner(facts.owner)} is being removed`,
      'the lab may be shutting down; `lab ls` lists running labs',
    ),
  'engine-forbids': (facts: { said: string; owner?: ContainerOwner | undefined }) =>
    environmentError(
      `the container engine denied a request${facts.owner === undefined ? '' : ` for ${describeOwner(facts.owner)}`}: ${facts.said}`,
      'ask its administrator for permission to create, start, exec into and remove containers, or point DOCKER_HOST at another engine',
    ),
  'engine-refuses': (facts: { status: number; said: string; owner?: ContainerOwner | undefined }) =>
    facts.owner === undefined
      ? environmentError(`the container engine returned status ${facts.status}: ${facts.said}`)
      : environmentError(
          `the container engine returned status ${facts.status} for ${describeOwner(facts.owner)}: ${facts.said}`,
          DOCTOR_HINT,
        ),

  interrupted: (): FailureDescription => ({ ending: 'interrupted', message: 'interrupted' }),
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
