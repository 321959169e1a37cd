import { eventually } from '../../eventually.ts';
import { ObservationError } from '../../plan/hand.ts';
import type { FaultInjector } from '../injector.ts';
import { byEngine } from '../node.ts';

const FREEZE_MS = 10_000;

export const pauseInjector: FaultInjector = {
  async inject(hand, { node }) {
    let why = '';
    // The freezer of cgroup version 1 may fail on busy processes and must be retried (the kernel's
    // freezer-subsystem.rst).
    const paused = await eventually(
      async () => {
        const at = await hand.now();
        try {
          await byEngine(node, () => hand.engine.pause(hand.containerOf(node)));
          return at;
        } catch (error) {
          why = (error as Error).message;
          if (!/unable to freeze/.test(why)) throw error;
          return undefined;
        }
      },
      { within: FREEZE_MS, every: 20, signal: hand.signal },
    );
    if (paused === undefined) throw new ObservationError(`cannot pause ${node}: ${why}`);
    return paused;
  },
  async heal(hand, { node }) {
    const at = await hand.now();
    await hand.engine.unpause(hand.containerOf(node)).catch((error: Error) => {
      if (!/not (paused|running)/.test(error.message)) throw error;
    });
    return at;
  },
};

export const starveInjector: FaultInjector = {
  async inject(hand, { node, amount = '' }) {
    const at = await hand.now();
    await byEngine(node, () => hand.engine.limitCpu(hand.containerOf(node), Number.parseFloat(amount) / 100));
    return at;
  },
  async heal(hand, { node }) {
    const at = await hand.now();
    // If the engine does not support CPU limits, there is nothing to undo.
    await byEngine(node, () => hand.engine.limitCpu(hand.containerOf(node), 0)).catch((error: unknown) => {
      if (!(error instanceof ObservationError)) throw error;
    });
    return at;
  },
};
