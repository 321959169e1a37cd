import { nodeOf } from '../../model/lookup.ts';
import type { FaultDefinition } from '../fault.ts';
import { overWiresTo, seenDead, where } from '../link-effects.ts';

/** Takes a link down in both directions. */
export const cut: FaultDefinition = {
  aim: 'wires',
  summary: 'take the link down in both directions',
  words: (f) => [`the link of ${where(f)} is cut`, `the link of ${where(f)} is restored`],
  adverts: (f, vrrp, lab) => seenDead(f, vrrp, lab.vrrp),
  darkens: true,
  routing: overWiresTo,
  serving: () => 'silent',
  sparesBackup: true,
  returnsUnaware: (f, lab) => !nodeOf(lab, f.node).carrier,
  staysMaster: (f, lab) => !nodeOf(lab, f.node).carrier,
  node: () => 'runs',
};
