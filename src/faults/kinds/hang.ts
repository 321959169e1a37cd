import type { FaultDefinition } from '../fault.ts';
import {
  describeFaultTarget,
  getProgramAdvertEffect,
  getProgramRoutingEffect,
  KERNEL_PROGRAM,
} from '../program-effects.ts';

/** A program is stopped (SIGSTOP); its sockets stay open. */
export const hangFault: FaultDefinition = {
  aim: 'program',
  summary: 'suspend the program (SIGSTOP); NODE/kernel targets the guest kernel',
  words: (f) => [`${describeFaultTarget(f)} hangs`, `${describeFaultTarget(f)} resumes`],
  // keepalived blocks on a hung data plane, so it goes silent instead of resigning.
  adverts: (f, _, lab) => getProgramAdvertEffect(lab, f, { own: 'stop', dataPlane: 'stop' }),
  routing: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'silent beside BFD'),
  serving: () => 'accepts',
  sparesBackup: true,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: (f) => (f.program === KERNEL_PROGRAM ? 'stalls' : 'runs'),
};
