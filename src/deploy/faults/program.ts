import type { Fault } from '../../core/model/fault.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { scriptCommand, shellCommand } from '../../core/util/shell.ts';
import type { FaultWithDefinition, TimestampUs } from '../../nodes/faults/fault.ts';
import { describeFaultTarget, KERNEL_PROGRAM, targetsEntireNode } from '../../nodes/faults/targets.ts';
import { HOST_KERNEL, kernels } from '../../nodes/kernels/index.ts';
import { type LabExecutor, ObservationError, type TimedExecResult } from '../executor.ts';
import { getRunningKernels } from '../reconcile.ts';
import { restartExitedNodes } from './node.ts';

const SIGNAL_TIMEOUT_MS = 5000;

/** Returns a function that runs commands where the program runs, and the program's process name. */
function locateProgram(
  executor: LabExecutor,
  node: string,
  name: string,
): [run: (command: readonly string[]) => Promise<TimedExecResult>, processName: string] {
  return name === KERNEL_PROGRAM
    ? [(command) => executor.runTimedInContainer(node, command), requireKernelProcess(executor, node)]
    : [(command) => executor.runTimed(node, command), name];
}

/** Sends SIGCONT to all processes of a program. */
export async function resumeProgram(executor: LabExecutor, { node, program: name = '' }: Fault): Promise<TimestampUs> {
  if (name === KERNEL_PROGRAM && findKernelProcess(executor, node) === undefined) return executor.nowUs();
  const [run, processName] = locateProgram(executor, node, name);
  return (await run(shellCommand('pids=$(pidof $1 || true); [ -z "$pids" ] || kill -s CONT $pids', processName)))
    .startedAtUs;
}

function createNoGuestKernelError(node: string): ObservationError {
  return new ObservationError(`${node} does not run a guest kernel`);
}

function findKernelProcess(executor: LabExecutor, node: string): string | undefined {
  return kernels[getRunningKernels(executor.running).get(node) ?? HOST_KERNEL].processName;
}

/**
 * Returns the process name of a node's guest kernel.
 * @throws ObservationError if it has none.
 */
function requireKernelProcess(executor: LabExecutor, node: string): string {
  const process = findKernelProcess(executor, node);
  if (process === undefined) throw createNoGuestKernelError(node);
  return process;
}

/**
 * Signals all processes of a program. They are suspended before SIGKILL, because a parent such as keepalived could
 * otherwise respawn a child and leave it orphaned.
 */
const SIGNAL_SCRIPT = '[ $1 != KILL ] || kill -s STOP $(pidof $2); kill -s $1 $(pidof $2)';

/** Sends a signal to every process of a program, and waits until /proc shows the expected state. */
export async function signalProgram(
  executor: LabExecutor,
  { node, program: name = '' }: Fault,
  signal: string,
  expectedState: string,
): Promise<TimestampUs> {
  const [run, processName] = locateProgram(executor, node, name);
  if (name === KERNEL_PROGRAM && (await run(shellCommand('pidof $1 || true', processName))).stdout.trim() === '')
    throw createNoGuestKernelError(node);
  const { startedAtUs } = await run(shellCommand(SIGNAL_SCRIPT, signal, processName));
  const statesCommand = shellCommand(
    `for p in $(pidof $1 || true); do sed -n 's/^State:\\t\\(.\\).*/\\1/p' /proc/$p/status 2>/dev/null || true; done`,
    processName,
  );
  const reachedState = await pollUntil(
    async () => {
      const actualStates = (await run(statesCommand)).stdout
        .trim()
        .split('\n')
        .filter((s) => s !== '' && s !== 'Z');
      return (expectedState === '' ? actualStates.length === 0 : actualStates.every((s) => expectedState.includes(s)))
        ? true
        : undefined;
    },
    { timeoutMs: SIGNAL_TIMEOUT_MS, intervalMs: 20, signal: executor.signal },
  );
  if (!reachedState) throw new ObservationError(`${name} on ${node} did not react to SIG${signal}`);
  return startedAtUs;
}

/** What `svc start` prints when a program exits during start-up. */
const EARLY_EXIT_MESSAGE = 'the service exited before it was ready';

/**
 * Restarts a node or program. A program that exits immediately counts as started, and the checks evaluate the
 * consequences.
 * @throws ObservationError if it cannot be started.
 */
export async function restartFaultTarget(
  executor: LabExecutor,
  fault: Fault,
  _: readonly FaultWithDefinition[],
  bootTimeoutMs: number,
): Promise<TimestampUs> {
  if (targetsEntireNode(fault)) return restartExitedNodes(executor, bootTimeoutMs);
  const start = scriptCommand('restart-program', fault.program ?? '');
  const { startedAtUs, code, stderr } = await executor.tryRunTimed(fault.node, start);
  if (code !== 0 && !stderr.includes(EARLY_EXIT_MESSAGE))
    throw new ObservationError(`cannot start ${describeFaultTarget(fault)}: ${stderr.trim()}`);
  return startedAtUs;
}

/** Returns a message if a restarted program has exited again. */
export async function describeExitAfterRestart(executor: LabExecutor, fault: Fault): Promise<string | undefined> {
  if (targetsEntireNode(fault)) return undefined;
  const { stdout } = await executor.tryRun(fault.node, ['svc', 'status', fault.program ?? '']);
  return / ended/.test(stdout)
    ? `${describeFaultTarget(fault)} exited again; see \`lab logs ${executor.running.name} ${fault.node}\``
    : undefined;
}
