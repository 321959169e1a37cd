import { parseDuration } from '../../net/duration.ts';
import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks } from '../link-effects.ts';

/** Takes a link down and up repeatedly. */
export const flapFault: FaultDefinition = {
  aim: 'wires',
  amount: { expects: 'a duration such as 500ms', standard: '500ms', fits: (t) => (parseDuration(t) ?? 0) > 0 },
  summary: 'toggle the link down and up at the given interval',
  words: (f) => [
    `the link of ${describeFaultLinks(f)} flaps every ${f.amount}`,
    `the link of ${describeFaultLinks(f)} stops flapping`,
  ],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  sparesBackup: false,
  returnsUnaware: () => true,
  staysMaster: () => true,
  node: () => 'runs',
};
