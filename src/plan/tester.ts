import { createInterface } from 'node:readline';
import type { Engine, ExecStream } from '../engine/engine.ts';
import { EngineError } from '../engine/refusal.ts';
import { unlessAborted } from '../engine/streams.ts';
import type { EventSink } from '../events.ts';
import { whoWeAre } from './hold.ts';
import type { RunningLab } from './lab-state.ts';

/** Files in the fabric: the test lock, and the identity of its holder. */
const [LOCK, TESTER] = ['/lab/testing', '/lab/tester'];
/** Time for an earlier test in this process to release the lock. */
const LETS_GO = '2';

/** Returns the process that holds the lock once it is acquired, or undefined on timeout or if the fabric exits. */
async function ask(
  engine: Engine,
  fabric: string,
  limit: readonly string[],
  signal: AbortSignal,
): Promise<ExecStream | undefined> {
  const keeper = await engine.execStream(fabric, ['flock', ...limit, LOCK, 'tee', TESTER]);
  keeper.stdin.on('error', () => undefined); // the fabric has exited, which also ends stdout
  keeper.stdin.write(`${whoWeAre()}\n`);
  const lines = createInterface({ input: keeper.stdout })[Symbol.asyncIterator]();
  try {
    return (await unlessAborted(lines.next(), signal)).done ? undefined : keeper;
  } catch (error) {
    keeper.stdin.end();
    throw error;
  }
}

/**
 * Waits until no other process is testing or measuring the lab, since its faults would cause false failures. Returns a
 * function that releases the lock, or undefined if the lab was taken down. Exiting also releases the lock.
 */
export async function becomeTester(
  engine: Engine,
  { name, fabric }: RunningLab,
  emit: EventSink,
  signal: AbortSignal,
): Promise<(() => void) | undefined> {
  try {
    let keeper = await ask(engine, fabric.id, ['-w', LETS_GO], signal);
    if (!keeper) {
      const { stdout } = await engine.exec(fabric.id, ['cat', TESTER]);
      emit({ type: 'note', text: `${name} is being tested by ${stdout.trim()}; waiting` });
      keeper = await ask(engine, fabric.id, [], signal);
    }
    return keeper && (() => void keeper.stdin.end());
  } catch (error) {
    if (error instanceof EngineError) return undefined;
    throw error;
  }
}
