import type { Fault } from '../model/fault.ts';
import { UNDO_MS } from '../plan/changes.ts';
import { type LabExecutor, ObservationError } from '../plan/hand.ts';
import { type JournalEntry, noted } from '../plan/journal.ts';
import type { ChangeWindow, FaultWithDefinition, TimestampUs } from './fault.ts';
import { faults } from './index.ts';
import { faultInjectors } from './injectors/index.ts';
import { parseFault } from './parse.ts';

/**
 * Injects a fault and records it in the journal until it is healed.
 * @throws ObservationError if it has no effect.
 */
export async function inject(hand: LabExecutor, fault: Fault): Promise<TimestampUs> {
  return hand.changes.make([healing(fault, UNDO_MS)], (steady, others) =>
    faultInjectors[fault.kind].inject(steady, fault, withStories(faultsOf(hand, others))),
  );
}

/** Heals a fault, even one injected by another process or before an abort. */
export async function heal(hand: LabExecutor, fault: Fault, bootDeadline: number): Promise<TimestampUs> {
  const [at = 0] = await hand.changes.undo([healing(fault, bootDeadline)], bootDeadline);
  return at;
}

/** Awaits a change and returns the interval within which it took effect. */
export async function spanOf(hand: LabExecutor, change: Promise<TimestampUs>): Promise<ChangeWindow> {
  const at = await change;
  return { at, done: Math.max(at, await hand.now()) };
}

/**
 * Undoes a journal entry of any kind.
 * @throws ObservationError if it names a fault that is not valid for this lab.
 */
export async function putBack(hand: LabExecutor, change: JournalEntry, bootDeadline: number): Promise<TimestampUs> {
  if ('fault' in change) {
    const [fault] = faultsOf(hand, [change]);
    if (!fault) throw new ObservationError(`unknown fault "${change.fault}" in the journal`);
    return heal(hand, fault, bootDeadline);
  }
  const undo = async (late: LabExecutor) => (await late.timed(change.node, change.command)).at;
  const [at = 0] = await hand.changes.undo([{ change, undo }]);
  return at;
}

/** Re-injects the active faults of a restarted node and returns them. */
export async function renew(hand: LabExecutor, node: string): Promise<readonly Fault[]> {
  const own = (await standing(hand)).filter((f) => f.node === node);
  for (const fault of own) await inject(hand, fault);
  return own;
}

/** Returns the active faults, the oldest first. */
export async function standing(hand: LabExecutor): Promise<readonly Fault[]> {
  return faultsOf(hand, await noted(hand));
}

/** Wraps a fault as a change whose undo preserves the other faults active at that time. */
function healing(fault: Fault, bootDeadline: number) {
  return {
    change: { fault: fault.text },
    undo: async (late: LabExecutor): Promise<TimestampUs> => {
      const beside = (await standing(late)).filter((other) => other.text !== fault.text);
      return faultInjectors[fault.kind].heal(late, fault, withStories(beside), bootDeadline);
    },
  };
}

function faultsOf(hand: LabExecutor, changes: readonly JournalEntry[]): readonly Fault[] {
  return changes.flatMap((change) => {
    const fault = 'fault' in change ? parseFault(change.fault, hand.lab) : undefined;
    return fault?.ok ? [fault.value] : [];
  });
}

function withStories(standing: readonly Fault[]): readonly FaultWithDefinition[] {
  return standing.map((fault) => ({ fault, story: faults[fault.kind] }));
}
