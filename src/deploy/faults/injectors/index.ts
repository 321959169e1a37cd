import type { FaultKind } from '../../../core/model/keywords.ts';
import type { FaultInjector } from '../injector.ts';
import { netemInjector } from '../shape.ts';
import { poisonInjector } from './arp.ts';
import { deleteVipInjector, flushInjector } from './balancer.ts';
import { pauseInjector, starveInjector } from './container.ts';
import { drainInjector, reloadInjector, withdrawInjector } from './director.ts';
import { cutInjector, deafInjector, flapInjector, lossInjector, muteInjector, partitionInjector } from './link.ts';
import { hangInjector, killInjector, stopInjector } from './process.ts';
import { halfopenInjector, resetInjector, slowInjector } from './real-server.ts';

/** The injector for each kind of fault. */
export const faultInjectors: Readonly<Record<FaultKind, FaultInjector>> = {
  kill: killInjector,
  stop: stopInjector,
  hang: hangInjector,
  pause: pauseInjector,
  starve: starveInjector,
  cut: cutInjector,
  mute: muteInjector,
  deaf: deafInjector,
  flap: flapInjector,
  partition: partitionInjector,
  loss: lossInjector,
  poison: poisonInjector,
  drain: drainInjector,
  withdraw: withdrawInjector,
  reload: reloadInjector,
  delvip: deleteVipInjector,
  flush: flushInjector,
  slow: slowInjector,
  reset: resetInjector,
  halfopen: halfopenInjector,
  duplicate: netemInjector,
  delay: netemInjector,
  rate: netemInjector,
};
