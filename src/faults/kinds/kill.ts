import type { FaultDefinition } from '../fault.ts';
import {
  describeFaultTarget,
  getProgramAdvertEffect,
  getProgramRoutingEffect,
  targetsEntireNode,
} from '../program-effects.ts';

/** Simulates a power failure of a node, or kills a program. */
export const killFault: FaultDefinition = {
  aim: 'node or program',
  summary: 'power off the node, or send SIGKILL to the program',
  words: (f) => [`${describeFaultTarget(f)} is killed`, `${describeFaultTarget(f)} is restarted`],
  adverts: (f, _, lab) => getProgramAdvertEffect(lab, f, { own: 'stop', dataPlane: 'resign' }),
  routing: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'silent'),
  serving: (f) => (f.program === undefined ? 'silent' : 'refuses'),
  sparesBackup: true,
  returnsUnaware: () => false,
  staysMaster: () => false,
  node: (f) => (targetsEntireNode(f) ? 'ends' : 'runs'),
};
