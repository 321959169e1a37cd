import type { EventSink } from '../../core/events.ts';
import type { Fault } from '../../core/model/step.ts';
import { faultDefinitions } from '../../nodes/faults/definitions.ts';
import { parseFault } from '../../nodes/faults/parse.ts';
import { createUndoFailure, describeJournalEntry, type JournalEntry, readJournal } from '../changes.ts';
import type { LabExecutor } from '../executor.ts';
import { parseJournalFaults, reinjectFaults, undoJournalEntry } from './active.ts';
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
  const changes: readonly JournalEntry[] = requested
    ? [{ fault: requested.text }]
    : [...(await readJournal(executor))].reverse();
  if (changes.length === 0) report({ text: 'no active faults' });
  await undoEntries(executor, changes, bootTimeoutMs, report);
}

/**
 * Undoes the changes of a test that was killed, and notes the others, which stay. The caller holds the test lock, so no
 * test that made a change is still running. Returns whether there were any.
 * @throws Failure listing the changes that could not be undone.
 */
export async function undoLeftoverChanges(
  executor: LabExecutor,
  bootTimeoutMs: number,
  emit: EventSink,
): Promise<boolean> {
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
  const tryUndo = async (change: JournalEntry): Promise<string | undefined> => {
    const parsed = 'fault' in change ? parseFault(change.fault, executor.lab) : undefined;
    const text = parsed?.ok
      ? faultDefinitions[parsed.value.kind].describe(parsed.value)[1]
      : `undone: ${describeJournalEntry(change)}`;
    try {
      report({ text, timeUs: await undoJournalEntry(executor, change, bootTimeoutMs) });
      const exitMessage = parsed?.ok ? await describeExitAfterRestart(executor, parsed.value) : undefined;
      if (exitMessage !== undefined) report({ text: exitMessage });
      return undefined;
    } catch (error) {
      return `${describeJournalEntry(change)} (${(error as Error).message})`;
    }
  };
  const failed: JournalEntry[] = [];
  for (const change of changes) {
    executor.signal.throwIfAborted();
    if ((await tryUndo(change)) !== undefined) failed.push(change);
  }
  // Retry, because an undo may have needed a node that has since been restarted.
  const remaining: string[] = [];
  for (const change of failed) remaining.push(...[(await tryUndo(change)) ?? []].flat());
  if (remaining.length > 0) throw createUndoFailure(executor.running.name, remaining);
  // The other active faults of a node are injected again after its restart.
  for (const node of listStoppedNodes(executor, changes))
    for (const other of await reinjectFaults(executor, node))
      report({ text: `still active: ${faultDefinitions[other.kind].describe(other)[0]}` });
}
