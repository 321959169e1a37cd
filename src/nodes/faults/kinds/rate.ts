import { defineShapingFault } from '../netem-definition.ts';
import { defineFaultParameter } from '../parameter.ts';

/** Frames from the node are limited to a rate. */
export const rateFault = defineShapingFault({
  summary: "limit the node's outgoing bandwidth",
  // netem counts bytes per second, and treats 0 as unlimited.
  amount: defineFaultParameter('rate', { defaultValue: '1mbit', min: '8bit', max: '1000gbit' }),
  effectTemplate: 'is limited to %',
  netem: (rate) => `rate ${rate}`,
});
