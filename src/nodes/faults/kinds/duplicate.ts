import { defineShapingFault } from '../netem-definition.ts';
import { defineFaultParameter } from '../parameter.ts';

/** Some frames from the node arrive twice. */
export const duplicateFault = defineShapingFault({
  summary: 'duplicate a percentage of the frames from the node',
  amount: defineFaultParameter('percentage', { defaultValue: '10%', min: '0.0001%', max: '100%' }),
  effectTemplate: 'has % of its frames duplicated',
  netem: (percentage) => `duplicate ${percentage}`,
});
