import type { FaultDefinition } from '../fault.ts';
import {
  describeFaultTarget,
  getProgramAdvertEffect,
  getProgramRoutingEffect,
  targetsEntireNode,
} from '../program-effects.ts';

/** Shuts down a node or a program gracefully, so that it can notify its peers. */
export const stopFault: FaultDefinition = {
  aim: 'node or program',
  summary: 'shut down the node gracefully, or send SIGTERM to the program',
  words: (f) => [`${describeFaultTarget(f)} is stopped`, `${describeFaultTarget(f)} is restarted`],
  adverts: (f, _, lab) => getProgramAdvertEffect(lab, f, { own: 'resign', dataPlane: 'resign' }),
  routing: (f, domain, lab) => getProgramRoutingEffect(lab, f, domain, 'silent'),
  serving: (f) => (f.program === undefined ? 'silent' : 'refuses'),
  sparesBackup: true,
  returnsUnaware: () => false,
  staysMaster: () => false,
  node: (f) => (targetsEntireNode(f) ? 'ends' : 'runs'),
};
