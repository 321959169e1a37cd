import { eventually } from '../eventually.ts';
import { kernels, PLAIN } from '../kernels/index.ts';
import type { Fault } from '../model/fault.ts';
import { type LabExecutor, ObservationError, type TimedExecResult } from '../plan/hand.ts';
import { runningKernels } from '../plan/reconcile.ts';
import { script, shell } from '../shell.ts';
import type { FaultWithDefinition, TimestampUs } from './fault.ts';
import { revive } from './node.ts';
import { isWholeNode, KERNEL, target } from './program-effects.ts';

const DEADLINE_MS = 5000;

/** Returns a function that runs commands where the program runs, and the program's process name. */
function where(
  hand: LabExecutor,
  node: string,
  name: string,
): [run: (command: readonly string[]) => Promise<TimedExecResult>, file: string] {
  return name === KERNEL
    ? [(command) => hand.timedOutside(node, command), processOf(hand, node)]
    : [(command) => hand.timed(node, command), name];
}

/** Sends SIGCONT to all processes of a program. */
export async function goOn(hand: LabExecutor, { node, program: name = '' }: Fault): Promise<TimestampUs> {
  if (name === KERNEL && kernelOf(hand, node) === undefined) return hand.now();
  const [run, file] = where(hand, node, name);
  return (await run(shell('pids=$(pidof $1 || true); [ -z "$pids" ] || kill -s CONT $pids', file))).at;
}

function noKernel(node: string): ObservationError {
  return new ObservationError(`${node} does not run a guest kernel`);
}

function kernelOf(hand: LabExecutor, node: string): string | undefined {
  return kernels[runningKernels(hand.running).get(node) ?? PLAIN].process;
}

/**
 * Returns the process name of a node's guest kernel.
 * @throws ObservationError if it has none.
 */
function processOf(hand: LabExecutor, node: string): string {
  const process = kernelOf(hand, node);
  if (process === undefined) throw noKernel(node);
  return process;
}

/**
 * Signals all processes of a program. They are suspended before SIGKILL, because a parent such as keepalived could
 * otherwise respawn a child and leave it orphaned.
 */
const SIGNAL = '[ $1 != KILL ] || kill -s STOP $(pidof $2); kill -s $1 $(pidof $2)';

/** Sends a signal to every process of a program, and waits until /proc shows the expected state. */
export async function signalTo(
  hand: LabExecutor,
  { node, program: name = '' }: Fault,
  signal: string,
  state: string,
): Promise<TimestampUs> {
  const [run, file] = where(hand, node, name);
  if (name === KERNEL && (await run(shell('pidof $1 || true', file))).stdout.trim() === '') throw noKernel(node);
  const { at } = await run(shell(SIGNAL, signal, file));
  const states = shell(
    `for p in $(pidof $1 || true); do sed -n 's/^State:\\t\\(.\\).*/\\1/p' /proc/$p/status 2>/dev/null || true; done`,
    file,
  );
  const shown = await eventually(
    async () => {
      const seen = (await run(states)).stdout
        .trim()
        .split('\n')
        .filter((s) => s !== '' && s !== 'Z');
      return (state === '' ? seen.length === 0 : seen.every((s) => state.includes(s))) ? true : undefined;
    },
    { within: DEADLINE_MS, every: 20, signal: hand.signal },
  );
  if (!shown) throw new ObservationError(`${name} on ${node} did not react to SIG${signal}`);
  return at;
}

/** What `svc start` prints when a program exits during start-up. */
const ENDED = 'the service exited before it was ready';

/**
 * Restarts a node or program. A program that exits immediately counts as started, and the checks evaluate the
 * consequences.
 * @throws ObservationError if it cannot be started.
 */
export async function again(
  hand: LabExecutor,
  fault: Fault,
  _: readonly FaultWithDefinition[],
  bootDeadline: number,
): Promise<TimestampUs> {
  if (isWholeNode(fault)) return revive(hand, bootDeadline);
  const start = script('restart-program', fault.program ?? '');
  const { at, code, stderr } = await hand.tryTimed(fault.node, start);
  if (code !== 0 && !stderr.includes(ENDED))
    throw new ObservationError(`cannot start ${target(fault)}: ${stderr.trim()}`);
  return at;
}

/** Returns a message if a restarted program has exited again. */
export async function endedAgain(hand: LabExecutor, fault: Fault): Promise<string | undefined> {
  if (isWholeNode(fault)) return undefined;
  const { stdout } = await hand.tryRun(fault.node, ['svc', 'status', fault.program ?? '']);
  return / ended/.test(stdout)
    ? `${target(fault)} exited again; see \`lab logs ${hand.running.name} ${fault.node}\``
    : undefined;
}
