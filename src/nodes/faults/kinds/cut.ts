import { getNode } from '../../../core/model/lookup.ts';
import type { FaultDefinition } from '../fault.ts';
import { describeFaultLinks, getCarrierLossAdvertEffect, getLinkRoutingEffect } from '../link-effects.ts';

/** Takes a link down in both directions. */
export const cutFault: FaultDefinition = {
  targetKind: 'links',
  summary: 'take the link down in both directions',
  describe: (f) => [`the link of ${describeFaultLinks(f)} is cut`, `the link of ${describeFaultLinks(f)} is restored`],
  getAdvertEffect: (f, vrrp, lab) => getCarrierLossAdvertEffect(f, vrrp, lab.vrrp),
  dropsPeerCarrier: true,
  getRoutingEffect: getLinkRoutingEffect,
  getServerEffect: () => 'silent',
  isHarmlessOnBackup: true,
  maySkipGarpOnRecovery: (f, lab) => !getNode(lab, f.node).carrier,
  staysMaster: (f, lab) => !getNode(lab, f.node).carrier,
  getNodeEffect: () => 'running',
};
