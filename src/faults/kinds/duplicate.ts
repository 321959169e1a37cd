import { defineShapingFault } from '../netem-definition.ts';
import { isPercentage } from '../percentage.ts';

/** Some frames from the node arrive twice. */
export const duplicateFault = defineShapingFault({
  summary: 'duplicate a percentage of the frames from the node',
  amount: { expects: 'a percentage such as 10%', standard: '10%', fits: isPercentage },
  word: 'has % of its frames duplicated',
  netem: (percentage) => `duplicate ${percentage}`,
});
