import { isStatus } from '../engine/refusal.ts';
import { eventually } from '../eventually.ts';
import { nodeOf } from '../model/lookup.ts';
import { portName } from '../model/port-name.ts';
import { PlanRunner } from '../plan/execute.ts';
import { type LabExecutor, ObservationError } from '../plan/hand.ts';
import { takeTurn } from '../plan/hold.ts';
import { reconcile, runningKernels, startedBy } from '../plan/reconcile.ts';
import { shell } from '../shell.ts';
import type { TimestampUs } from './fault.ts';

/** How long to wait for the engine to report that a node's init process has exited. */
const END_MS = 5000;

/**
 * Runs an engine operation that implements a fault.
 * @throws ObservationError if the engine does not support it. A rootless engine on cgroup v1 can neither pause nor
 * throttle a container.
 */
export async function byEngine<T>(node: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw isStatus(error, 500) ? new ObservationError(`cannot inject the fault on ${node}: ${error.message}`) : error;
  }
}

/**
 * Simulates a power failure by terminating the node's init process. The timestamp is read inside the node just before,
 * because the engine's kill call was observed to take effect 250 ms late.
 */
export async function killNode(hand: LabExecutor, node: string): Promise<TimestampUs> {
  const container = hand.containerOf(node);
  if (!(await hand.engine.runs(container))) throw new ObservationError(`${node} is not running`);
  const before = await hand.now();
  await cutOff(hand, node);
  const command = shell('date +%s%6N; kill -s TERM 1');
  const { stdout } = await hand.engine.exec(container, hand.marked(command), { signal: hand.signal });
  const ended = () =>
    eventually(async () => ((await hand.engine.runs(container)) ? undefined : true), {
      within: END_MS,
      every: 20,
      signal: hand.signal,
    });
  if (await ended()) return Number(stdout.trim()) || before;
  const at = await hand.now();
  await hand.engine.kill(container);
  if (!(await ended())) throw new ObservationError(`${node} is still running after being killed`);
  return at;
}

/**
 * Deletes the interfaces of a node that shares its network with a user's container, since that container keeps running.
 */
async function cutOff(hand: LabExecutor, name: string): Promise<void> {
  const node = nodeOf(hand.lab, name);
  if (node.container === undefined) return;
  for (const i of node.interfaces.keys()) await hand.runInFabric(['ip', 'link', 'del', portName(name, i)]);
}

/** Stops a node's programs gracefully, in order, and then kills the node. */
export async function stopNode(hand: LabExecutor, node: string): Promise<TimestampUs> {
  const programs = (await hand.run(node, ['svc', 'status'])).split('\n').flatMap((l) => l.split(' ')[0] || []);
  const stamps: TimestampUs[] = [];
  for (const program of programs) stamps.push((await hand.tryTimed(node, ['svc', 'stop', program])).at);
  stamps.push(await killNode(hand, node));
  return Math.min(...stamps);
}

/** Restarts and reconnects the nodes that have exited. Returns the time at which they are ready. */
export async function revive(hand: LabExecutor, bootDeadline: number): Promise<TimestampUs> {
  const options = { emit: () => undefined, signal: hand.signal };
  const { running, unfinished, hold } = await takeTurn(hand.engine, hand.running.name, {
    ...options,
    within: bootDeadline,
  });
  try {
    const kernels = runningKernels(running);
    const plan = reconcile(hand.lab, kernels, running, { unfinished });
    await hold?.begin(startedBy(plan));
    await new PlanRunner(hand.engine, hand.lab, kernels, running, { ...options, bootDeadline }).run(plan);
    await hold?.done();
  } finally {
    hold?.release();
  }
  return hand.now();
}
