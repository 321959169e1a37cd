import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks, getBlockedLinkAdvertEffect, getLinkRoutingEffect } from '../link-effects.ts';

/** Drops a node's outgoing traffic. */
export const muteFault: FaultDefinition = {
  targetKind: 'links',
  summary: 'drop all traffic from the node; incoming traffic is unaffected',
  describe: (f) => [
    `traffic from ${describeFaultLinks(f)} is dropped`,
    `traffic from ${describeFaultLinks(f)} is restored`,
  ],
  getAdvertEffect: getBlockedLinkAdvertEffect,
  getRoutingEffect: getLinkRoutingEffect,
  getServerEffect: () => 'silent',
  isHarmlessOnBackup: true,
  maySkipGarpOnRecovery: () => true,
  staysMaster: () => true,
  getNodeEffect: () => 'running',
};
