import type { Lab } from '../../core/model/lab.ts';
import { LabExecutor } from '../../deploy/executor.ts';
import { healFault, listActiveFaults, reinjectFaults } from '../../deploy/faults/active.ts';
import { bringUp, type DeployOptions, type LabUpResult } from '../../deploy/lifecycle.ts';
import { faultDefinitions } from '../../nodes/faults/definitions.ts';
import type { Engine } from '../../runtime/engine/engine.ts';
import { observeScripts } from '../../verify/scripts/observe.ts';

/**
 * Like `bringUp`, but also clears the faults that had killed a restarted node and re-injects its other active faults.
 */
export async function startLab(engine: Engine, lab: Lab, options: DeployOptions): Promise<LabUpResult> {
  const up = await bringUp(engine, await observeScripts(engine, lab, options), options);
  if (up.outcome !== 'completed') return up;
  const executor = new LabExecutor(
    engine,
    up.running,
    options.signal ?? engine.clock.createTimeoutSignal(options.bootTimeoutMs),
  );
  for (const fault of await listActiveFaults(executor)) {
    if (faultDefinitions[fault.kind].getNodeEffect(fault) !== 'exited') continue;
    await healFault(executor, fault, options.bootTimeoutMs);
    await reinjectFaults(executor, fault.node);
  }
  return up;
}
