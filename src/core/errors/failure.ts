import { didYouMean } from '../text/suggest.ts';
import { ENGINE_FAILURE_MESSAGES } from './engine-messages.ts';
import { environmentError, type FailureCategory, type FailureDescription, usageError } from './failure-kinds.ts';
import { JOB_FAILURE_MESSAGES } from './job-messages.ts';

/** The message and hint for every failure reason. */
const FAILURE_MESSAGES = {
  // Invalid user input.
  'invalid-lab-name': (details: { name: string }) =>
    usageError(
      `invalid lab name "${details.name}"`,
      'use up to 41 lower-case letters, digits and hyphens, starting with a letter',
    ),
  'no-lab-file': (details: { path: string }) =>
    usageError(
      `no lab file found at ${details.path}`,
      'specify a lab.yaml file, a folder that contains one, or the name of a lab in labs/',
    ),
  'no-such-lab': (details: { name: string; labs: readonly string[]; localPath?: string }) =>
    details.localPath === undefined
      ? usageError(
          `unknown lab "${details.name}"${didYouMean(details.name, details.labs)}`,
          'specify a lab in labs/, a lab file or existing configuration files; `lab ls --bundled` lists the bundled labs',
        )
      : usageError(
          `lab "${details.name}" not found in labs/; did you mean ${details.localPath}?`,
          'an argument is only treated as a path if it contains a slash',
        ),
  'invalid-lab-file': (details: { diagnostics: string; summary: string }) =>
    usageError(details.diagnostics, details.summary),
  'several-labs': (details: { lab: string; other: string }) =>
    usageError(
      `expected one lab, or the files of one, but got ${details.lab} and ${details.other}`,
      'check that every file exists',
    ),
  'no-lab-specified': () =>
    usageError(
      'no lab specified, and the current folder has no lab.yaml that names one',
      '`lab ls` lists running labs, `lab ls --bundled` those that come with lvslab, and `lab init NAME` creates one',
    ),
  'all-with-lab-names': () => usageError('--all and --bundled cannot be combined with lab names'),
  'no-project-labs': (details: { folder: string }) =>
    usageError(
      `--all found no labs in ${details.folder}`,
      'create labs/NAME/lab.yaml with `lab init`, name a lab elsewhere as in `lab test ./mine`, or test the bundled labs with `lab test --bundled`',
    ),
  'conflicting-kernel-versions': () =>
    usageError('--matrix kernel=VERSION and --matrix qemu both specify kernel versions', 'use only one of them'),
  'name-with-multiple-labs': () =>
    usageError('--name can only be used with a single lab', 'several labs cannot share one name'),
  'no-repository': (details: { folder: string; output: string }) =>
    usageError(
      `${details.folder} is not a git repository: ${details.output}`,
      "specify the program's repository with --repo",
    ),
  'uncommitted-changes': (details: { folder: string; files: readonly string[] }) =>
    usageError(
      `${details.folder} has uncommitted changes: ${details.files.map((file) => file.trim()).join(', ')}`,
      'commit or stash them first, because bisecting checks out other commits',
    ),
  'bisect-in-progress': (details: { folder: string }) =>
    usageError(`a git bisect is already in progress in ${details.folder}`, 'run `git bisect reset` to end it'),
  'bisect-failed': (details: { folder: string; output: string }) =>
    usageError(`git cannot bisect ${details.folder}: ${details.output}`),
  'bisect-build-unused': (details: { lab: string }) =>
    usageError(
      `no node in ${details.lab} uses the build that is being bisected`,
      'specify the build output with --keepalived, --frr, --dpvs or --qemu; it does not have to exist yet',
    ),
  'no-such-check': (details: {
    lab: string;
    check: string;
    suggestion?: string | undefined;
    available: readonly string[];
  }) =>
    usageError(
      `no step of ${details.lab} has check ${details.check}${details.suggestion === undefined ? '' : `; did you mean ${details.suggestion}?`}`,
      `available checks: ${details.available.join(', ')}; use \`up\` for lab start-up`,
    ),
  'bisect-lab-running': (details: { lab: string }) =>
    usageError(
      `lab ${details.lab} is already running and would not use the new builds`,
      `run \`lab down ${details.lab}\`, or test a separate instance with --name`,
    ),
  'duplicate-lab': (details: { lab: string }) => usageError(`lab "${details.lab}" is specified twice`),
  'conflicting-formats': () => usageError('--svg and --mermaid cannot be used together'),
  'incompatible-options': (details: { reason: string }) => usageError(`incompatible options: ${details.reason}`),
  disposed: (details: { lab: string }) =>
    usageError(`the Lab object for "${details.lab}" has been disposed`, 'get a new one with Lab.up or Lab.running'),
  'no-command': (details: { node: string }) =>
    usageError(`no command specified for node "${details.node}"`, "lab.exec('client', 'ip', 'addr')"),
  'no-access': (details: { path: string; output: string }) =>
    environmentError(
      `${details.path}: ${details.output}`,
      'check the permissions and free disk space, or choose another location',
    ),
  'report-folder-full': (details: { folder: string }) =>
    environmentError(
      `the report folder ${details.folder} is full, so its report is incomplete`,
      'free some space, or choose another folder with --report',
    ),
  'file-exists': (details: { file: string }) =>
    usageError(`${details.file} already exists`, 'nothing was changed; choose another name or --dir'),
  'cannot-replay': (details: { folder: string; reason: string }) =>
    usageError(
      `cannot replay ${details.folder}: ${details.reason}`,
      'specify a complete folder created by `lab test --report` with this version of lvslab',
    ),
  'no-report': (details: { path: string; reason: string }) =>
    usageError(
      `${details.path} is not a report: ${details.reason}`,
      'specify a folder created by `lab test --report` or `lab measure --report`, or a file with --json output',
    ),
  'unknown-shell': (details: { shell: string; shells: readonly string[] }) =>
    usageError(
      details.shell === '' ? 'cannot detect the shell from $SHELL' : `completion is not available for ${details.shell}`,
      `use --shell with one of ${details.shells.join(', ')}`,
    ),
  'no-last-report': () =>
    usageError(
      'there is no report of an earlier run',
      'run `lab test LAB` first, or specify a report folder: `lab report open DIR`',
    ),
  'no-manual': (details: { folder: string }) =>
    usageError(
      `manual not found in ${details.folder}`,
      'run `npm run docs` in a clone to build it; `lab --help` lists every command',
    ),
  'no-docs-page': (details: { page: string; pages: readonly string[] }) =>
    usageError(
      `the manual has no page "${details.page}"${didYouMean(details.page, details.pages)}`,
      'run `lab docs` to open and search the manual',
    ),
  'reports-differ': (details: { reason: string }) =>
    usageError(
      `these reports are not from the same run: ${details.reason}`,
      'every machine must use the same labs, the same N in --shard I/N, and the same --durations',
    ),
  'folder-not-empty': (details: { folder: string }) =>
    usageError(`${details.folder} is not empty`, 'nothing was written; specify a new folder with --out'),
  'no-durations': (details: { path: string; reason: string }) =>
    usageError(
      `${details.path} has no durations: ${details.reason}`,
      'specify a report folder, or a durations.json written by `lab report merge`',
    ),
  'nothing-to-test': (details: { lab: string; measurements: number }) =>
    details.measurements > 0
      ? usageError(
          `nothing to test: the scenario of "${details.lab}" only has measurements, which cannot fail`,
          'set a limit such as `outage: 5s`, or use `lab measure`',
        )
      : usageError(
          `nothing to test: the scenario of "${details.lab}" has no checks`,
          'add a step to `scenario`, or use `lab up` to start the lab without testing it',
        ),
  'no-failed-labs': () => usageError('nothing to test: no lab failed when it was last tested'),
  'stale-lab': (details: { lab: string; file: string; changed: readonly string[]; upCommand: string }) =>
    usageError(
      `the running lab "${details.lab}" differs from ${details.file}: ${details.changed.join(', ')}`,
      `nothing was tested; run \`${details.upCommand}\` to apply the changes, then test again`,
    ),
  'nothing-matches': (details: { pattern: string; labs: number }) =>
    usageError(
      `--grep ${details.pattern} matches no step of ${details.labs === 1 ? 'the lab' : `the ${details.labs} labs`}`,
      'the pattern is matched case-insensitively against LAB STEP and LAB STEP ID SUBJECT, as printed by `lab test`',
    ),
  'durations-without-shard': () =>
    usageError('--durations requires --shard', 'lab test --all --shard 1/4 --durations FOLDER'),
  'too-few-runs': () => usageError('--runs must be at least 1'),
  'flows-out-of-range': (details: { flows: number; max: number }) =>
    usageError(`--flows must be between 1 and ${details.max}, got ${details.flows}`),
  'invalid-fault': (details: { diagnostic: string }) =>
    usageError(details.diagnostic, '`lab fault` lists every kind of fault'),
  'no-service': (details: { lab: string; service: string | undefined; names: readonly string[] }) =>
    usageError(
      details.service === undefined
        ? `lab "${details.lab}" has no service`
        : `lab "${details.lab}" has no service "${details.service}"`,
      details.names.length > 0
        ? `choose one of ${details.names.join(', ')}`
        : 'add a service, or a fault step with `vip` for an address on which the directors respond',
    ),
  'nothing-to-explain': (details: { lab: string; requested: string | undefined; names: readonly string[] }) =>
    details.requested === undefined
      ? usageError(`lab "${details.lab}" has no service and no SNAT rule`, 'run `lab graph` to see its topology')
      : usageError(
          `lab "${details.lab}" has no service or SNAT rule "${details.requested}"${didYouMean(details.requested, details.names)}`,
          `available: ${details.names.join(', ') || 'none'}`,
        ),
  'no-client': (details: { lab: string; client: string; clients: readonly string[] }) =>
    usageError(
      `lab "${details.lab}" has no client "${details.client}"${didYouMean(details.client, details.clients)}`,
      `available clients: ${details.clients.join(', ')}`,
    ),
  'no-node': (details: { lab: string; node: string; nodes: readonly string[] }) =>
    usageError(
      `lab "${details.lab}" has no node "${details.node}"${didYouMean(details.node, details.nodes)}`,
      `available nodes: ${details.nodes.join(', ')}`,
    ),
  'node-not-replaceable': (details: { lab: string; node: string; reason: string }) =>
    usageError(
      `cannot replace ${details.node} of lab "${details.lab}" with a container: ${details.reason}`,
      'a container can only replace a real server or client that has nothing but interfaces, addresses and routes',
    ),
  'no-user-image': (details: { position: string; image: string }) =>
    usageError(
      `${details.position}: the container engine has no image "${details.image}"`,
      `build it, or run \`docker pull ${details.image}\``,
    ),
  'no-user-package': (details: { position: string; name: string }) =>
    usageError(
      `${details.position}: Debian has no package "${details.name}"`,
      'use the exact name of a package of Debian 13 (trixie)',
    ),
  'container-not-listening': (details: { node: string; port: string; service: string }) =>
    usageError(
      `the container for ${details.node} is not listening on port ${details.port}, which service ${details.service} forwards to`,
      "make it listen on that port on 0.0.0.0, or change the real server's port in the lab file",
    ),
  'too-many-containers': (details: { lab: string; kind: 'realserver' | 'client'; nodes: readonly string[] }) =>
    usageError(
      `lab "${details.lab}" has no ${details.kind === 'client' ? 'client' : 'real server'} left for another container`,
      `it has ${details.nodes.join(', ') || 'none'}; use \`lab init\` to create a lab with as many as you need`,
    ),
  'no-device': (details: { node: string; device: string; devices: readonly string[]; segments: readonly string[] }) =>
    usageError(
      `node "${details.node}" has no device "${details.device}"${didYouMean(details.device, [...details.devices, ...details.segments])}`,
      `available devices: ${details.devices.join(', ')}; segments: ${details.segments.join(', ')}`,
    ),

  // The running lab is not in the state that the command needs.
  'lab-not-running': (details: { name: string; running: readonly string[] }) =>
    usageError(
      `lab "${details.name}" is not running${didYouMean(details.name, details.running)}`,
      details.running.length > 0
        ? `running: ${details.running.join(', ')}`
        : `run \`lab up ${details.name}\` to start it`,
    ),
  'lab-broken': (details: { name: string; description: string | undefined; hint: string | undefined }) =>
    usageError(`lab "${details.name}" is broken: ${details.description}`, details.hint),
  'lab-changed': (details: { lab: string; changed: readonly string[]; upCommand: string }) =>
    usageError(
      `the lab file of "${details.lab}" has changed since the lab was started: ${details.changed.join(', ')}`,
      `nothing was changed; run \`${details.upCommand}\` to apply the changes`,
    ),
  'edit-rejected': (details: { lab: string; node: string; output: string }) =>
    usageError(
      `${details.node} rejected its new configuration:\n${details.output.replaceAll(/^/gm, '    ')}`,
      `"${details.lab}" runs as before; fix the file and try again`,
    ),
  'edit-not-restored': (details: { lab: string; error: string; cause: string }) =>
    usageError(
      `${details.error}\ncannot restore "${details.lab}": ${details.cause}`,
      'some nodes are down; fix the file and run `lab up` again',
    ),
  'edit-during-fault': (details: { lab: string; changes: readonly string[] }) =>
    usageError(
      `cannot change the nodes of "${details.lab}" while it has active faults or changes: ${details.changes.join(', ')}`,
      `nothing was changed; run \`lab heal ${details.lab}\` first`,
    ),
  'build-flag-omitted': (details: { lab: string; flags: readonly string[] }) =>
    usageError(
      `"${details.lab}" was started with ${details.flags.join(' and ')}`,
      'nothing was changed; pass the same again, or add --recreate to go back to the bundled software',
    ),
  'edited-before-test': (details: { lab: string }) =>
    usageError(`"${details.lab}" was edited while this test waited for it`, 'nothing was tested; test again'),
  'invalid-forward': (details: { spec: string; reason: string; targets: readonly string[] }) =>
    usageError(
      `cannot forward "${details.spec}": ${details.reason}`,
      `use [LOCAL_PORT:]SERVICE or [LOCAL_PORT:]ADDRESS:PORT${details.targets[0] ? `; the lab has ${details.targets.join(', ')}` : ''}`,
    ),
  'cannot-listen': (details: { port: number; code: string }) =>
    usageError(
      `cannot listen on local port ${details.port}: ${details.code}`,
      'choose another port, or omit it to get a free one',
    ),
  'watch-conflict': () =>
    usageError(
      '--watch tests a single lab on this engine',
      'name one lab, without --on, --matrix, --shard, --json or --driver both',
    ),
  'cannot-copy': (details: { path: string; reason: string }) =>
    usageError(`cannot copy ${details.path}: ${details.reason}`),
  'invalid-load': (details: { reason: string }) => usageError(details.reason),
  'external-file-changed': (details: { path: string }) =>
    usageError(
      `${details.path} has changed or is gone since the lab file was read`,
      'restore the file, or run `lab up --recreate`',
    ),
  'nodes-not-running': (details: { lab: string; nodes: readonly string[]; upCommand: string }) =>
    usageError(
      `some nodes of lab "${details.lab}" are not running: ${details.nodes.join(', ')}`,
      `run \`${details.upCommand}\` to restart them`,
    ),
  'node-gone': (details: { lab: string; node: string }) =>
    usageError(
      `node "${details.node}" of lab "${details.lab}" has no container: it was removed or has not been created yet`,
      `\`lab inspect ${details.lab}\` shows what is broken, and how to repair it`,
    ),
  'node-exited': (details: { lab: string; node: string; upCommand: string }) =>
    usageError(
      `node "${details.node}" of lab "${details.lab}" has exited`,
      `run \`${details.upCommand}\` to restart it`,
    ),
  'lab-starting': (details: { lab: string; holder: string }) =>
    environmentError(
      `lab "${details.lab}" is being started by ${details.holder}`,
      `wait for it, or stop it with \`lab down ${details.lab}\``,
    ),
  'taken-down': (details: { lab: string; activity: 'started' | 'tested' | 'forwarded to' }) =>
    environmentError(
      `${details.lab} was taken down while it was being ${details.activity}`,
      'try again; use a unique `--name` to avoid conflicts with other runs',
    ),
  'removal-failed': (details: { lab: string }) =>
    environmentError(
      `cannot remove lab "${details.lab}": its containers keep reappearing`,
      'another `lab up` may be running',
    ),
  'fabric-exited': () =>
    environmentError("the lab's fabric container exited", '`lab inspect` shows what is left of the lab'),
  'undo-failed': (details: {
    lab: string;
    remaining: readonly string[];
    cause?: { message: string; kind: FailureCategory };
  }) => ({
    kind: details.cause?.kind ?? 'environment',
    message: `${details.cause === undefined ? '' : `${details.cause.message}; `}could not undo changes in ${details.lab}: ${details.remaining.join('; ')}`,
    hint: `run \`lab heal ${details.lab}\` to undo them, or \`lab fault ${details.lab}\` to list them`,
  }),
  'nodes-not-up': (details: {
    nodes: readonly string[];
    output: string;
    reason?: string | undefined;
  }): FailureDescription => ({
    kind: 'failed',
    message: `nodes failed to start: ${details.nodes.join('; ')}\n${details.output}`,
    hint: details.reason ?? "see the output above, fix the node's setup script or configuration, and try again",
  }),
  'link-mismatch': (details: { problems: readonly string[] }) =>
    environmentError(`the links do not match the lab definition: ${details.problems.join('; ')}`),
  'no-capture': (details: { segment: string; output: string }) =>
    environmentError(
      `cannot capture on segment ${details.segment}: ${details.output || 'the capture program printed nothing'}`,
    ),
  'observation-failed': (details: { message: string; hint?: string | undefined }) =>
    environmentError(details.message, details.hint),
  'command-limit-exceeded': (details: { violation: string }) =>
    environmentError(`a command in a container ${details.violation}`),

  ...ENGINE_FAILURE_MESSAGES,
  ...JOB_FAILURE_MESSAGES,
  interrupted: (): FailureDescription => ({ kind: 'interrupted', message: 'interrupted' }),
} satisfies Record<string, (details: never) => FailureDescription>;

/** Identifies why a command failed. */
export type FailureReason = keyof typeof FAILURE_MESSAGES;

/** The values interpolated into the message for a reason. */
export type FailureDetails<R extends FailureReason> =
  Parameters<(typeof FAILURE_MESSAGES)[R]> extends [infer F] ? F : Record<never, never>;

/** Returns the message of a failure. */
function describeFailureReason<R extends FailureReason>(reason: R, details: FailureDetails<R>): FailureDescription {
  return (FAILURE_MESSAGES[reason] as (details: FailureDetails<R>) => FailureDescription)(details);
}

/** Exit codes of `lab`. */
export const EXIT_CODES = { ok: 0, failed: 1, usage: 2, environment: 3, interrupted: 130 } as const satisfies Record<
  'ok' | FailureCategory,
  number
>;

/**
 * An expected error with a machine-readable reason. cli.ts catches it and prints its message, which comes from
 * failure-messages.ts.
 */
export class Failure<R extends FailureReason = FailureReason> extends Error {
  override readonly name = 'Failure';
  readonly reason: R;
  readonly details: FailureDetails<R>;
  /**
   * Determines the exit code. `usage` means that the command or lab file is wrong, and `environment` that the machine
   * is the cause.
   */
  readonly kind: FailureCategory;
  /** A one-line suggestion for fixing the problem. */
  readonly hint: string | undefined;

  constructor(reason: R, details: FailureDetails<R>) {
    const { kind, message, hint } = describeFailureReason(reason, details);
    super(message);
    this.reason = reason;
    this.details = details;
    this.kind = kind;
    this.hint = hint;
  }

  /** The process's exit code for this failure. */
  get exitCode(): number {
    return EXIT_CODES[this.kind];
  }
}
