import type { Engine } from '../engine/engine.ts';
import type { Lab } from '../model/lab.ts';
import { LabExecutor } from '../plan/hand.ts';
import { bringUp, type DeployOptions, type LabUpResult } from '../plan/lifecycle.ts';
import { faults } from './index.ts';
import { heal, renew, standing } from './standing.ts';

/**
 * Like `bringUp`, but also clears the faults that had killed a restarted node and re-injects its other active faults.
 */
export async function startLab(engine: Engine, lab: Lab, options: DeployOptions): Promise<LabUpResult> {
  const up = await bringUp(engine, lab, options);
  if (up.outcome !== 'completed') return up;
  const hand = new LabExecutor(engine, up.running, options.signal ?? AbortSignal.timeout(options.bootDeadline));
  for (const fault of await standing(hand)) {
    if (faults[fault.kind].node(fault) !== 'ends') continue;
    await heal(hand, fault, options.bootDeadline);
    await renew(hand, fault.node);
  }
  return up;
}
