import { gunzipSync, gzipSync } from 'node:zlib';
import * as z from 'zod';
import type { Event } from '../../core/events.ts';
import { toPrintableJson } from '../../core/text/escape.ts';
import { REPORT_SCHEMA } from '../../report/read.ts';
import type { Report } from '../../verify/results/history.ts';

/** A message that a task writes to stdout for the collector. */
export type TaskMessage =
  /** The task has started. `names` lists all tasks in the job by index. */
  | { readonly type: 'begin'; readonly machine: string; readonly names: readonly string[] }
  | { readonly type: 'event'; readonly at: string; readonly event: Event }
  /** A compressed report file. */
  | { readonly type: 'file'; readonly name: string; readonly gz: string }
  /**
   * The final message, with the verdict. `unsupported` means that this machine cannot run the lab but another might.
   * `captureError` explains why full captures were not saved.
   */
  | { readonly type: 'end'; readonly report: Report; readonly unsupported?: true; readonly captureError?: string }
  /** The final message of a task that could not run. */
  | { readonly type: 'error'; readonly reason: string }
  /** The result of a machine's preflight check. */
  | {
      readonly type: 'machine';
      readonly machine: string;
      readonly version: string;
      readonly missingImages: readonly string[];
    };

/** Validates the required fields. Other fields are passed through unchecked. */
const messageSchema = z.discriminatedUnion('type', [
  z.object({ type: z.literal('begin'), machine: z.string(), names: z.array(z.string()) }),
  z.object({ type: z.literal('event'), at: z.string(), event: z.object({ type: z.string() }) }),
  z.object({ type: z.literal('file'), name: z.string(), gz: z.string() }),
  z.object({ type: z.literal('end'), report: REPORT_SCHEMA, captureError: z.string().exactOptional() }),
  z.object({ type: z.literal('error'), reason: z.string() }),
  z.object({
    type: z.literal('machine'),
    machine: z.string(),
    version: z.string(),
    missingImages: z.array(z.string()),
  }),
]);

/** Identifies the sender of a message. */
export interface TaskAttemptId {
  readonly job: string;
  readonly task: number;
  /** Distinguishes attempts at the same task. */
  readonly attemptId: string;
}

export interface ReceivedTaskMessage {
  readonly sender: TaskAttemptId;
  readonly message: TaskMessage;
}

/** One output line, carrying a message or a chunk of one. Log drivers split lines longer than 16 kB. */
interface Envelope extends TaskAttemptId {
  readonly lvslab: 1;
  readonly seq: number;
  readonly part: number;
  readonly partCount: number;
  readonly text: string;
}

/** Characters per chunk, chosen to stay below 16 kB after JSON escaping. */
const CHUNK_LENGTH = 5000;

/** Returns a function that writes each message as one or more lines. */
export function createTaskMessageWriter(
  sender: TaskAttemptId,
  write: (line: string) => void,
): (message: TaskMessage) => void {
  let seq = 0;
  return (message) => {
    const text = toPrintableJson(message);
    const partCount = Math.max(1, Math.ceil(text.length / CHUNK_LENGTH));
    for (let part = 0; part < partCount; part++) {
      const piece = text.slice(part * CHUNK_LENGTH, (part + 1) * CHUNK_LENGTH);
      const line: Envelope = { lvslab: 1, ...sender, seq, part, partCount, text: piece };
      write(JSON.stringify(line));
    }
    seq++;
  };
}

/** Maximum number of chunks per message. */
const MAX_PARTS = 20_000;

/**
 * Reassembles messages from the output of any number of tasks. Lines may be reordered or repeated, and each message is
 * delivered once. Unrelated lines are ignored.
 */
export class TaskMessageReader {
  readonly #pending = new Map<string, { readonly parts: string[]; remaining: number }>();
  readonly #delivered = new Set<string>();

  /** Returns the message that a line completes, if it completes one. */
  read(text: string): ReceivedTaskMessage | undefined {
    const line = parseEnvelope(text);
    if (!line) return undefined;
    const key = `${line.job} ${line.task} ${line.attemptId} ${line.seq}`;
    if (this.#delivered.has(key)) return undefined;
    const pending = this.#pending.get(key) ?? { parts: [], remaining: line.partCount };
    this.#pending.set(key, pending);
    if (pending.parts[line.part] === undefined) pending.remaining--;
    pending.parts[line.part] = line.text;
    if (pending.remaining > 0) return undefined;
    this.#pending.delete(key);
    this.#delivered.add(key);
    try {
      const message = validateMessage(JSON.parse(pending.parts.join('')) as TaskMessage);
      if (!messageSchema.safeParse(message).success) return undefined;
      return { sender: { job: line.job, task: line.task, attemptId: line.attemptId }, message };
    } catch {
      return undefined;
    }
  }
}

/** Returns the job ID of a protocol line, or undefined for any other line. */
export function parseJobIdFromLine(text: string): string | undefined {
  return parseEnvelope(text)?.job;
}

function parseEnvelope(text: string): Envelope | undefined {
  if (!text.includes('"lvslab":1')) return undefined;
  try {
    const line = JSON.parse(text.slice(text.indexOf('{'))) as Envelope | null;
    const numbers = line ? [line.task, line.seq, line.part, line.partCount] : [];
    if (line?.lvslab !== 1 || typeof line.text !== 'string' || typeof line.job !== 'string') return undefined;
    return numbers.every((n) => Number.isInteger(n) && n >= 0) &&
      line.partCount <= MAX_PARTS &&
      line.part < line.partCount
      ? line
      : undefined;
  } catch {
    return undefined;
  }
}

/** Packs a file's bytes into a message. */
export function packFile(bytes: Buffer): string {
  return gzipSync(bytes).toString('base64');
}

/** Maximum size of a file after unpacking, in bytes. */
export const MAX_ATTACHMENT_BYTES = 64 * 1024 * 1024;

/** Returns the bytes of a file in a message. */
export function unpackFile(gz: string): Buffer {
  return gunzipSync(Buffer.from(gz, 'base64'), { maxOutputLength: MAX_ATTACHMENT_BYTES });
}

function validateMessage(message: TaskMessage): TaskMessage {
  return message.type === 'end' ? { ...message, report: REPORT_SCHEMA.parse(message.report) } : message;
}
