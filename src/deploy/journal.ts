import * as z from 'zod';
import { parseJsonWithSchema } from '../core/util/parse-json.ts';
import { scriptCommand } from '../core/util/shell.ts';
import type { CommandRunner } from './command-runner.ts';

/** Marks the entries of a process that holds the test lock, which are not meant to outlast it. */
const OWNER = { byTest: z.literal(true).optional() };
const ENTRY_SCHEMA = z.union([
  z.strictObject({ fault: z.string(), ...OWNER }),
  z.strictObject({ what: z.string(), node: z.string(), command: z.array(z.string()).min(1), ...OWNER }),
]);

/**
 * A temporary change to a running lab, with enough information to undo it: either a fault specification, or a
 * description and an undo command for a node. The command must be safe to run even if the change is not in effect.
 */
export type JournalEntry = z.infer<typeof ENTRY_SCHEMA>;

export function describeJournalEntry(change: JournalEntry): string {
  return 'fault' in change ? change.fault : change.what;
}

/** Serializes an entry as a journal line. The line without `byTest` serves as the entry's identity. */
export function serializeJournalEntry({ byTest: _, ...change }: JournalEntry): string {
  return JSON.stringify(change);
}

function serializeTestEntry(change: JournalEntry): string {
  return JSON.stringify({ ...change, byTest: true });
}

/** Records changes that are about to be made. Returns all changes that are then active, including these, the oldest first. */
export async function appendToJournal(
  executor: CommandRunner,
  changes: readonly JournalEntry[],
  byTest = false,
): Promise<readonly JournalEntry[]> {
  const lines = changes.map(byTest ? serializeTestEntry : serializeJournalEntry);
  return parseJournal(await executor.runInFabric(scriptCommand('journal', 'add', ...lines)));
}

/** Removes undone changes from the journal. */
export async function removeFromJournal(executor: CommandRunner, changes: readonly JournalEntry[]): Promise<void> {
  const lines = [...changes.map(serializeJournalEntry), ...changes.map(serializeTestEntry)];
  await executor.runInFabric(scriptCommand('journal', 'remove', ...lines));
}

/** Returns the active changes of a lab, of all processes, the oldest first. */
export async function readJournal(executor: CommandRunner): Promise<readonly JournalEntry[]> {
  return appendToJournal(executor, []);
}

/** Run in the fabric, prints output whenever the journal changes. */
export const FOLLOW_JOURNAL_COMMAND = ['tail', '-n', '0', '-F', '/lab/changes'] as const;

/** Parses a journal line. Returns undefined if it is not a valid entry. */
export function parseJournalEntry(line: string): JournalEntry | undefined {
  return parseJsonWithSchema(ENTRY_SCHEMA, line);
}

function parseJournal(text: string): readonly JournalEntry[] {
  return text.split('\n').flatMap((line) => parseJournalEntry(line) ?? []);
}
