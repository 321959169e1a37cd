import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks, getLinkRoutingEffect } from '../link-effects.ts';

/** Drops a node's incoming traffic. */
export const deafFault: FaultDefinition = {
  aim: 'wires',
  summary: 'drop all traffic to the node; outgoing traffic is unaffected',
  words: (f) => [`traffic to ${describeFaultLinks(f)} is dropped`, `traffic to ${describeFaultLinks(f)} is restored`],
  adverts: () => 'go on',
  routing: getLinkRoutingEffect,
  serving: () => 'silent',
  sparesBackup: false,
  returnsUnaware: () => true,
  staysMaster: () => true,
  node: () => 'runs',
};
