import { parseDuration } from '../../net/duration.ts';
import { script } from '../../shell.ts';
import { filter, unfilter } from '../filter.ts';
import type { FaultInjector } from '../injector.ts';
import { programsOf } from '../server.ts';

export const slowInjector: FaultInjector = {
  async inject(hand, { node, amount = '' }) {
    const pause = String((parseDuration(amount) ?? 0) / 1000);
    return (await hand.timed(node, script('slow', 'on', pause, ...programsOf(hand.lab, node)))).at;
  },
  async heal(hand, { node }) {
    await hand.run(node, script('slow', 'off', ...programsOf(hand.lab, node)));
    return hand.now();
  },
};

export const resetInjector: FaultInjector = {
  inject: (hand, f) => filter(hand, f, 'reset'),
  heal: unfilter,
};

export const halfopenInjector: FaultInjector = {
  inject: (hand, f) => filter(hand, f, 'silence'),
  heal: unfilter,
};
