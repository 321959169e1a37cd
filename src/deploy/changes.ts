import * as z from 'zod';
import { Failure, getErrorMessage } from '../core/errors/failure.ts';
import { parseJsonWithSchema } from '../core/util/parse-json.ts';
import { scriptCommand, shellCommand } from '../core/util/shell.ts';
import type { Engine } from '../runtime/engine/engine.ts';

/** The methods of `LabExecutor` that record and undo temporary changes. */
export interface CommandRunner {
  readonly engine: Engine;
  /** Runs a command on a node and returns its output. */
  run(node: string, command: readonly string[]): Promise<string>;
  /** Runs a command in the fabric container, which holds the lab's network segments, and returns its output. */
  runInFabric(command: readonly string[]): Promise<string>;
}

/** Marks the entries of a process that holds the test lock, which are not meant to outlast it. */
const OWNER = { byTest: z.literal(true).optional() };
const ENTRY_SCHEMA = z.union([
  z.strictObject({ fault: z.string(), ...OWNER }),
  z.strictObject({
    what: z.string(),
    node: z.string(),
    command: z.array(z.string()).min(1),
    programs: z.array(z.string()).optional(),
    ...OWNER,
  }),
]);

/**
 * A temporary change to a running lab, with enough information to undo it: a fault specification, or a
 * description and an undo command for a node. The command must be safe to run even if the change is not in effect.
 * Its `programs` must then read their files again.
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

/** A lab in virtual time ends with this process, so its journal needs no file. */
const virtualJournals = new WeakMap<Engine, Set<string>>();

/** Adds or removes lines, and returns those that the journal then has. */
async function updateJournal(executor: CommandRunner, command: 'add' | 'remove', lines: readonly string[]) {
  const { engine } = executor;
  if (!engine.clock.isVirtual)
    return (await executor.runInFabric(scriptCommand('journal', command, ...lines))).split('\n');
  const journal = virtualJournals.get(engine) ?? new Set();
  virtualJournals.set(engine, journal);
  for (const line of lines) journal[command === 'add' ? 'add' : 'delete'](line);
  return [...journal];
}

/** Records changes that are about to be made. Returns all changes that are then active, including these, the oldest first. */
export async function appendToJournal(executor: CommandRunner, changes: readonly JournalEntry[], byTest = false) {
  const lines = changes.map(byTest ? serializeTestEntry : serializeJournalEntry);
  const journal = await updateJournal(executor, 'add', lines);
  return journal.flatMap((line) => parseJsonWithSchema(ENTRY_SCHEMA, line) ?? []);
}

/** Removes undone changes from the journal. */
export async function removeFromJournal(executor: CommandRunner, changes: readonly JournalEntry[]): Promise<void> {
  const lines = [...changes.map(serializeJournalEntry), ...changes.map(serializeTestEntry)];
  await updateJournal(executor, 'remove', lines);
}

/** Returns the active changes of a lab, of all processes, the oldest first. */
export async function readJournal(executor: CommandRunner): Promise<readonly JournalEntry[]> {
  return appendToJournal(executor, []);
}

/** Run in the fabric, prints a line whenever the journal changes. tail reports on stderr that a removal replaced the file. */
export const FOLLOW_JOURNAL_COMMAND = shellCommand('exec tail -n 0 -F /lab/changes 2>&1');

/** How long a change in progress may continue after the run is aborted. */
export const ABORT_GRACE_MS = 15_000;
/** Timeout for undoing one change or, after an abort, all changes. */
export const UNDO_TIMEOUT_MS = 60_000;

/**
 * Creates the Failure for changes that could not be undone. If `cause` ended the command, its message and exit code are
 * preserved.
 */
export function createUndoFailure(lab: string, remaining: readonly string[], cause?: unknown): Failure {
  const prefix = cause === undefined ? '' : `${getErrorMessage(cause)}; `;
  return new Failure(
    cause instanceof Failure ? cause.kind : 'environment',
    'undo-failed',
    `${prefix}could not undo changes in ${lab}: ${remaining.join('; ')}`,
    `run \`lab heal ${lab}\` to undo them, or \`lab fault ${lab}\` to list them`,
  );
}

/** Creates a change that is undone by running a command in a node. */
export function createCommandChange(description: string, node: string, command: readonly string[]) {
  return {
    change: { what: description, node, command: [...command] },
    undo: (executor: CommandRunner) => executor.run(node, command),
  };
}
