import { parseDuration } from '../../net/duration.ts';
import type { FaultDefinition } from '../fault.ts';

/** Slows a real server by keeping its programs suspended most of the time. */
export const slowFault: FaultDefinition = {
  aim: 'server',
  amount: { expects: 'a duration such as 200ms', standard: '200ms', fits: (t) => (parseDuration(t) ?? 0) > 0 },
  summary: "delay the real server's responses by up to this long, by repeatedly suspending its programs",
  words: ({ node, amount }) => [`${node} responds up to ${amount} late`, `${node} responds normally again`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
