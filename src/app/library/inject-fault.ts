import { parseFaultOrThrow } from '../../cluster/faults/enumerate.ts';
import { needsDiscovery } from '../../cluster/faults/parse.ts';
import type { Fault } from '../../core/model/step.ts';
import { injectPersistentFault, listActiveFaults } from '../../deploy/faults/active.ts';
import { saveBaseline } from '../../deploy/faults/baseline.ts';
import type { LabExecutor } from '../../deploy/lab-executor.ts';
import { discoverMachines } from '../../verify/actions/discover-machines.ts';

/**
 * Like `injectPersistentFault`, but first reads the blank nodes if the fault acts on what was typed into them.
 * @throws Failure if the fault does not apply to the typed cluster.
 */
export async function injectRequestedFault(executor: LabExecutor, fault: Fault): Promise<number> {
  if (!needsDiscovery(fault.kind, executor.lab)) return injectPersistentFault(executor, fault);
  const lab = await discoverMachines(executor);
  const confirmed = parseFaultOrThrow(lab, fault.text);
  // Repeating a fault is an error, which must not cost its baseline.
  const isActive = (await listActiveFaults(executor)).some(({ text }) => text === fault.text);
  if (!isActive) await saveBaseline(executor, fault, lab);
  return injectPersistentFault(executor.withLab(lab), confirmed);
}
