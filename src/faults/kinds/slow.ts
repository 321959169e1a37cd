import { parseDuration } from '../../net/duration.ts';
import type { FaultStory } from '../fault.ts';

/** Slows a real server by keeping its programs suspended most of the time. */
export const slow: FaultStory = {
  aim: 'server',
  amount: { expects: 'a time such as 200ms', standard: '200ms', fits: (t) => (parseDuration(t) ?? 0) > 0 },
  summary: 'the real server answers up to this much later: its programs are stopped in between',
  words: ({ node, amount }) => [`${node} answers up to ${amount} late`, `${node} answers at once again`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
