import type { Fault } from '../../core/model/fault.ts';
import { faultDefinitions } from '../../nodes/faults/definitions.ts';
import { parseFault } from '../../nodes/faults/parse.ts';
import { createUndoFailure } from '../changes.ts';
import type { LabExecutor } from '../executor.ts';
import { describeJournalEntry, type JournalEntry, readJournal } from '../journal.ts';
import { reinjectFaults, undoJournalEntry } from './active.ts';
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
  const { signal } = executor;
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
    signal.throwIfAborted();
    if ((await tryUndo(change)) !== undefined) failed.push(change);
  }
  // Retry, because an undo may have needed a node that has since been restarted.
  const remaining: string[] = [];
  for (const change of failed) remaining.push(...[(await tryUndo(change)) ?? []].flat());
  // The other active faults of the node are injected again after its restart.
  if (requested && remaining.length === 0 && faultDefinitions[requested.kind].getNodeEffect(requested) === 'exited')
    for (const other of await reinjectFaults(executor, requested.node))
      report({ text: `still active: ${faultDefinitions[other.kind].describe(other)[0]}` });
  if (remaining.length > 0) throw createUndoFailure(executor.running.name, remaining);
}
