import { faultDefinitions } from '../../cluster/faults/definitions.ts';
import type { EventSink } from '../../core/events.ts';
import type { Fault } from '../../core/model/step.ts';
import { createUndoFailure, describeJournalEntry, type JournalEntry, readJournal } from '../changes.ts';
import { refreshPrograms } from '../edit/try-files.ts';
import { type LabExecutor, ObservationError } from '../lab-executor.ts';
import { healFault, parseJournalFaults, reinjectFaults } from './active.ts';
import { describeExitAfterRestart } from './program.ts';

/** How long to wait for commands left running by a killed process. */
const PENDING_COMMAND_TIMEOUT_MS = 20_000;

/** A progress message from `healAll`. `timeUs` is on the engine's wall clock. */
export interface HealProgress {
  readonly text: string;
  readonly timeUs?: number;
}

/** Returns whether there may be something to heal: an injected fault, or a node or program that exited on its own. */
async function isActive(executor: LabExecutor, fault: Fault): Promise<boolean> {
  const injected = (await readJournal(executor)).some((change) => 'fault' in change && change.fault === fault.text);
  return injected || fault.program !== undefined || executor.running.nodes.get(fault.node)?.running !== true;
}

/**
 * Heals the requested fault or, if none is given, undoes the entire journal in reverse order, including changes left by
 * a killed test. Continues after errors and reports each action.
 * @throws Failure listing the changes that could not be undone.
 */
export async function healAll(
  executor: LabExecutor,
  requested: Fault | undefined,
  bootTimeoutMs: number,
  report: (progress: HealProgress) => void,
): Promise<void> {
  // A change that a killed process had started must not take effect after it is undone.
  await executor.waitForChangeCommands(PENDING_COMMAND_TIMEOUT_MS);
  if (requested && !(await isActive(executor, requested))) {
    report({ text: `${requested.text} is not active` });
    return;
  }
  const changes = requested ? [{ fault: requested.text }] : (await readJournal(executor)).toReversed();
  if (changes.length === 0) report({ text: 'no active faults' });
  await undoEntries(executor, changes, bootTimeoutMs, report);
}

/**
 * Undoes the changes of a test that was killed, and notes the others, which stay. The caller holds the test lock, so no
 * test that made a change is still running. Returns whether there were any.
 * @throws Failure listing the changes that could not be undone.
 */
export async function undoLeftoverChanges(executor: LabExecutor, bootTimeoutMs: number, emit: EventSink) {
  const { name } = executor.running;
  const journal = await readJournal(executor);
  const [leftovers, others] = [journal.filter((c) => c.byTest), journal.filter((c) => !c.byTest)];
  const list = (changes: readonly JournalEntry[]) => changes.map(describeJournalEntry).join(', ');
  if (leftovers.length > 0) {
    emit({ type: 'note', text: `undoing what an earlier test left in ${name}: ${list(leftovers)}` });
    await executor.waitForChangeCommands(PENDING_COMMAND_TIMEOUT_MS);
    await undoEntries(executor, leftovers.toReversed(), bootTimeoutMs, () => undefined);
  }
  if (others.length > 0)
    emit({
      type: 'note',
      text: `testing ${name} with active faults or changes (${list(others)}); run \`lab heal ${name}\` to undo them`,
    });
  return leftovers.length > 0;
}

/** Returns the nodes that a test has killed or stopped. That test, or else the next one, restarts them. */
export async function listNodesStoppedByTest(executor: LabExecutor): Promise<readonly string[]> {
  const changes = (await readJournal(executor)).filter((c) => c.byTest);
  return listStoppedNodes(executor, changes);
}

function listStoppedNodes(executor: LabExecutor, changes: readonly JournalEntry[]): readonly string[] {
  return parseJournalFaults(executor, changes)
    .filter((fault) => faultDefinitions[fault.kind].getNodeEffect(fault) === 'exited')
    .map(({ node }) => node);
}

async function undoEntries(
  executor: LabExecutor,
  changes: readonly JournalEntry[],
  bootTimeoutMs: number,
  report: (progress: HealProgress) => void,
): Promise<void> {
  const undo = async (change: JournalEntry): Promise<void> => {
    if (!('fault' in change)) {
      const runUndo = async (undoExecutor: LabExecutor) => {
        const startUs = await undoExecutor.runTimed(change.node, change.command);
        await refreshPrograms(undoExecutor, change.node, change.programs ?? []);
        return startUs;
      };
      const [timeUs = 0] = await executor.changes.undo([{ change, undo: runUndo }]);
      report({ text: `undone: ${change.what}`, timeUs });
      return;
    }
    const [fault] = parseJournalFaults(executor, [change]);
    if (!fault) throw new ObservationError(`unknown fault "${change.fault}" in the journal`);
    const timeUs = await healFault(executor, fault, bootTimeoutMs);
    report({ text: faultDefinitions[fault.kind].describe(fault)[1], timeUs });
    const exitMessage = await describeExitAfterRestart(executor, fault);
    if (exitMessage !== undefined) report({ text: exitMessage });
  };
  const failed: JournalEntry[] = [];
  for (const change of changes) {
    executor.signal.throwIfAborted();
    await undo(change).catch(() => failed.push(change));
  }
  // Retry, because an undo may have needed a node that has since been restarted.
  const remaining: string[] = [];
  for (const change of failed)
    await undo(change).catch((error: Error) => remaining.push(`${describeJournalEntry(change)} (${error.message})`));
  if (remaining.length > 0) throw createUndoFailure(executor.running.name, remaining);
  // The other active faults of a node are injected again after its restart.
  for (const node of listStoppedNodes(executor, changes))
    for (const other of await reinjectFaults(executor, node))
      report({ text: `still active: ${faultDefinitions[other.kind].describe(other)[0]}` });
}
