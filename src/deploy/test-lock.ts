import { createInterface } from 'node:readline';
import type { EventSink } from '../core/events.ts';
import type { Engine, ExecStream } from '../runtime/engine/engine.ts';
import { EngineError } from '../runtime/engine/engine-error.ts';
import { raceWithAbort } from '../runtime/engine/streams.ts';
import { describeCurrentProcess } from './lab-lock.ts';
import type { RunningLab } from './lab-state.ts';

/** The lock and its holder's identity. They live in the fabric container, which holds the lab's network segments. */
const LOCK_FILE = '/lab/testing';
const HOLDER_FILE = '/lab/tester';
/** Time for an earlier test in this process to release the lock. */
const RELEASE_WAIT_SECONDS = '2';

/** Returns the process that holds the lock once it is acquired, or undefined on timeout or if the container exits. */
async function tryLock(
  engine: Engine,
  fabric: string,
  timeoutArgs: readonly string[],
  signal: AbortSignal,
): Promise<ExecStream | undefined> {
  const lockProcess = await engine.execStream(fabric, ['flock', ...timeoutArgs, LOCK_FILE, 'tee', HOLDER_FILE]);
  lockProcess.stdin.on('error', () => undefined); // the container has exited, which also ends stdout
  lockProcess.stdin.write(`${describeCurrentProcess()}\n`);
  const lines = createInterface({ input: lockProcess.stdout })[Symbol.asyncIterator]();
  try {
    return (await raceWithAbort(lines.next(), signal)).done ? undefined : lockProcess;
  } catch (error) {
    lockProcess.stdin.end();
    throw error;
  }
}

/**
 * Waits until no other process is testing or measuring the lab, since its faults would cause false failures. Returns a
 * function that releases the lock, or undefined if the lab was taken down. Exiting also releases the lock.
 */
export async function acquireTestLock(
  engine: Engine,
  { name, fabric }: RunningLab,
  emit: EventSink,
  signal: AbortSignal,
): Promise<(() => void) | undefined> {
  try {
    let lockProcess = await tryLock(engine, fabric.id, ['-w', RELEASE_WAIT_SECONDS], signal);
    if (!lockProcess) {
      const { stdout } = await engine.exec(fabric.id, ['cat', HOLDER_FILE]);
      emit({ type: 'note', text: `${name} is being tested by ${stdout.trim()}; waiting` });
      lockProcess = await tryLock(engine, fabric.id, [], signal);
    }
    return lockProcess && (() => void lockProcess.stdin.end());
  } catch (error) {
    if (error instanceof EngineError) return undefined;
    throw error;
  }
}
