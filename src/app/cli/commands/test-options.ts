import { isLabPath } from '../../../config/read.ts';
import { commandError } from '../../../core/errors/failure.ts';
import { DRIVER_CHOICES } from '../../../core/model/keywords.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { LabExecutor } from '../../../deploy/executor.ts';
import { listNodesStoppedByTest } from '../../../deploy/faults/heal.ts';
import { acquireLabLock } from '../../../deploy/lab-lock.ts';
import { formatUpCommand } from '../../../deploy/observe.ts';
import { DEFAULT_DRIVER } from '../../../nodes/drivers/index.ts';
import { parseShard, type Shard } from '../../../report/shards.ts';
import { hasRunFailed, type RepeatOptions, type StopCondition } from '../../../verify/scenario/repeat.ts';
import { grepLab } from '../../../verify/scenario/select-steps.ts';
import { observeScripts } from '../../../verify/scripts/observe.ts';
import type { KubernetesEngineMode } from '../../fleet/kubernetes-manifests.ts';
import { type LabOptions, loadLab } from '../../library/load-lab.ts';
import { reloadRunningLab } from '../../library/update-lab.ts';
import {
  booleanFlag,
  choiceFlag,
  commonFlags,
  countFlag,
  type FlagValues,
  groupFlags,
  parsedFlag,
  positiveIntegerFlag,
  regexFlag,
  repeatableFlag,
  stringFlag,
} from '../define-command.ts';
import { parseAxis } from '../matrix.ts';
import { createNoMatchFailure, type TestTarget } from '../select.ts';
import type { CommandSession } from '../session.ts';

/** The values of `lab test --on`. */
const REMOTE_TARGETS = ['swarm', 'kubernetes', 'array'] as const;

export type RemoteTarget = (typeof REMOTE_TARGETS)[number];

/** The engine that a Kubernetes task uses: a privileged sidecar in its pod, or the node's socket. */
const TASK_ENGINES = ['sidecar', 'socket'] as const satisfies readonly KubernetesEngineMode[];

const ATTACHED_MODES = ['--on swarm', '--on kubernetes', '--attach'] as const;

/** The modes in which each `lab test` flag is valid. The empty string is a local run. */
export const MODES_BY_FLAG = {
  engine: ['--on kubernetes'],
  dryRun: ['--on kubernetes'],
  captures: ['--on swarm', '--on kubernetes'],
  strict: ['', '--on swarm', '--on kubernetes', '--on array'],
  jobs: ['', '--on swarm', '--on kubernetes'],
  report: ['', ...ATTACHED_MODES],
  json: ['', ...ATTACHED_MODES],
  summary: ['', ...ATTACHED_MODES],
} as const;

/** Converts an option key to its flag: `dryRun` becomes `--dry-run`. */
export function toFlagName(name: string): string {
  return `--${name.replaceAll(/[A-Z]/g, (c) => `-${c.toLowerCase()}`)}`;
}

/** The flags of `lab test`. */
export const testFlags = {
  ...groupFlags('Select labs and steps', {
    all: booleanFlag('--all', 'Test all labs in ./labs, but skip those that need DPVS if no build is installed'),
    bundled: booleanFlag('--bundled', 'Like --all, but test the labs that come with lvslab'),
    grep: regexFlag(
      '--grep <pattern>',
      'Run only steps where this regular expression matches "LAB STEP" or, for one of their checks, "LAB STEP ID SUBJECT"; labs with no match are omitted',
    ),
    lastFailed: booleanFlag('--last-failed', 'Test only labs that did not pass their last run from this folder'),
    failedIn: stringFlag('--failed-in <dir>', 'Test only labs that did not pass in this report folder', 'folder'),
  }),
  ...groupFlags('Run', {
    watch: booleanFlag('--watch', 'Apply the changes and test again whenever a file of the lab is saved'),
    keep: commonFlags.keep(),
    bail: booleanFlag('--bail', 'Stop testing a lab after the first step with a failed check'),
    strict: booleanFlag(
      '--strict',
      'Fail on statements that keepalived ignores without effect, and do not skip labs that need DPVS',
    ),
    jobs: commonFlags.jobs(),
    ...commonFlags.clock(),
    timeout: commonFlags.timeout(),
    allowOutside: commonFlags.allowOutside(),
  }),
  ...groupFlags('Output', {
    verbose: commonFlags.verbose(),
    json: commonFlags.json(),
    report: stringFlag(
      '--report <dir>',
      'Save results, captures, logs, tables and report.html to this folder',
      'folder',
    ),
    summary: commonFlags.summary(),
  }),
  ...groupFlags('Repeat', {
    retries: countFlag(
      '--retries <n>',
      'Retry a lab up to n times if nothing failed but a stalled node made a check inconclusive',
    ),
    repeat: positiveIntegerFlag('--repeat <n>', 'Test each lab n times; labs with mixed results are marked flaky'),
    untilFailure: booleanFlag('--until-failure', 'Repeat each lab until it fails (limit with --repeat)'),
    failFast: booleanFlag('--fail-fast', 'Start no more labs or runs after a failure'),
  }),
  ...groupFlags('Choose software', {
    ...commonFlags.lab(),
    driver: choiceFlag(
      '--driver <driver>',
      'Load balancer for directors without `driver:`; `both` tests each lab with every driver that supports it',
      DRIVER_CHOICES,
    ),
    matrix: repeatableFlag(
      '--matrix <axis=values>',
      'Test each lab with every combination of values (axes: kernel, driver, dpvs, qemu, keepalived, frr)',
      parseAxis,
    ),
  }),
  ...groupFlags('Use several machines', {
    shard: parsedFlag<Shard>(
      '--shard <i/n>',
      'Test only shard i of n (labs are split the same way on every machine)',
      (input) => parseShard(input) ?? 'expected INDEX/TOTAL with INDEX from 1 to TOTAL, such as 1/4',
    ),
    durations: stringFlag(
      '--durations <path>',
      'Balance shards using a report folder or durations.json (default: labs/durations.json, if present)',
      'file',
    ),
    on: choiceFlag(
      '--on <where>',
      'Distribute labs across machines: on Docker Swarm, on the current `kubectl` cluster, or by printing an array job for another scheduler',
      REMOTE_TARGETS,
    ),
    engine: choiceFlag(
      '--engine <engine>',
      "With --on kubernetes: use a privileged engine in each pod (sidecar, the default) or the node's engine (socket)",
      TASK_ENGINES,
    ),
    dryRun: booleanFlag('--dry-run', 'With --on kubernetes: print the Indexed Job without applying it'),
    attach: stringFlag('--attach <job>', 'Attach to an existing job (add --on kubernetes for a Kubernetes job)'),
    captures: stringFlag(
      '--captures <where>',
      'With --on swarm or kubernetes: save full captures to a volume (Swarm), a volume claim (Kubernetes) or s3://BUCKET/PREFIX',
    ),
  }),
};

export type TestCommandOptions = FlagValues<typeof testFlags> & {
  /** Of a lab's repeated runs that pass, keep the evidence of only the last. */
  readonly discardPassedRuns?: boolean;
};

/** Returns the settings that apply to each lab's test. */
export function getRunSettings({ keep = false, bail = false, timeout, clock, seed, strict }: TestCommandOptions) {
  return { keep, bail, strict, bootTimeoutMs: timeout, clock, seed };
}

export function getRepeatPolicy({
  repeat,
  untilFailure,
  retries,
  discardPassedRuns,
}: TestCommandOptions): RepeatOptions {
  return {
    times: repeat ?? (untilFailure ? Number.POSITIVE_INFINITY : 1),
    untilFailure: untilFailure ?? false,
    retries: retries ?? 0,
    discardPassedRuns: discardPassedRuns ?? false,
  };
}

/** Returns whether to skip labs that need a driver which the user has neither installed nor asked for. */
export function skipsAbsentDrivers({
  all = false,
  bundled = false,
  strict,
  matrix,
  driver = DEFAULT_DRIVER,
}: TestCommandOptions): boolean {
  return (all || bundled) && !strict && !matrix && driver === DEFAULT_DRIVER;
}

/** Implements `--fail-fast`. */
export function createStopCondition({ failFast }: TestCommandOptions): StopCondition {
  let failed = false;
  return {
    onRunEnd: (result) => {
      failed ||= hasRunFailed(result);
    },
    shouldStop: () => failed && (failFast ?? false),
  };
}

/** Finds a target's lab and filters its steps by `--grep`, which sees `reportedName` instead of the instance name. */
export async function resolveLabToTest(
  session: CommandSession,
  target: TestTarget,
  { grep }: TestCommandOptions,
  reportedName?: string,
): Promise<{ lab: Lab; alreadyRunning: boolean }> {
  const found = await findLab(session, target.argument, { ...target, printWarnings: true });
  const lab = grep ? grepLab(found.lab, grep, reportedName) : found.lab;
  if (!lab) throw createNoMatchFailure(grep?.source ?? '', 1);
  return { ...found, lab };
}

/** Options that only take effect when a lab starts. */
const STARTUP_FLAGS = ['kernel', 'driver', 'dpvsPorts', 'dpvs', 'keepalived', 'qemu', 'frr'] as const;

/**
 * Loads a lab from its files, and returns whether it is already running.
 * @throws Failure if the running lab differs from the files in more than its scenario.
 */
export async function findLab(
  { engine, emit, signal }: CommandSession,
  argument: string,
  options: LabOptions & Pick<TestCommandOptions, 'timeout' | 'watch'> & { readonly printWarnings?: boolean },
): Promise<{ lab: Lab; alreadyRunning: boolean }> {
  const name = options.name ?? (isLabPath(argument) ? loadLab(argument, options).name : argument);
  const { running, unfinished, lock } = await acquireLabLock(engine, name, {
    emit,
    signal,
    timeoutMs: options.timeout,
  });
  lock?.release();
  if (!running.lab || !running.fabric?.running || unfinished === 'all') {
    const lab = loadLab(argument, options, options);
    return {
      lab: await observeScripts(engine, lab, { emit, signal, bootTimeoutMs: options.timeout }),
      alreadyRunning: false,
    };
  }
  const stoppedNodes = running.lab.nodes
    .filter((n) => !running.nodes.get(n.name)?.running || unfinished.includes(n.name))
    .map((n) => n.name);
  if (stoppedNodes.length > 0) {
    const executor = new LabExecutor(engine, { ...running, lab: running.lab, fabric: running.fabric }, signal);
    const stoppedByTest = await listNodesStoppedByTest(executor);
    const nodes = stoppedNodes.filter((node) => !stoppedByTest.includes(node));
    if (nodes.length > 0)
      throw commandError(
        `some nodes of lab "${name}" are not running: ${nodes.join(', ')}`,
        `run \`${formatUpCommand(running)}\` to restart them`,
      );
  }
  const ignoredFlags = STARTUP_FLAGS.filter((key) => options[key] !== undefined).map(toFlagName);
  if (ignoredFlags.length > 0 && !options.watch)
    emit({
      type: 'note',
      text: `${name} is already running, ignoring ${ignoredFlags.join(' and ')}; run \`lab down ${name}\` first, or start a copy with --name`,
    });
  const isInstanceName = argument === name;
  const lab = reloadRunningLab(running.lab, emit, {
    argument: isInstanceName ? undefined : argument,
    allowOutside: options.allowOutside,
  });
  return { lab, alreadyRunning: true };
}
