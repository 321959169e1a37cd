import { parseDuration } from '../../../core/net/duration.ts';
import { defineShapingFault } from '../netem-definition.ts';

/** Frames from the node arrive late. */
export const delayFault = defineShapingFault({
  summary: 'delay traffic from the node',
  amount: { expects: 'a duration such as 50ms', defaultValue: '50ms', isValid: (t) => (parseDuration(t) ?? 0) > 0 },
  effectTemplate: 'is delayed by %',
  netem: (time) => `delay ${parseDuration(time)}ms`,
});
