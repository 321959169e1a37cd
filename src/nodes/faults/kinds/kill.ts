import type { FaultDefinition } from '../fault.ts';
import {
  describeFaultTarget,
  getProgramAdvertEffect,
  getProgramRoutingEffect,
  targetsEntireNode,
} from '../program-effects.ts';

/** Simulates a power failure of a node, or kills a program. */
export const killFault: FaultDefinition = {
  targetKind: 'node or program',
  summary: 'power off the node, or send SIGKILL to the program',
  describe: (f) => [`${describeFaultTarget(f)} is killed`, `${describeFaultTarget(f)} is restarted`],
  getAdvertEffect: (f, _, lab) => getProgramAdvertEffect(lab, f, { direct: 'stop', dataPlane: 'resign' }),
  getRoutingEffect: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'silent'),
  getServerEffect: (f) => (f.program === undefined ? 'silent' : 'refusing'),
  isHarmlessOnBackup: true,
  maySkipGarpOnRecovery: () => false,
  staysMaster: () => false,
  getNodeEffect: (f) => (targetsEntireNode(f) ? 'exited' : 'running'),
};
