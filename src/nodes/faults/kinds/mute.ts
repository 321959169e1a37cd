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
  advertEffect: getBlockedLinkAdvertEffect,
  routingEffect: getLinkRoutingEffect,
  serverEffect: () => 'silent',
  isHarmlessOnBackup: true,
  maySkipGarpOnRecovery: () => true,
  staysMaster: () => true,
  nodeEffect: () => 'running',
};
