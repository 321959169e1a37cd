// A fault such as `drain` changes the state from which a typed cluster is read. The fabric therefore keeps the lab as it was
// before the fault, so that another process can heal it.

import { needsDiscovery } from '../../cluster/faults/parse.ts';
import type { Lab } from '../../core/model/lab.ts';
import { hasUnreadNodes } from '../../core/model/machine.ts';
import type { Fault } from '../../core/model/step.ts';
import { shellCommand } from '../../core/util/shell.ts';
import { packLab, unpackLab } from '../../runtime/engine/labels.ts';
import { readJournal } from '../changes.ts';
import type { LabExecutor } from '../lab-executor.ts';

/** The faults of a test share one baseline. Every other fault has its own. */
type BaselineOwner = Fault | 'test';

function getBaselinePath(owner: BaselineOwner): string {
  return `/lab/baseline.${owner === 'test' ? owner : owner.text}`;
}

/** Saves a lab whose blank nodes have been read. */
export async function saveBaseline(executor: LabExecutor, owner: BaselineOwner, lab: Lab): Promise<void> {
  await executor.runInFabric(shellCommand('cat > "$1"', getBaselinePath(owner)), Buffer.from(packLab(lab)));
}

/** Returns an executor whose lab is the one into which an active fault was injected. */
export async function withBaseline(executor: LabExecutor, fault: Fault): Promise<LabExecutor> {
  if (!hasUnreadNodes(executor.lab) || !needsDiscovery(fault.kind, executor.lab)) return executor;
  const journal = await readJournal(executor);
  const entry = journal.find((change) => 'fault' in change && change.fault === fault.text);
  if (!entry) return executor;
  const packed = await executor.runInFabric(['cat', getBaselinePath(entry.byTest ? 'test' : fault)]);
  return executor.withLab(unpackLab(packed));
}
