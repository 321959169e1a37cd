import type { FaultDefinition } from '../fault.ts';

/** A director stops announcing its VIPs, and continues to work. */
export const withdrawFault: FaultDefinition = {
  targetKind: 'routing director',
  summary: "withdraw the director's VIPs from OSPF while it keeps running",
  describe: ({ node }) => [`${node} withdraws its VIPs`, `${node} announces its VIPs again`],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'notified',
  getServerEffect: () => 'unbounded',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
