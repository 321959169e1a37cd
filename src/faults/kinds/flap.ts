import { parseDuration } from '../../net/duration.ts';
import type { FaultStory } from '../fault.ts';
import { where } from '../link-effects.ts';

/** Takes a link down and up repeatedly. */
export const flap: FaultStory = {
  aim: 'wires',
  amount: { expects: 'a time such as 500ms', standard: '500ms', fits: (t) => (parseDuration(t) ?? 0) > 0 },
  summary: 'the wire goes down and up, each for the given time',
  words: (f) => [`wire of ${where(f)} flaps every ${f.amount}`, `wire of ${where(f)} stops flapping`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  sparesBackup: false,
  returnsUnaware: () => true,
  staysMaster: () => true,
  node: () => 'runs',
};
