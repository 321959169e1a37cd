import { parseDuration } from '../../../core/net/duration.ts';
import { scriptCommand } from '../../../core/util/shell.ts';
import { addServerFilter, removeServerFilter } from '../filter.ts';
import type { FaultInjector } from '../injector.ts';
import { listServerPrograms } from '../server.ts';

export const slowInjector: FaultInjector = {
  async inject(executor, { node, amount = '' }) {
    const pauseSeconds = String((parseDuration(amount) ?? 0) / 1000);
    return (
      await executor.runTimed(
        node,
        scriptCommand('slow', 'on', pauseSeconds, ...listServerPrograms(executor.lab, node)),
      )
    ).startedAtUs;
  },
  async heal(executor, { node }) {
    await executor.run(node, scriptCommand('slow', 'off', ...listServerPrograms(executor.lab, node)));
    return executor.nowUs();
  },
};

export const resetInjector: FaultInjector = {
  inject: (executor, f) => addServerFilter(executor, f, 'reset'),
  heal: removeServerFilter,
};

export const halfopenInjector: FaultInjector = {
  inject: (executor, f) => addServerFilter(executor, f, 'silence'),
  heal: removeServerFilter,
};
