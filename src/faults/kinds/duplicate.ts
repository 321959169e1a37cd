import { shaping } from '../netem-definition.ts';
import { isShare } from '../percentage.ts';

/** Some frames from the node arrive twice. */
export const duplicate = shaping({
  summary: 'duplicate a percentage of the frames from the node',
  amount: { expects: 'a percentage such as 10%', standard: '10%', fits: isShare },
  word: 'has % of its frames duplicated',
  netem: (share) => `duplicate ${share}`,
});
