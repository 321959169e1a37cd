import type { FaultDefinition } from '../fault.ts';
import { overWiresTo, where } from '../link-effects.ts';

/** Drops a node's incoming traffic. */
export const deaf: FaultDefinition = {
  aim: 'wires',
  summary: 'drop all traffic to the node; outgoing traffic is unaffected',
  words: (f) => [`traffic to ${where(f)} is dropped`, `traffic to ${where(f)} is restored`],
  adverts: () => 'go on',
  routing: overWiresTo,
  serving: () => 'silent',
  sparesBackup: false,
  returnsUnaware: () => true,
  staysMaster: () => true,
  node: () => 'runs',
};
