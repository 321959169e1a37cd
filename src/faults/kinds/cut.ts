import { getNode } from '../../model/lookup.ts';
import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks, getCarrierLossAdvertEffect, getLinkRoutingEffect } from '../link-effects.ts';

/** Takes a link down in both directions. */
export const cutFault: FaultDefinition = {
  aim: 'wires',
  summary: 'take the link down in both directions',
  words: (f) => [`the link of ${describeFaultLinks(f)} is cut`, `the link of ${describeFaultLinks(f)} is restored`],
  adverts: (f, vrrp, lab) => getCarrierLossAdvertEffect(f, vrrp, lab.vrrp),
  darkens: true,
  routing: getLinkRoutingEffect,
  serving: () => 'silent',
  sparesBackup: true,
  returnsUnaware: (f, lab) => !getNode(lab, f.node).carrier,
  staysMaster: (f, lab) => !getNode(lab, f.node).carrier,
  node: () => 'runs',
};
