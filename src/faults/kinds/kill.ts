import type { FaultDefinition } from '../fault.ts';
import { advertsOf, isWholeNode, routingOf, target } from '../program-effects.ts';

/** Simulates a power failure of a node, or kills a program. */
export const kill: FaultDefinition = {
  aim: 'node or program',
  summary: 'power off the node, or send SIGKILL to the program',
  words: (f) => [`${target(f)} is killed`, `${target(f)} is restarted`],
  adverts: (f, _, lab) => advertsOf(lab, f, { own: 'stop', dataPlane: 'resign' }),
  routing: (f, domain, lab) => routingOf(lab, f, domain, 'silent'),
  serving: (f) => (f.program === undefined ? 'silent' : 'refuses'),
  sparesBackup: true,
  returnsUnaware: () => false,
  staysMaster: () => false,
  node: (f) => (isWholeNode(f) ? 'ends' : 'runs'),
};
