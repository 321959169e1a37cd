import { parseAddress } from '../../../core/net/cidr.ts';
import type { FaultDefinition } from '../fault.ts';

/** A node announces an address as its own, although another node holds it. */
export const poisonFault: FaultDefinition = {
  targetKind: 'node',
  amount: {
    placeholder: 'ADDRESS',
    expects: 'the IPv4 address to claim',
    isValid: (t) => parseAddress(t)?.family === 4,
  },
  summary: "claim another node's address with gratuitous ARP",
  describe: ({ node, amount }) => [`${node} claims ${amount}`, `${node} no longer claims ${amount}`],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: () => 'unchanged',
  getServerEffect: () => 'unbounded',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
