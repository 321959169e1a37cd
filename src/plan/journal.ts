import * as z from 'zod';
import { readSaid } from '../said.ts';
import { script } from '../shell.ts';
import type { CommandRunner } from './command-runner.ts';

const CHANGE = z.union([
  z.strictObject({ fault: z.string() }),
  z.strictObject({ what: z.string(), node: z.string(), command: z.array(z.string()).min(1) }),
]);

/**
 * A temporary change to a running lab, with enough information to undo it: either a fault specification, or a
 * description and an undo command for a node. The command must be safe to run even if the change is not in effect.
 */
export type JournalEntry = z.infer<typeof CHANGE>;

export function wordsOf(change: JournalEntry): string {
  return 'fault' in change ? change.fault : change.what;
}

/** Serializes an entry as a journal line, which also serves as its identity. */
export function lineOf(change: JournalEntry): string {
  return JSON.stringify(change);
}

/** Records changes that are about to be made. Returns all changes that are then active, including these, the oldest first. */
export async function note(hand: CommandRunner, changes: readonly JournalEntry[]): Promise<readonly JournalEntry[]> {
  return read(await hand.runInFabric(script('journal', 'add', ...changes.map(lineOf))));
}

/** Removes undone changes from the journal. */
export async function strike(hand: CommandRunner, changes: readonly JournalEntry[]): Promise<void> {
  await hand.runInFabric(script('journal', 'remove', ...changes.map(lineOf)));
}

/** Returns the active changes of a lab, of all processes, the oldest first. */
export async function noted(hand: CommandRunner): Promise<readonly JournalEntry[]> {
  return note(hand, []);
}

/** Run in the fabric, prints output whenever the journal changes. */
export const FOLLOW_JOURNAL = ['tail', '-n', '0', '-F', '/lab/changes'] as const;

/** Parses a journal line. Returns undefined if it is not a valid entry. */
export function changeIn(line: string): JournalEntry | undefined {
  return readSaid(CHANGE, line);
}

function read(text: string): readonly JournalEntry[] {
  return text.split('\n').flatMap((line) => changeIn(line) ?? []);
}
