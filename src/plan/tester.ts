import { createInterface } from 'node:readline';
import type { Engine, ExecStream } from '../engine/engine.ts';
import { Refusal } from '../engine/refusal.ts';
import { unlessAborted } from '../engine/streams.ts';
import type { Emit } from '../events.ts';
import { whoWeAre } from './hold.ts';
import type { RunningLab } from './lab-state.ts';

/** In a lab's fabric: the file whose lock is the right to test, and the one that says who has it. */
const [LOCK, TESTER] = ['/lab/testing', '/lab/tester'];
/** Seconds in which an earlier test of this process lets go. */
const LETS_GO = '2';

/** Returns the keeper of the lock once it has it; undefined if its time is over, or the fabric ended. */
async function ask(
  engine: Engine,
  fabric: string,
  limit: readonly string[],
  signal: AbortSignal,
): Promise<ExecStream | undefined> {
  const keeper = await engine.execStream(fabric, ['flock', ...limit, LOCK, 'tee', TESTER]);
  keeper.stdin.on('error', () => undefined); // the fabric is gone, and no line comes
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
 * Waits until no other process tests or measures the lab: its faults would be this one's failures. Returns what lets others
 * go on, as the end of this process does; undefined if the lab was taken down meanwhile.
 */
export async function becomeTester(
  engine: Engine,
  { name, fabric }: RunningLab,
  emit: Emit,
  signal: AbortSignal,
): Promise<(() => void) | undefined> {
  try {
    let keeper = await ask(engine, fabric.id, ['-w', LETS_GO], signal);
    if (!keeper) {
      const { stdout } = await engine.exec(fabric.id, ['cat', TESTER]);
      emit({ type: 'note', text: `${name} is being tested by ${stdout.trim()}; waiting for it` });
      keeper = await ask(engine, fabric.id, [], signal);
    }
    return keeper && (() => void keeper.stdin.end());
  } catch (error) {
    if (error instanceof Refusal) return undefined;
    throw error;
  }
}
