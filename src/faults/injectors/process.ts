import type { FaultInjector } from '../injector.ts';
import { killNode, stopNode } from '../node.ts';
import { again, goOn, signalTo } from '../program.ts';
import { KERNEL } from '../program-effects.ts';

export const killInjector: FaultInjector = {
  inject: (hand, f) =>
    f.program === undefined || f.program === KERNEL ? killNode(hand, f.node) : signalTo(hand, f, 'KILL', ''),
  heal: again,
};

export const stopInjector: FaultInjector = {
  inject: async (hand, f) =>
    f.program === undefined ? stopNode(hand, f.node) : (await hand.timed(f.node, ['svc', 'stop', f.program])).at,
  heal: again,
};

export const hangInjector: FaultInjector = {
  inject: (hand, f) => signalTo(hand, f, 'STOP', 'T'),
  heal: goOn,
};
