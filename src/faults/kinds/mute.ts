import type { FaultDefinition } from '../fault.ts';
import { overWires, overWiresTo, where } from '../link-effects.ts';

/** Drops a node's outgoing traffic. */
export const mute: FaultDefinition = {
  aim: 'wires',
  summary: 'drop all traffic from the node; incoming traffic is unaffected',
  words: (f) => [`traffic from ${where(f)} is dropped`, `traffic from ${where(f)} is restored`],
  adverts: overWires,
  routing: overWiresTo,
  serving: () => 'silent',
  sparesBackup: true,
  returnsUnaware: () => true,
  staysMaster: () => true,
  node: () => 'runs',
};
