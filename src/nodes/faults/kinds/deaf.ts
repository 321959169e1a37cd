import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks, getLinkRoutingEffect } from '../link-effects.ts';

/** Drops a node's incoming traffic. */
export const deafFault: FaultDefinition = {
  targetKind: 'links',
  summary: 'drop all traffic to the node; outgoing traffic is unaffected',
  describe: (f) => [
    `traffic to ${describeFaultLinks(f)} is dropped`,
    `traffic to ${describeFaultLinks(f)} is restored`,
  ],
  getAdvertEffect: () => 'continue',
  getRoutingEffect: getLinkRoutingEffect,
  getServerEffect: () => 'silent',
  isHarmlessOnBackup: false,
  maySkipGarpOnRecovery: () => true,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
