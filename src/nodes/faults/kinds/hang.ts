import type { FaultDefinition } from '../fault.ts';
import {
  describeFaultTarget,
  getProgramAdvertEffect,
  getProgramRoutingEffect,
  KERNEL_PROGRAM,
} from '../program-effects.ts';

/** A program is stopped (SIGSTOP); its sockets stay open. */
export const hangFault: FaultDefinition = {
  targetKind: 'program',
  summary: 'suspend the program (SIGSTOP); NODE/kernel targets the guest kernel',
  describe: (f) => [`${describeFaultTarget(f)} hangs`, `${describeFaultTarget(f)} resumes`],
  // keepalived blocks on a hung data plane, so it goes silent instead of resigning.
  getAdvertEffect: (f, _, lab) => getProgramAdvertEffect(lab, f, { direct: 'stop', dataPlane: 'stop' }),
  getRoutingEffect: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'silent-bfd-up'),
  getServerEffect: () => 'unresponsive',
  isHarmlessOnBackup: true,
  // Client traffic can fill a hung kernel's receive queue, so that it never sees an advert from the other master.
  maySkipGarpOnRecovery: (f) => f.program === KERNEL_PROGRAM,
  staysMaster: () => true,
  getNodeEffect: (f) => (f.program === KERNEL_PROGRAM ? 'stalled' : 'running'),
};
