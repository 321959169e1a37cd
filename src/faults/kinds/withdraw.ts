import type { FaultDefinition } from '../fault.ts';

/** A director stops announcing its VIPs, and continues to work. */
export const withdrawFault: FaultDefinition = {
  aim: 'announcer',
  summary: "withdraw the director's VIPs from OSPF while it keeps running",
  words: ({ node }) => [`${node} withdraws its VIPs`, `${node} announces its VIPs again`],
  adverts: () => 'go on',
  routing: () => 'notified',
  serving: () => 'open',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
