import { pollUntil } from '../../../core/util/poll.ts';
import { ObservationError } from '../../executor.ts';
import type { FaultInjector } from '../injector.ts';
import { runEngineFault } from '../node.ts';

const FREEZE_TIMEOUT_MS = 10_000;

export const pauseInjector: FaultInjector = {
  async inject(executor, { node }) {
    let reason = '';
    // The freezer of cgroup version 1 may fail on busy processes and must be retried (the kernel's
    // freezer-subsystem.rst).
    const pausedAtUs = await pollUntil(
      async () => {
        const timeUs = await executor.nowUs();
        try {
          await runEngineFault(node, () => executor.engine.pause(executor.getContainerId(node)));
          return timeUs;
        } catch (error) {
          reason = (error as Error).message;
          if (!/unable to freeze/.test(reason)) throw error;
          return undefined;
        }
      },
      { timeoutMs: FREEZE_TIMEOUT_MS, intervalMs: 20, signal: executor.signal },
    );
    if (pausedAtUs === undefined) throw new ObservationError(`cannot pause ${node}: ${reason}`);
    return pausedAtUs;
  },
  async heal(executor, { node }) {
    const timeUs = await executor.nowUs();
    await executor.engine.unpause(executor.getContainerId(node)).catch((error: Error) => {
      if (!/not (paused|running)/.test(error.message)) throw error;
    });
    return timeUs;
  },
};

export const starveInjector: FaultInjector = {
  async inject(executor, { node, amount = '' }) {
    const timeUs = await executor.nowUs();
    await runEngineFault(node, () =>
      executor.engine.limitCpu(executor.getContainerId(node), Number.parseFloat(amount) / 100),
    );
    return timeUs;
  },
  async heal(executor, { node }) {
    const timeUs = await executor.nowUs();
    // If the engine does not support CPU limits, there is nothing to undo.
    await runEngineFault(node, () => executor.engine.limitCpu(executor.getContainerId(node), 0)).catch(
      (error: unknown) => {
        if (!(error instanceof ObservationError)) throw error;
      },
    );
    return timeUs;
  },
};
