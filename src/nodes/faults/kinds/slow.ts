import type { FaultDefinition } from '../fault.ts';
import { defineFaultParameter } from '../parameter.ts';

/** Slows a real server by keeping its programs suspended most of the time. */
export const slowFault: FaultDefinition = {
  targetKind: 'server',
  amount: defineFaultParameter('duration', { defaultValue: '200ms', min: '1ms', max: '1440m' }),
  summary: "delay the real server's responses by up to this long, by repeatedly suspending its programs",
  describe: ({ node, amount }) => [`${node} responds up to ${amount} late`, `${node} responds normally again`],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'unchanged',
  getServerEffect: () => 'unbounded',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
