import { parseDuration } from '../../../core/net/duration.ts';
import type { FaultDefinition } from '../fault.ts';

/** Slows a real server by keeping its programs suspended most of the time. */
export const slowFault: FaultDefinition = {
  targetKind: 'server',
  amount: { expects: 'a duration such as 200ms', defaultValue: '200ms', isValid: (t) => (parseDuration(t) ?? 0) > 0 },
  summary: "delay the real server's responses by up to this long, by repeatedly suspending its programs",
  describe: ({ node, amount }) => [`${node} responds up to ${amount} late`, `${node} responds normally again`],
  advertEffect: () => 'continue',
  routingEffect: () => 'unchanged',
  serverEffect: () => 'unbounded',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  nodeEffect: () => 'running',
};
