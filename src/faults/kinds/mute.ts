import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks, getBlockedLinkAdvertEffect, getLinkRoutingEffect } from '../link-effects.ts';

/** Drops a node's outgoing traffic. */
export const muteFault: FaultDefinition = {
  aim: 'wires',
  summary: 'drop all traffic from the node; incoming traffic is unaffected',
  words: (f) => [
    `traffic from ${describeFaultLinks(f)} is dropped`,
    `traffic from ${describeFaultLinks(f)} is restored`,
  ],
  adverts: getBlockedLinkAdvertEffect,
  routing: getLinkRoutingEffect,
  serving: () => 'silent',
  sparesBackup: true,
  returnsUnaware: () => true,
  staysMaster: () => true,
  node: () => 'runs',
};
