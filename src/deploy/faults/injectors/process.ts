import { KERNEL_PROGRAM } from '../../../nodes/faults/program-effects.ts';
import type { FaultInjector } from '../injector.ts';
import { killNode, stopNode } from '../node.ts';
import { restartFaultTarget, resumeProgram, signalProgram } from '../program.ts';

export const killInjector: FaultInjector = {
  inject: (executor, f) =>
    f.program === undefined || f.program === KERNEL_PROGRAM
      ? killNode(executor, f.node)
      : signalProgram(executor, f, 'KILL', ''),
  heal: restartFaultTarget,
};

export const stopInjector: FaultInjector = {
  inject: async (executor, f) =>
    f.program === undefined
      ? stopNode(executor, f.node)
      : (await executor.runTimed(f.node, ['svc', 'stop', f.program])).startedAtUs,
  heal: restartFaultTarget,
};

export const hangInjector: FaultInjector = {
  inject: (executor, f) => signalProgram(executor, f, 'STOP', 'T'),
  heal: resumeProgram,
};
