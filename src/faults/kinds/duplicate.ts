import { shaping } from '../netem-definition.ts';
import { isShare } from '../percentage.ts';

/** Some frames from the node arrive twice. */
export const duplicate = shaping({
  summary: 'a share of the frames that the node sends arrives twice',
  amount: { expects: 'a share such as 10%', standard: '10%', fits: isShare },
  word: 'arrives twice (% of it)',
  netem: (share) => `duplicate ${share}`,
});
