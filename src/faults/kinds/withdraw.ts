import type { FaultStory } from '../fault.ts';

/** A director stops announcing its VIPs, and continues to work. */
export const withdraw: FaultStory = {
  aim: 'announcer',
  summary: 'the director withdraws its VIPs from OSPF, and keeps working',
  words: ({ node }) => [`${node} withdraws its VIPs`, `${node} announces its VIPs again`],
  adverts: () => 'go on',
  routing: () => 'notified',
  serving: () => 'open',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
