import type { FaultDefinition } from '../fault.ts';
import {
  describeFaultTarget,
  getProgramAdvertEffect,
  getProgramRoutingEffect,
  targetsEntireNode,
} from '../program-effects.ts';

/** Shuts down a node or a program gracefully, so that it can notify its peers. */
export const stopFault: FaultDefinition = {
  targetKind: 'node or program',
  summary: 'shut down the node gracefully, or send SIGTERM to the program',
  describe: (f) => [`${describeFaultTarget(f)} is stopped`, `${describeFaultTarget(f)} is restarted`],
  getAdvertEffect: (f, _, lab) => getProgramAdvertEffect(lab, f, { direct: 'resign', dataPlane: 'resign' }),
  // On SIGTERM, ospfd and ospf6d flush their LSAs, and bgpd closes its sessions.
  getRoutingEffect: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'notified'),
  getServerEffect: (f) => (f.program === undefined ? 'silent' : 'refusing'),
  isHarmlessOnBackup: true,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => false,
  getNodeEffect: (f) => (targetsEntireNode(f) ? 'exited' : 'running'),
};
