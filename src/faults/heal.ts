import type { Fault } from '../model/fault.ts';
import { notPutBack } from '../plan/changes.ts';
import type { LabExecutor } from '../plan/hand.ts';
import { type JournalEntry, noted, wordsOf } from '../plan/journal.ts';
import { faults } from './index.ts';
import { parseFault } from './parse.ts';
import { endedAgain } from './program.ts';
import { putBack, renew } from './standing.ts';

/** How long to wait for commands left running by a killed process. */
const ENDING_MS = 20_000;

/** A progress message from `healAll`. `timeUs` is on the engine's wall clock. */
export interface HealProgress {
  readonly text: string;
  readonly at?: number;
}

/** Returns whether there may be something to heal: an injected fault, or a node or program that exited on its own. */
async function isActive(hand: LabExecutor, fault: Fault): Promise<boolean> {
  const injected = (await noted(hand)).some((change) => 'fault' in change && change.fault === fault.text);
  return injected || fault.program !== undefined || hand.running.nodes.get(fault.node)?.running !== true;
}

/**
 * Heals the requested fault or, if none is given, undoes the entire journal in reverse order, including changes left by
 * a killed test. Continues after errors and reports each action.
 * @throws Failure listing the changes that could not be undone.
 */
export async function healAll(
  hand: LabExecutor,
  wanted: Fault | undefined,
  bootDeadline: number,
  tell: (healed: HealProgress) => void,
): Promise<void> {
  const { signal } = hand;
  // A change that a killed process had started must not take effect after it is undone.
  await hand.changesEnded(ENDING_MS);
  if (wanted && !(await isActive(hand, wanted))) {
    tell({ text: `${wanted.text} is not active` });
    return;
  }
  const all: readonly JournalEntry[] = wanted ? [{ fault: wanted.text }] : [...(await noted(hand))].reverse();
  if (all.length === 0) tell({ text: 'no active faults' });
  const attempt = async (change: JournalEntry): Promise<string | undefined> => {
    const one = 'fault' in change ? parseFault(change.fault, hand.lab) : undefined;
    const text = one?.ok ? faults[one.value.kind].words(one.value)[1] : `undone: ${wordsOf(change)}`;
    try {
      tell({ text, at: await putBack(hand, change, bootDeadline) });
      const ended = one?.ok ? await endedAgain(hand, one.value) : undefined;
      if (ended !== undefined) tell({ text: ended });
      return undefined;
    } catch (error) {
      return `${wordsOf(change)} (${(error as Error).message})`;
    }
  };
  const failed: JournalEntry[] = [];
  for (const change of all) {
    signal.throwIfAborted();
    if ((await attempt(change)) !== undefined) failed.push(change);
  }
  // Retry, because an undo may have needed a node that has since been restarted.
  const left: string[] = [];
  for (const change of failed) left.push(...[(await attempt(change)) ?? []].flat());
  // The other active faults of the node are injected again after its restart.
  if (wanted && left.length === 0 && faults[wanted.kind].node(wanted) === 'ends')
    for (const other of await renew(hand, wanted.node))
      tell({ text: `still active: ${faults[other.kind].words(other)[0]}` });
  if (left.length > 0) throw notPutBack(hand.running.name, left);
}
