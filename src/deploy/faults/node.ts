import { getNode } from '../../core/model/lookup.ts';
import { getFabricPortName } from '../../core/model/port-name.ts';
import { shellCommand } from '../../core/util/shell.ts';
import type { TimestampUs } from '../../nodes/faults/fault.ts';
import { hasHttpStatus } from '../../runtime/engine/engine-error.ts';
import { PlanRunner } from '../execute.ts';
import { type LabExecutor, ObservationError } from '../executor.ts';
import { acquireLabLock } from '../lab-lock.ts';
import { getRunningKernels, getStartedNodes, reconcile } from '../reconcile.ts';

/** How long to wait for the engine to report that a node's init process has exited. */
const EXIT_TIMEOUT_MS = 5000;

/**
 * Runs an engine operation that implements a fault.
 * @throws ObservationError if the engine does not support it. A rootless engine on cgroup v1 can neither pause nor
 * throttle a container.
 */
export async function runEngineFault<T>(node: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw hasHttpStatus(error, 500)
      ? new ObservationError(`cannot inject the fault on ${node}: ${error.message}`)
      : error;
  }
}

/**
 * Simulates a power failure by terminating the node's init process. The timestamp is read inside the node just before,
 * because the engine's kill call was observed to take effect 250 ms late.
 */
export async function killNode(executor: LabExecutor, node: string): Promise<TimestampUs> {
  const container = executor.getContainerId(node);
  if (!(await executor.engine.isRunning(container))) throw new ObservationError(`${node} is not running`);
  const beforeUs = await executor.nowUs();
  await disconnectUserContainer(executor, node);
  const command = executor.wrapCommand(shellCommand('kill -s TERM 1'), ['--outside', '--time']);
  const { stdout } = await executor.engine.exec(container, command, {
    signal: executor.signal,
  });
  const waitForExit = () =>
    executor.clock.pollUntil(async () => ((await executor.engine.isRunning(container)) ? undefined : true), {
      timeoutMs: EXIT_TIMEOUT_MS,
      intervalMs: 20,
      signal: executor.signal,
    });
  if (await waitForExit()) return Number(stdout.trim()) || beforeUs;
  const timeUs = await executor.nowUs();
  await executor.engine.kill(container);
  if (!(await waitForExit())) throw new ObservationError(`${node} is still running after being killed`);
  return timeUs;
}

/**
 * Deletes the interfaces of a node that shares its network with a user's container, since that container keeps running.
 */
async function disconnectUserContainer(executor: LabExecutor, name: string): Promise<void> {
  const node = getNode(executor.lab, name);
  if (node.container === undefined) return;
  for (const i of node.interfaces.keys()) await executor.runInFabric(['ip', 'link', 'del', getFabricPortName(name, i)]);
}

/** Stops a node's programs gracefully, in order, and then kills the node. */
export async function stopNode(executor: LabExecutor, node: string): Promise<TimestampUs> {
  const programs = (await executor.run(node, ['svc', 'status'])).split('\n').flatMap((l) => l.split(' ')[0] || []);
  const timestampsUs: TimestampUs[] = [];
  for (const program of programs)
    timestampsUs.push((await executor.tryRunTimed(node, ['svc', 'stop', program])).startedAtUs);
  timestampsUs.push(await killNode(executor, node));
  return Math.min(...timestampsUs);
}

/** Restarts and reconnects the nodes that have exited, except `kept`. Returns the time at which they are ready. */
export async function restartExitedNodes(
  executor: LabExecutor,
  kept: readonly string[],
  bootTimeoutMs: number,
): Promise<TimestampUs> {
  const options = { emit: () => undefined, signal: executor.signal };
  const { running, unfinished, lock } = await acquireLabLock(executor.engine, executor.running.name, {
    ...options,
    timeoutMs: bootTimeoutMs,
  });
  try {
    const kernels = getRunningKernels(running);
    const plan = reconcile(executor.lab, kernels, running, { unfinished, kept });
    await lock?.begin(getStartedNodes(plan));
    await new PlanRunner(executor.engine, executor.lab, kernels, running, { ...options, bootTimeoutMs }).run(plan);
    await lock?.commit();
  } finally {
    lock?.release();
  }
  return executor.nowUs();
}
