import { isLabPath } from '../../../config/read.ts';
import { commandError } from '../../../core/errors/failure.ts';
import type { DriverChoice } from '../../../core/model/keywords.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { LabExecutor } from '../../../deploy/executor.ts';
import { listNodesStoppedByTest } from '../../../deploy/faults/heal.ts';
import { acquireLabLock } from '../../../deploy/lab-lock.ts';
import { formatUpCommand } from '../../../deploy/observe.ts';
import { DEFAULT_DRIVER } from '../../../nodes/drivers/index.ts';
import type { ClockOptions } from '../../../verify/scenario/choose-clock.ts';
import { hasRunFailed, type RepeatOptions, type StopCondition } from '../../../verify/scenario/repeat.ts';
import { grepLab } from '../../../verify/scenario/select-steps.ts';
import { observeScripts } from '../../../verify/scripts/observe.ts';
import type { KubernetesEngineMode } from '../../fleet/kubernetes-manifests.ts';
import { type LabOptions, loadLab } from '../../library/load-lab.ts';
import { reloadRunningLab } from '../../library/update-lab.ts';
import type { MatrixAxis } from '../matrix.ts';
import type { TestSelection, TestTarget } from '../select.ts';
import { createNoMatchFailure } from '../select.ts';
import type { CommandSession } from '../session.ts';

/** The values of `lab test --on`. */
export const REMOTE_TARGETS = ['swarm', 'kubernetes', 'array'] as const;

export type RemoteTarget = (typeof REMOTE_TARGETS)[number];

/** The engine that a Kubernetes task uses: a privileged sidecar in its pod, or the node's socket. */
export const TASK_ENGINES = ['sidecar', 'socket'] as const satisfies readonly KubernetesEngineMode[];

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

export interface TestCommandOptions extends Omit<LabOptions, 'driver'>, TestSelection, ClockOptions {
  readonly driver?: DriverChoice;
  readonly json?: boolean;
  /** Show every check with its details. */
  readonly verbose?: boolean;
  readonly report?: string;
  /** Of a lab's repeated runs that pass, keep the evidence of only the last. */
  readonly discardPassedRuns?: boolean;
  readonly keep?: boolean;
  /** Test again whenever a file of the lab changes. */
  readonly watch?: boolean;
  /** Stop testing a lab after the first step with a failed check. */
  readonly bail?: boolean;
  readonly timeout: number;
  readonly all?: boolean;
  /** With `all`, treat a lab whose driver is not installed as an error. */
  readonly strict?: boolean;
  /** How many times a lab is re-run if a check was inconclusive because a node was stalled. */
  readonly retries?: number;
  /** Number of labs to run in parallel. Defaults to what CPUs and memory allow. */
  readonly jobs?: number;
  /** File to append a Markdown summary to. */
  readonly summary?: string;
  /** Test each lab with every combination of these axes. */
  readonly matrix?: readonly MatrixAxis[];
  /** Where to run the labs. Defaults to the local engine. */
  readonly on?: RemoteTarget;
  /** The engine that Kubernetes tasks use. */
  readonly engine?: (typeof TASK_ENGINES)[number];
  /** Print the Kubernetes objects without applying them. */
  readonly dryRun?: boolean;
  /** ID of a Swarm or Kubernetes job to attach to. */
  readonly attach?: string;
  /** Where remote tasks save full captures: a volume or an object store URL. */
  readonly captures?: string;
  /** Number of runs per lab. */
  readonly repeat?: number;
  /** Stop repeating a lab after its first failure. */
  readonly untilFailure?: boolean;
  /** Start no more runs after any failure. */
  readonly failFast?: boolean;
}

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
const STARTUP_FLAGS = [
  ['kernel', '--kernel'],
  ['driver', '--driver'],
  ['dpvsPorts', '--dpvs-ports'],
  ['dpvs', '--dpvs'],
  ['keepalived', '--keepalived'],
  ['qemu', '--qemu'],
  ['frr', '--frr'],
] as const satisfies readonly (readonly [keyof LabOptions, string])[];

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
  const ignoredFlags = STARTUP_FLAGS.filter(([key]) => options[key] !== undefined).map(([, flag]) => flag);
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
