import { gunzipSync, gzipSync } from 'node:zlib';
import * as z from 'zod';
import type { Event } from '../../core/events.ts';
import { toPrintableJson } from '../../core/text/escape.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { REPORT_SCHEMA } from '../../report/read.ts';

const messageSchema = z.discriminatedUnion('type', [
  /** The task has started. `names` lists all tasks in the job by index. */
  z.object({ type: z.literal('begin'), machine: z.string(), names: z.array(z.string()).readonly() }),
  /** Only the event's type is validated. */
  z.object({
    type: z.literal('event'),
    at: z.string(),
    event: z.custom<Event>((e) => typeof (e as Event | null)?.type === 'string'),
  }),
  /** A compressed report file. */
  z.object({ type: z.literal('file'), name: z.string(), gz: z.string() }),
  /** The final message, with the verdict. */
  z.object({
    type: z.literal('end'),
    report: REPORT_SCHEMA,
    /** This machine cannot run the lab, but another might. */
    unsupported: z.literal(true).exactOptional(),
    /** Why full captures were not saved. */
    captureError: z.string().exactOptional(),
  }),
  /** The final message of a task that could not run. */
  z.object({ type: z.literal('error'), reason: z.string() }),
]);

/** A message that a task writes to stdout for the collector. */
export type TaskMessage = z.infer<typeof messageSchema>;

/** Identifies the sender of a message. */
export interface TaskAttemptId {
  readonly job: string;
  readonly task: number;
  /** Distinguishes attempts at the same task. */
  readonly attemptId: string;
}

/** Maximum number of chunks per message. */
const MAX_PARTS = 20_000;

/** One output line, carrying a message or a chunk of one. Log drivers split lines longer than 16 kB. */
const envelopeSchema = z.object({
  lvslab: z.literal(1),
  job: z.string(),
  task: z.int().nonnegative(),
  attemptId: z.string(),
  seq: z.int().nonnegative(),
  part: z.int().nonnegative(),
  partCount: z.int().max(MAX_PARTS),
  text: z.string(),
});

type Envelope = z.infer<typeof envelopeSchema>;

/** Characters per chunk, chosen to stay below 16 kB after JSON escaping. */
const CHUNK_LENGTH = 5000;

/** Returns a function that writes each message as one or more lines. */
export function createTaskMessageWriter(sender: TaskAttemptId, write: (line: string) => void) {
  let seq = 0;
  return (message: TaskMessage): void => {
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

/**
 * Reassembles messages from the output of any number of tasks. Lines may be reordered or repeated, and each message is
 * delivered once. Unrelated lines are ignored.
 */
export class TaskMessageReader {
  readonly #pending = new Map<string, { readonly parts: string[]; remaining: number }>();
  readonly #delivered = new Set<string>();

  /** Returns the message that a line completes, if it completes one. */
  read(text: string): { readonly sender: TaskAttemptId; readonly message: TaskMessage } | undefined {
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
    const message = parseJsonWithSchema(messageSchema, pending.parts.join(''));
    return message && { sender: { job: line.job, task: line.task, attemptId: line.attemptId }, message };
  }
}

/** Returns undefined for a line that does not belong to the protocol. */
function parseEnvelope(text: string): Envelope | undefined {
  if (!text.includes('"lvslab":1')) return undefined;
  const line = parseJsonWithSchema(envelopeSchema, text.slice(text.indexOf('{')));
  return line && line.part < line.partCount ? line : undefined;
}

/** Packs a file's bytes into a message. */
export function packFile(bytes: Buffer): string {
  return gzipSync(bytes).toString('base64');
}

/** Maximum size of a file after unpacking, in bytes. */
export const MAX_ATTACHMENT_BYTES = 64 * 1024 * 1024;

/** Returns the bytes of a file in a message. */
export function unpackFile(gz: string, maxBytes = MAX_ATTACHMENT_BYTES): Buffer {
  return gunzipSync(Buffer.from(gz, 'base64'), { maxOutputLength: maxBytes });
}
