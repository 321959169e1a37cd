import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import type { TimestampUs } from '../../cluster/faults/fault.ts';
import { parseFault } from '../../cluster/faults/parse.ts';
import type { Fault } from '../../core/model/step.ts';
import { formatList } from '../../core/text/format.ts';
import { createUndoFailure, type JournalEntry, readJournal, UNDO_TIMEOUT_MS } from '../changes.ts';
import { type LabExecutor, ObservationError } from '../lab-executor.ts';
import { withBaseline } from './baseline.ts';
import { faultInjectors } from './injectors.ts';
import type { ReloadInjection } from './reload.ts';

/** When a fault took effect, on the engine's wall clock. */
export interface Injection extends Partial<ReloadInjection> {
  readonly startUs: TimestampUs;
  /** Set if its node was silenced first: the time at which that was complete, and nothing else had been done. */
  readonly silencedUs?: TimestampUs;
}

/**
 * Injects a fault and records it in the journal until it is healed.
 * @throws ObservationError if it has no effect.
 */
export async function injectFault(executor: LabExecutor, fault: Fault): Promise<Injection> {
  // This comes first, because undoing a failed injection would, for example, start a program that was not running.
  const activeFaults = await listActiveFaults(executor);
  const obstacle =
    describeRedundancy(fault, activeFaults) ??
    (await describeExitedTarget(executor, fault)) ??
    (await faultInjectors[fault.kind].findObstacle?.(executor, fault, activeFaults));
  if (obstacle !== undefined) throw new ObservationError(`${fault.text} would have no effect: ${obstacle}`);
  return applyFault(executor, fault);
}

/** Returns why the active faults leave nothing for another one to do. */
export function describeRedundancy(fault: Fault, activeFaults: readonly Fault[]): string | undefined {
  if (faultDefinitions[fault.kind].isOneShot) return undefined;
  const getTarget = ({ node, other = '', program }: Fault) => [[node, other].sort(), program].join();
  const covers = ({ kind, amount }: Fault) =>
    kind === fault.kind ? amount === fault.amount : kind === 'cut' && fault.segments.length > 0;
  const covering = activeFaults.filter((active) => getTarget(active) === getTarget(fault) && covers(active));
  const isCovered = (segment: string) => covering.some(({ segments }) => segments.includes(segment));
  return covering.length > 0 && fault.segments.every(isCovered)
    ? `${formatList(covering.map(({ text }) => text))} ${covering.length > 1 ? 'are' : 'is'} already active`
    : undefined;
}

async function describeExitedTarget(executor: LabExecutor, { kind, node, other }: Fault) {
  // A real server is drained on the directors.
  if (kind === 'drain') return undefined;
  for (const name of other === undefined ? [node] : [node, other])
    if (!(await executor.engine.isRunning(executor.getContainerId(name))))
      return `node "${name}" of lab "${executor.running.name}" is not running`;
  return undefined;
}

function applyFault(executor: LabExecutor, fault: Fault): Promise<Injection> {
  const injector = faultInjectors[fault.kind];
  return executor.changes.apply([toUndoableChange(fault, UNDO_TIMEOUT_MS)], async (changeExecutor, others) => {
    const silenceStartUs = await injector.silence?.(changeExecutor, fault);
    const injected = await injector.inject(changeExecutor, fault, parseJournalFaults(executor, others));
    if (typeof injected !== 'number') return injected;
    return silenceStartUs === undefined ? { startUs: injected } : { startUs: silenceStartUs, silencedUs: injected };
  });
}

/** Heals a fault, even one injected by another process or before an abort. */
export async function healFault(executor: LabExecutor, fault: Fault, bootTimeoutMs: number): Promise<TimestampUs> {
  const { changes } = await withBaseline(executor, fault);
  const [timeUs = 0] = await changes.undo([toUndoableChange(fault, bootTimeoutMs)], bootTimeoutMs);
  return timeUs;
}

/** Re-injects the active faults of a restarted node and returns them. */
export async function reinjectFaults(executor: LabExecutor, node: string): Promise<readonly Fault[]> {
  const activeFaults = await listActiveFaults(executor);
  const nodeFaults = activeFaults.filter((f) => f.node === node && !faultDefinitions[f.kind].isOneShot);
  for (const fault of nodeFaults) await applyFault(await withBaseline(executor, fault), fault);
  return nodeFaults;
}

/** Returns the active faults, the oldest first. */
export async function listActiveFaults(executor: LabExecutor): Promise<readonly Fault[]> {
  return parseJournalFaults(executor, await readJournal(executor));
}

/** Wraps a fault as a change whose undo preserves the other faults active at that time. */
function toUndoableChange(fault: Fault, bootTimeoutMs: number) {
  return {
    change: { fault: fault.text },
    undo: async (undoExecutor: LabExecutor): Promise<TimestampUs> => {
      const otherFaults = (await listActiveFaults(undoExecutor)).filter((other) => other.text !== fault.text);
      return faultInjectors[fault.kind].heal(undoExecutor, fault, otherFaults, bootTimeoutMs);
    },
  };
}

export function parseJournalFaults(executor: LabExecutor, changes: readonly JournalEntry[]): readonly Fault[] {
  return changes.flatMap((change) => {
    const fault = 'fault' in change ? parseFault(change.fault, executor.lab, { defersRoles: true }) : undefined;
    return fault?.ok ? [fault.value] : [];
  });
}

/**
 * Injects a fault that outlives this process, and returns the injection time in microseconds on the engine's wall
 * clock. Undoes the fault if the executor is aborted in the meantime.
 */
export async function injectPersistentFault(executor: LabExecutor, fault: Fault): Promise<number> {
  const { signal } = executor;
  const { startUs } = await injectFault(executor, fault);
  if (!signal.aborted) return startUs;
  const remaining = await executor.changes.undoAll();
  throw remaining.length > 0 ? createUndoFailure(executor.running.name, remaining, signal.reason) : signal.reason;
}
