import { parseAddress } from '../../net/cidr.ts';
import type { FaultDefinition } from '../fault.ts';

/** A node announces an address as its own, although another node holds it. */
export const poisonFault: FaultDefinition = {
  aim: 'node',
  amount: { called: 'ADDRESS', expects: 'the IPv4 address to claim', fits: (t) => parseAddress(t)?.family === 4 },
  summary: "claim another node's address with gratuitous ARP",
  words: ({ node, amount }) => [`${node} claims ${amount}`, `${node} no longer claims ${amount}`],
  adverts: () => 'go on',
  routing: () => 'stays',
  serving: () => 'open',
  sparesBackup: false,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: () => 'runs',
};
