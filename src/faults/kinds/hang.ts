import type { FaultDefinition } from '../fault.ts';
import { advertsOf, KERNEL, routingOf, target } from '../program-effects.ts';

/** A program is stopped (SIGSTOP); its sockets stay open. */
export const hang: FaultDefinition = {
  aim: 'program',
  summary: 'suspend the program (SIGSTOP); NODE/kernel targets the guest kernel',
  words: (f) => [`${target(f)} hangs`, `${target(f)} resumes`],
  // keepalived blocks on a hung data plane, so it goes silent instead of resigning.
  adverts: (f, _, lab) => advertsOf(lab, f, { own: 'stop', dataPlane: 'stop' }),
  routing: (f, domain, lab) => routingOf(lab, f, domain, 'silent beside BFD'),
  serving: () => 'accepts',
  sparesBackup: true,
  returnsUnaware: () => false,
  staysMaster: () => true,
  node: (f) => (f.program === KERNEL ? 'stalls' : 'runs'),
};
