import { environment, type FailureCategory, type FailureDescription, usage } from './failure-kinds.ts';
import { JOB_WORDS } from './job-words.ts';
import { didYouMean } from './nearest.ts';

/** The lab and node that a container belongs to. */
export interface ContainerOwner {
  readonly lab: string;
  /** Undefined for the lab's fabric. */
  readonly node: string | undefined;
}

const ALLOWS_HINT = 'run `lab doctor` to see what the engine supports';

const whose = ({ lab, node }: ContainerOwner) =>
  node === undefined ? `the fabric of lab "${lab}"` : `node "${node}" of lab "${lab}"`;
const wiresOf = ({ node }: ContainerOwner) => (node === undefined ? ', so all links are down' : '');
const back = ({ node }: ContainerOwner) =>
  node === undefined ? 'run `lab up` to recreate the lab' : 'run `lab up` to restart it';
const logsOf = ({ lab, node }: ContainerOwner) => `\`lab logs ${[lab, node ?? []].flat().join(' ')}\``;

/** The message and hint for every failure reason. All failure text is defined here. */
const WORDS = {
  // Invalid user input.
  'invalid-lab-name': (f: { name: string }) =>
    usage(
      `invalid lab name "${f.name}"`,
      'use up to 41 lower-case letters, digits and hyphens, starting with a letter',
    ),
  'no-lab-file': (f: { path: string }) =>
    usage(
      `no lab file found at ${f.path}`,
      'specify a lab.yaml file, a folder that contains one, or the name of a lab in labs/',
    ),
  'no-such-lab': (f: { name: string; labs: readonly string[]; here?: string }) =>
    f.here === undefined
      ? usage(`unknown lab "${f.name}"${didYouMean(f.name, f.labs)}`, `available labs: ${f.labs.join(', ') || 'none'}`)
      : usage(
          `lab "${f.name}" not found in labs/; did you mean ${f.here}?`,
          'an argument is only treated as a path if it contains a slash',
        ),
  'invalid-lab-file': (f: { mistakes: string; summary: string }) => usage(f.mistakes, f.summary),
  'no-lab-named': (f: { command: 'test' | 'down' }) =>
    usage(
      'no lab specified',
      `use \`lab ${f.command} NAME\` or \`lab ${f.command} --all\`${f.command === 'down' ? '; `lab ls` lists running labs' : ''}`,
    ),
  'all-and-named': () => usage('--all cannot be combined with lab names'),
  'kernel-version-twice': () =>
    usage('--matrix kernel=VERSION and --matrix qemu both specify kernel versions', 'use only one of them'),
  'name-for-several': () => usage('--name can only be used with a single lab', 'several labs cannot share one name'),
  'no-repository': (f: { folder: string; said: string }) =>
    usage(`${f.folder} is not a git repository: ${f.said}`, 'name the repository of the program with --repo'),
  'repository-changed': (f: { folder: string; files: readonly string[] }) =>
    usage(
      `${f.folder} has uncommitted changes: ${f.files.map((file) => file.trim()).join(', ')}`,
      'commit or stash them first, because bisecting checks out other commits',
    ),
  'repository-bisected': (f: { folder: string }) =>
    usage(`a git bisect is already in progress in ${f.folder}`, 'run `git bisect reset` to end it'),
  'not-bisected': (f: { folder: string; said: string }) => usage(`git cannot bisect ${f.folder}: ${f.said}`),
  'nothing-bisected': (f: { lab: string }) =>
    usage(
      `no node in ${f.lab} uses the build that is being bisected`,
      'specify the build output with --keepalived, --frr, --dpvs or --qemu; it does not have to exist yet',
    ),
  'no-such-check': (f: { lab: string; check: string; near?: string | undefined; there: readonly string[] }) =>
    usage(
      `no step of ${f.lab} has check ${f.check}${f.near === undefined ? '' : `; did you mean ${f.near}?`}`,
      `available checks: ${f.there.join(', ')}; use \`up\` for lab start-up`,
    ),
  'bisected-lab-runs': (f: { lab: string }) =>
    usage(
      `lab ${f.lab} is already running and would not use the new builds`,
      `run \`lab down ${f.lab}\`, or test a separate instance with --name`,
    ),
  'lab-named-twice': (f: { lab: string }) => usage(`lab "${f.lab}" is specified twice`),
  'two-pictures': () => usage('--svg and --mermaid cannot be used together'),
  'bad-choices': (f: { why: string }) => usage(`incompatible options: ${f.why}`),
  'bad-setting': (f: { name: string; why: string }) => usage(`cannot set ${f.name}: ${f.why}`),
  disposed: (f: { lab: string }) =>
    usage(`the Lab object for "${f.lab}" has been disposed`, 'get a new one with Lab.up or Lab.running'),
  'no-command': (f: { node: string }) =>
    usage(`no command specified for node "${f.node}"`, "lab.exec('client', 'ip', 'addr')"),
  'no-access': (f: { path: string; said: string }) =>
    environment(`${f.path}: ${f.said}`, 'check the permissions and free disk space, or choose another location'),
  'file-exists': (f: { file: string }) =>
    usage(`${f.file} already exists`, 'nothing was changed; choose another name or --dir'),
  'no-report': (f: { path: string; why: string }) =>
    usage(
      `${f.path} is not a report: ${f.why}`,
      'specify a folder created by `lab test --report` or `lab measure --report`, or a file with --json output',
    ),
  'unknown-shell': (f: { shell: string; shells: readonly string[] }) =>
    usage(
      f.shell === '' ? 'cannot detect the shell from $SHELL' : `completion is not available for ${f.shell}`,
      `use --shell with one of ${f.shells.join(', ')}`,
    ),
  'no-page': (f: { folder: string }) =>
    usage(
      `${f.folder} has no report.html: the report was written without an HTML page`,
      'the same results are in results.json and junit.xml',
    ),
  'no-manual': (f: { folder: string }) =>
    usage(
      `manual not found in ${f.folder}`,
      'run `npm run docs` in a clone to build it; `lab --help` lists every command',
    ),
  'no-docs-page': (f: { word: string; words: readonly string[] }) =>
    usage(
      `the manual has no page "${f.word}"${didYouMean(f.word, f.words)}`,
      'run `lab docs` to open and search the manual',
    ),
  'reports-differ': (f: { why: string }) =>
    usage(
      `these reports are not from the same run: ${f.why}`,
      'every machine must use the same labs, the same N in --shard I/N, and the same --durations',
    ),
  'folder-not-empty': (f: { folder: string }) =>
    usage(`${f.folder} is not empty`, 'nothing was written; specify a new folder with --out'),
  'no-durations': (f: { path: string; why: string }) =>
    usage(
      `${f.path} has no durations: ${f.why}`,
      'specify a report folder, or a durations.json written by `lab report merge`',
    ),
  'nothing-matches': (f: { pattern: string; labs: number }) =>
    usage(
      `--grep ${f.pattern} matches no step of ${f.labs === 1 ? 'the lab' : `the ${f.labs} labs`}`,
      'the pattern is matched case-insensitively against LAB STEP and LAB STEP ID SUBJECT, as printed by `lab test`',
    ),
  'durations-without-shard': () =>
    usage('--durations requires --shard', 'lab test --all --shard 1/4 --durations FOLDER'),
  'too-few-runs': () => usage('--runs must be at least 1'),
  'flows-out-of-range': (f: { flows: number; most: number }) =>
    usage(`--flows must be between 1 and ${f.most}, got ${f.flows}`),
  'invalid-fault': (f: { mistake: string }) => usage(f.mistake, '`lab fault` lists every kind of fault'),
  'no-service': (f: { lab: string; service: string | undefined }) =>
    usage(
      f.service === undefined ? `lab "${f.lab}" has no service` : `lab "${f.lab}" has no service "${f.service}"`,
      'the impact of a fault is measured at the clients of a service',
    ),
  'nothing-to-explain': (f: { lab: string; wanted: string | undefined; names: readonly string[] }) =>
    f.wanted === undefined
      ? usage(`lab "${f.lab}" has no service and no SNAT rule`, 'run `lab graph` to see its topology')
      : usage(
          `lab "${f.lab}" has no service or SNAT rule "${f.wanted}"${didYouMean(f.wanted, f.names)}`,
          `available: ${f.names.join(', ') || 'none'}`,
        ),
  'no-client': (f: { lab: string; client: string; clients: readonly string[] }) =>
    usage(
      `lab "${f.lab}" has no client "${f.client}"${didYouMean(f.client, f.clients)}`,
      `available clients: ${f.clients.join(', ')}`,
    ),
  'no-node': (f: { lab: string; node: string; nodes: readonly string[] }) =>
    usage(
      `lab "${f.lab}" has no node "${f.node}"${didYouMean(f.node, f.nodes)}`,
      `available nodes: ${f.nodes.join(', ')}`,
    ),
  'no-place-for-container': (f: { lab: string; node: string; why: string }) =>
    usage(
      `cannot replace ${f.node} of lab "${f.lab}" with a container: ${f.why}`,
      'a container can only replace a real server or client that has nothing but interfaces, addresses and routes',
    ),
  'container-silent': (f: { node: string; port: string; service: string }) =>
    usage(
      `the container for ${f.node} is not listening on port ${f.port}, which service ${f.service} forwards to`,
      "make it listen on that port on 0.0.0.0, or change the real server's port in the lab file",
    ),
  'too-many-containers': (f: { lab: string; kind: 'realserver' | 'client'; nodes: readonly string[] }) =>
    usage(
      `lab "${f.lab}" has no ${f.kind === 'client' ? 'client' : 'real server'} left for another container`,
      `it has ${f.nodes.join(', ') || 'none'}; use \`lab init\` to create a lab with as many as you need`,
    ),
  'no-device': (f: { node: string; device: string; devices: readonly string[]; segments: readonly string[] }) =>
    usage(
      `node "${f.node}" has no device "${f.device}"${didYouMean(f.device, [...f.devices, ...f.segments])}`,
      `available devices: ${f.devices.join(', ')}; segments: ${f.segments.join(', ')}`,
    ),

  // The running lab is not in the state that the command needs.
  'lab-not-running': (f: { name: string; running: readonly string[] }) =>
    usage(
      `lab "${f.name}" is not running${didYouMean(f.name, f.running)}`,
      f.running.length > 0 ? `running: ${f.running.join(', ')}` : `run \`lab up ${f.name}\` to start it`,
    ),
  'lab-broken': (f: { name: string; what: string | undefined; mend: string | undefined }) =>
    usage(`lab "${f.name}" is broken: ${f.what}`, f.mend),
  'lab-changed': (f: { lab: string; changed: readonly string[]; up: string }) =>
    usage(
      `the lab file of "${f.lab}" has changed since the lab was started: ${f.changed.join(', ')}`,
      `nothing was changed; run \`${f.up} --recreate\` to recreate the lab`,
    ),
  'nodes-not-running': (f: { lab: string; nodes: readonly string[]; up: string }) =>
    usage(`some nodes of lab "${f.lab}" are not running: ${f.nodes.join(', ')}`, `run \`${f.up}\` to restart them`),
  'node-gone': (f: { lab: string; node: string }) =>
    usage(
      `node "${f.node}" of lab "${f.lab}" has no container: it was removed or has not been created yet`,
      `\`lab inspect ${f.lab}\` shows what is broken, and how to repair it`,
    ),
  'node-ended': (f: { lab: string; node: string; up: string }) =>
    usage(`node "${f.node}" of lab "${f.lab}" has exited`, `run \`${f.up}\` to restart it`),
  'being-brought-up': (f: { lab: string; by: string }) =>
    environment(`lab "${f.lab}" is being started by ${f.by}`, `wait for it, or stop it with \`lab down ${f.lab}\``),
  'taken-down': (f: { lab: string; meanwhile: 'brought up' | 'tested' }) =>
    environment(
      `${f.lab} was taken down while it was being ${f.meanwhile}`,
      'try again; use a unique `--name` to avoid conflicts with other runs',
    ),
  'not-removed': (f: { lab: string }) =>
    environment(`cannot remove lab "${f.lab}": its containers keep reappearing`, 'another `lab up` may be running'),
  'fabric-ended': () => environment("the lab's fabric container exited", '`lab inspect` shows what is left of the lab'),
  'not-undone': (f: {
    lab: string;
    left: readonly string[];
    beside?: { message: string; ending: FailureCategory };
  }) => ({
    ending: f.beside?.ending ?? 'environment',
    message: `${f.beside === undefined ? '' : `${f.beside.message}; `}could not undo changes in ${f.lab}: ${f.left.join('; ')}`,
    hint: `run \`lab heal ${f.lab}\` to undo them, or \`lab fault ${f.lab}\` to list them`,
  }),
  'nodes-not-up': (f: { nodes: readonly string[]; output: string; why?: string | undefined }): FailureDescription => ({
    ending: 'failed',
    message: `nodes failed to start: ${f.nodes.join('; ')}\n${f.output}`,
    hint: f.why ?? "see the output above, fix the node's setup script or configuration, and try again",
  }),
  'no-wires': (f: { said: string }) => environment(`cannot create the lab's links: ${f.said}`, ALLOWS_HINT),
  'wrong-wires': (f: { wrong: readonly string[] }) =>
    environment(`the links do not match the lab definition: ${f.wrong.join('; ')}`),
  'no-capture': (f: { segment: string; said: string }) =>
    environment(`cannot capture on segment ${f.segment}: ${f.said || 'tcpdump printed nothing'}`),
  'not-observed': (f: { what: string; hint?: string | undefined }) => environment(f.what, f.hint),
  overrun: (f: { what: string }) => environment(`a command in a container ${f.what}`),

  // Limits of the machine and its engine.
  'kernel-not-usable': (f: { node: string; kernel: string; why: string }) =>
    environment(
      `node "${f.node}" needs kernel ${f.kernel}, which does not work on this engine: ${f.why}`,
      '`lab doctor` shows every kernel; `--kernel auto` chooses one that works',
    ),
  'no-extra': (f: { node: string; key: string; why: string; wanted: string }) =>
    environment(`node "${f.node}" uses \`${f.key}\`, which does not work on this engine: ${f.why}`, f.wanted),
  'no-usable-kernel': (f: { node?: string | undefined; reasons: readonly string[]; wanted: readonly string[] }) =>
    environment(
      `no available kernel can ${f.node === undefined ? 'run a director' : `meet the requirements of "${f.node}"`} (${f.reasons.join('; ')})`,
      f.wanted.join('; '),
    ),
  'capture-refused': (f: { said: string }) =>
    usage(`cannot start the capture: ${f.said}`, 'see pcap-filter(7) for filters'),
  'no-driver': (f: { driver: string; why: string }) =>
    environment(`driver ${f.driver} is not available: ${f.why}`, '`lab doctor` shows every driver and kernel'),
  'no-routing': (f: { program: string; why: string }) =>
    environment(
      `the custom build of ${f.program} is not available: ${f.why}`,
      'omit it to use the FRR bundled in the node image',
    ),
  'invalid-docker-host': (f: { why: string }) =>
    environment(`invalid DOCKER_HOST: ${f.why}`, 'set it to unix:///PATH, tcp://HOST:PORT or ssh://[USER@]HOST'),
  'no-context': (f: { name: string; by: string }) =>
    environment(
      `no endpoint found for Docker context "${f.name}" (set in ${f.by})`,
      '`docker context ls` lists contexts; DOCKER_HOST takes precedence over them',
    ),
  'no-ssh': (f: { address: string; said: string }) =>
    environment(
      `cannot reach the engine at ${f.address} over SSH: ${f.said}`,
      'check that `ssh` can connect and that the server allows socket forwarding (AllowStreamLocalForwarding)',
    ),
  'no-engine': (f: { address: string; code: string }) =>
    environment(
      `cannot connect to the container engine at ${f.address} (${f.code})`,
      'start Docker, or point DOCKER_HOST at another engine; run `lab doctor` for details',
    ),
  'no-port': (f: { port: number; code: string }) =>
    environment(`cannot listen on port ${f.port} (${f.code})`, 'choose another --port, or omit it to use a free one'),
  'no-exit-code': () =>
    environment("the container engine did not report a command's exit code", 'the machine may be overloaded'),
  'image-not-built': (f: { image: string; said: string; own?: boolean }) =>
    environment(
      `failed to build image ${f.image}: ${f.said}`,
      f.own
        ? 'the image includes a custom build; fix it or specify another one'
        : 'the build needs a Debian mirror; run `lab images build --all --verbose` for the full log, or import images from another machine with `lab images load`',
    ),
  'disk-full': (f: { said: string }) =>
    environment(
      `the engine's disk is full: ${f.said}`,
      '`docker system df` shows disk usage; `lab images prune` removes images of other versions',
    ),
  'invalid-registry': (f: { given: string }) =>
    usage(
      `invalid registry name "${f.given}"`,
      'LAB_REGISTRY and --registry take HOST[:PORT][/FOLDER] without http://, such as registry.example.org/team or 127.0.0.1:5000',
    ),
  'no-registry': (f: { verb: string }) =>
    usage('no registry specified', `lab images ${f.verb} --registry HOST[:PORT][/FOLDER], or set LAB_REGISTRY`),
  'no-image-record': (f: { file: string; why: string }) =>
    environment(
      `cannot read the image digest file ${f.file}: ${f.why}`,
      'it is written by `lab images push`; set LAB_PUSHED to use another file',
    ),
  'image-refused': (f: { image: string; why: string }) =>
    environment(
      `${f.image} failed verification: ${f.why}`,
      'the tag was overwritten or the digest file is out of date; run `lab images push` on a trusted machine to update both',
    ),
  'images-not-pulled': (f: { registry: string; reasons: readonly string[] }) =>
    environment(
      `some images could not be pulled from ${f.registry}:\n${f.reasons.join('\n')}`,
      'run `lab images build` to build them locally',
    ),
  'image-not-pushed': (f: { image: string; said: string }) =>
    environment(
      `failed to push ${f.image}: ${f.said}`,
      'a registry without TLS must be on 127.0.0.1 or configured as an insecure registry; use `docker login` to store credentials',
    ),
  'image-file': (f: { file: string; why: string }) =>
    usage(
      `cannot load ${f.file}: ${f.why}`,
      'create the file with `lab images save FILE`, using the same version of lvslab',
    ),
  'no-images': () => environment('no lvslab images found in the engine', 'run `lab images build` to build them'),
  'config-file': (f: { file: string; why: string }) =>
    usage(`cannot use the settings in ${f.file}: ${f.why}`, 'fix or remove the file'),
  'no-setting': (f: { given: string; names: readonly string[] }) =>
    usage(`unknown setting "${f.given}"${didYouMean(f.given, f.names)}`, `settings: ${f.names.join(', ')}`),
  'empty-setting': (f: { name: string }) =>
    usage(`${f.name} needs a value`, `run \`lab config unset ${f.name}\` to remove the setting`),
  'no-base-image': () =>
    environment(
      'cannot pull the base image, and cannot build it because mmdebstrap is not installed',
      'on Debian or Ubuntu, as root: apt-get install mmdebstrap debian-archive-keyring',
    ),
  'base-image-not-built': (f: { said: string }) =>
    environment(
      `failed to build the base image: ${f.said}`,
      'a Debian mirror must be reachable, and mmdebstrap must run as root',
    ),
  ...JOB_WORDS,

  // Engine errors, described in terms of the lab.
  'container-gone': (f: { owner: ContainerOwner }) =>
    environment(
      `${whose(f.owner)} no longer exists: its container was removed${wiresOf(f.owner)}`,
      `${back(f.owner)}; \`lab ls\` lists running labs`,
    ),
  'container-ended': (f: { owner: ContainerOwner }) =>
    environment(
      `${whose(f.owner)} is not running: its container has exited${wiresOf(f.owner)}`,
      `${back(f.owner)}; ${logsOf(f.owner)} shows its last output`,
    ),
  'container-paused': (f: { owner: ContainerOwner }) =>
    environment(
      `${whose(f.owner)} is paused`,
      `run \`lab heal ${f.owner.lab}\` if a fault paused it, or \`docker unpause\` if it was paused manually`,
    ),
  'container-going': (f: { owner: ContainerOwner }) =>
    environment(`${whose(f.owner)} is being removed`, 'the lab may be shutting down; `lab ls` lists running labs'),
  'engine-forbids': (f: { said: string; owner?: ContainerOwner | undefined }) =>
    environment(
      `the container engine denied a request${f.owner === undefined ? '' : ` for ${whose(f.owner)}`}: ${f.said}`,
      'ask its administrator for permission to create, start, exec into and remove containers, or point DOCKER_HOST at another engine',
    ),
  'engine-refuses': (f: { status: number; said: string; owner?: ContainerOwner | undefined }) =>
    f.owner === undefined
      ? environment(`the container engine returned status ${f.status}: ${f.said}`)
      : environment(`the container engine returned status ${f.status} for ${whose(f.owner)}: ${f.said}`, ALLOWS_HINT),

  interrupted: (): FailureDescription => ({ ending: 'interrupted', message: 'interrupted' }),
} satisfies Record<string, (facts: never) => FailureDescription>;

/** Identifies why a command failed. */
export type FailureReason = keyof typeof WORDS;

/** The values interpolated into the message for a reason. */
export type FailureFacts<R extends FailureReason> =
  Parameters<(typeof WORDS)[R]> extends [infer F] ? F : Record<never, never>;

/** Returns the message of a failure. */
export function failureWords<R extends FailureReason>(reason: R, facts: FailureFacts<R>): FailureDescription {
  return (WORDS[reason] as (facts: FailureFacts<R>) => FailureDescription)(facts);
}
