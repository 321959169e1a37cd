import * as z from 'zod';
import { readSaid } from '../said.ts';
import { script } from '../shell.ts';
import type { CommandRunner } from './command-runner.ts';

const CHANGE = z.union([
  z.strictObject({ fault: z.string() }),
  z.strictObject({ what: z.string(), node: z.string(), command: z.array(z.string()).min(1) }),
]);

/**
 * A temporary change in a running lab, with everything needed to undo it: a fault by its text, or a description and a
 * command in a node. The command does no harm if the change was never made, or is already undone.
 */
export type Change = z.infer<typeof CHANGE>;

/** Returns a description of the change. */
export function wordsOf(change: Change): string {
  return 'fault' in change ? change.fault : change.what;
}

/** Returns the change as a line of the journal: two changes with the same line are one. */
export function lineOf(change: Change): string {
  return JSON.stringify(change);
}

/** Records changes that are about to be made. Returns all changes that are then active, including these, the oldest first. */
export async function note(hand: CommandRunner, changes: readonly Change[]): Promise<readonly Change[]> {
  return read(await hand.runInFabric(script('journal', 'add', ...changes.map(lineOf))));
}

/** Removes undone changes from the journal. */
export async function strike(hand: CommandRunner, changes: readonly Change[]): Promise<void> {
  await hand.runInFabric(script('journal', 'remove', ...changes.map(lineOf)));
}

/** Returns the active changes of a lab, of all processes, the oldest first. */
export async function noted(hand: CommandRunner): Promise<readonly Change[]> {
  return note(hand, []);
}

/** A command of the fabric that prints something whenever the journal changes. */
export const FOLLOW_JOURNAL = ['tail', '-n', '0', '-F', '/lab/changes'] as const;

/** Returns the change that a line of the journal notes; undefined if it notes none. */
export function changeIn(line: string): Change | undefined {
  return readSaid(CHANGE, line);
}

function read(text: string): readonly Change[] {
  return text.split('\n').flatMap((line) => changeIn(line) ?? []);
}
