import { parseDuration } from '../../../core/net/duration.ts';
import { defineShapingFault } from '../netem-definition.ts';
import { defineFaultParameter } from '../parameter.ts';

/** Frames from the node arrive late. */
export const delayFault = defineShapingFault({
  summary: 'delay traffic from the node',
  // Older versions of tc pass the delay as 32-bit ticks, which overflow at 274 s.
  amount: defineFaultParameter('duration', { defaultValue: '50ms', min: '1ms', max: '4m' }),
  effectTemplate: 'is delayed by %',
  netem: (time) => `delay ${parseDuration(time)}ms`,
});
