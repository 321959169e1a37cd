import type { FaultKind } from '../../core/model/keywords.ts';
import type { FaultDefinition } from './fault.ts';
import { cutFault } from './kinds/cut.ts';
import { deafFault } from './kinds/deaf.ts';
import { delayFault } from './kinds/delay.ts';
import { deleteVipFault } from './kinds/delvip.ts';
import { drainFault } from './kinds/drain.ts';
import { duplicateFault } from './kinds/duplicate.ts';
import { flapFault } from './kinds/flap.ts';
import { flushFault } from './kinds/flush.ts';
import { halfOpenFault } from './kinds/halfopen.ts';
import { hangFault } from './kinds/hang.ts';
import { killFault } from './kinds/kill.ts';
import { lossFault } from './kinds/loss.ts';
import { muteFault } from './kinds/mute.ts';
import { partitionFault } from './kinds/partition.ts';
import { pauseFault } from './kinds/pause.ts';
import { poisonFault } from './kinds/poison.ts';
import { rateFault } from './kinds/rate.ts';
import { reloadFault } from './kinds/reload.ts';
import { resetFault } from './kinds/reset.ts';
import { slowFault } from './kinds/slow.ts';
import { starveFault } from './kinds/starve.ts';
import { stopFault } from './kinds/stop.ts';
import { withdrawFault } from './kinds/withdraw.ts';

/** The definition of every fault kind. */
export const faultDefinitions: Readonly<Record<FaultKind, FaultDefinition>> = {
  kill: killFault,
  stop: stopFault,
  hang: hangFault,
  pause: pauseFault,
  starve: starveFault,
  cut: cutFault,
  mute: muteFault,
  deaf: deafFault,
  flap: flapFault,
  partition: partitionFault,
  loss: lossFault,
  duplicate: duplicateFault,
  delay: delayFault,
  rate: rateFault,
  poison: poisonFault,
  drain: drainFault,
  withdraw: withdrawFault,
  reload: reloadFault,
  delvip: deleteVipFault,
  flush: flushFault,
  slow: slowFault,
  reset: resetFault,
  halfopen: halfOpenFault,
};
