import { parseDuration } from '../../net/duration.ts';
import type { FaultDefinition } from '../fault.ts';
import { where } from '../link-effects.ts';

/** Takes a link down and up repeatedly. */
export const flap: FaultDefinition = {
  aim: 'wires',
  amount: { expects: 'a duration such as 500ms', standard: '500ms', fits: (t) => (parseDuration(t) ?? 0) > 0 },
  summary: 'toggle the link down and up at the given interval',
  words: (f) => [`the link of ${where(f)} flaps every ${f.amount}`, `the link of ${where(f)} stops flapping`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  sparesBackup: false,
  returnsUnaware: () => true,
  staysMaster: () => true,
  node: () => 'runs',
};
