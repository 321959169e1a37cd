import type { FaultStory } from '../fault.ts';
import { overWires, overWiresTo, where } from '../link-effects.ts';

/** Drops a node's outgoing traffic. */
export const mute: FaultStory = {
  aim: 'wires',
  summary: 'nothing that the node sends arrives; it still receives',
  words: (f) => [`${where(f)} is muted`, `${where(f)} is unmuted`],
  adverts: overWires,
  routing: overWiresTo,
  serving: () => 'silent',
  sparesBackup: true,
  returnsUnaware: () => true,
  staysMaster: () => true,
  node: () => 'runs',
};
