import type { FaultDefinition } from '../fault.ts';
import { advertsOf, isWholeNode, routingOf, target } from '../program-effects.ts';

/** Shuts down a node or a program gracefully, so that it can notify its peers. */
export const stop: FaultDefinition = {
  aim: 'node or program',
  summary: 'shut down the node gracefully, or send SIGTERM to the program',
  words: (f) => [`${target(f)} is stopped`, `${target(f)} is restarted`],
  adverts: (f, _, lab) => advertsOf(lab, f, { own: 'resign', dataPlane: 'resign' }),
  routing: (f, domain, lab) => routingOf(lab, f, domain, 'silent'),
  serving: (f) => (f.program === undefined ? 'silent' : 'refuses'),
  sparesBackup: true,
  returnsUnaware: () => false,
  staysMaster: () => false,
  node: (f) => (isWholeNode(f) ? 'ends' : 'runs'),
};
