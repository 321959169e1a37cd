import { defineShapingFault } from '../netem-definition.ts';
import { isPercentage } from '../percentage.ts';

/** Some frames from the node arrive twice. */
export const duplicateFault = defineShapingFault({
  summary: 'duplicate a percentage of the frames from the node',
  amount: { expects: 'a percentage such as 10%', defaultValue: '10%', isValid: isPercentage },
  effectTemplate: 'has % of its frames duplicated',
  netem: (percentage) => `duplicate ${percentage}`,
});
