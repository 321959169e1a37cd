import { lstatSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import * as z from 'zod';
import { type Failure, usageError } from '../../core/errors/failure.ts';
import type { Lab } from '../../core/model/lab.ts';
import { PacketStore } from '../../core/net/packet-store.ts';
import { parsePacket } from '../../core/net/parse-packet.ts';
import { PcapReader } from '../../core/net/pcap.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { getPcapFileName, SAVED_LAB_FILE } from '../results/evidence.ts';
import { type EntryKind, LOAD_BATCH_SCHEMA, RECORDING_FILE, type RecordingEntry } from './entries.ts';
import type { PacketSource } from './recording.ts';

/** A finished run: the lab with the scenario that ran, and everything that was recorded. */
export interface SavedRun {
  readonly lab: Lab;
  readonly entries: readonly RecordingEntry[];
  readonly capture: PacketSource;
}

const MAX_FILE_BYTES = 500 * 1024 * 1024;

const text = z.string();
const number = z.number();
const objects = (shape: z.ZodRawShape) => z.array(z.looseObject(shape));
const ENTRY_FIELDS: Record<EntryKind, z.ZodRawShape> = {
  step: { step: z.int().nonnegative() },
  action: { name: text, startUs: number, error: text.optional() },
  checkpoint: { checks: z.array(text), startUs: number, error: text.optional() },
  fault: { spec: text.default(''), text, healed: z.boolean() },
  window: { startUs: number, silent: z.array(text) },
  pause: { startUs: number, directors: z.array(text) },
  slowdown: { durationMs: number, intervalMs: number },
  baseline: { service: text, status: number, servers: z.array(text), digests: z.array(number).optional() },
  collector: { name: text, node: text, state: text },
  sample: { service: text, node: text, sample: z.looseObject({ at: number, end: number, ok: z.boolean() }) },
  load: LOAD_BATCH_SCHEMA.shape,
  table: { node: text, table: z.looseObject({ services: objects({ realServers: objects({ weight: number }) }) }) },
  route: { node: text, destination: text, nextHops: z.array(text) },
  log: { node: text, text },
  stall: { node: text, startUs: number },
  jitter: { node: text, startUs: number, delayMs: number },
  gap: { segment: text, startUs: number, count: number },
  end: { frames: z.record(text, number), entries: number },
};
const ENTRY_SCHEMA = z.discriminatedUnion(
  'kind',
  Object.entries(ENTRY_FIELDS).map(([kind, fields]) =>
    z.looseObject({ kind: z.literal(kind), timeUs: number, ...fields }),
  ) as unknown as [z.ZodObject],
) as unknown as z.ZodType<RecordingEntry>;
/** Segment names become file names. */
const LAB_SCHEMA = z.looseObject({
  segments: objects({ name: text.regex(/^[\w.-]+$/) }),
  scenario: objects({ kind: text }),
});

/** Parses recording.ndjson, skipping invalid lines. */
export function parseRecording(content: string): RecordingEntry[] {
  return content.split('\n').flatMap((line) => parseJsonWithSchema(ENTRY_SCHEMA, line) ?? []);
}

/**
 * Loads a run from a lab's report folder. Each file may be compressed as NAME.gz.
 * @throws Failure if a file is missing, invalid or incomplete.
 */
export function loadSavedRun(folder: string): SavedRun {
  const lab = readRunFile(folder, SAVED_LAB_FILE, (bytes) => {
    const value = parseJsonWithSchema(LAB_SCHEMA, bytes.toString());
    if (!value) throw new Error('not a saved lab');
    return value as unknown as Lab;
  });
  const { entries, end } = readRunFile(folder, RECORDING_FILE, (bytes) => {
    const entries = parseRecording(bytes.toString());
    const end = entries.at(-1);
    if (end?.kind !== 'end') throw new Error('the file is truncated');
    requireCount('valid entries', end.entries, entries.length - 1);
    return { entries, end };
  });
  const capture = new PacketStore();
  for (const { name } of lab.segments)
    readRunFile(folder, getPcapFileName(name), (bytes) => {
      const frames = new PcapReader().push(bytes);
      requireCount('frames', end.frames[name], frames.length);
      const packets = frames.map((frame, i) => parsePacket(frame, name, i + 1));
      for (const packet of packets.sort((a, b) => a.timeUs - b.timeUs)) capture.add(packet);
    });
  return { lab, entries, capture };
}

function requireCount(what: string, expected: number | undefined, actual: number): void {
  if (actual !== expected) throw new Error(`expected ${expected} ${what}, found ${actual}`);
}

/**
 * Reads NAME or NAME.gz from a report folder. Returns undefined if neither is a regular file.
 * @throws Error if the file is too large or cannot be decompressed.
 */
export function readReportData(folder: string, name: string): Buffer | undefined {
  for (const path of [join(folder, name), join(folder, `${name}.gz`)]) {
    const stat = lstatSync(path, { throwIfNoEntry: false });
    if (!stat?.isFile()) continue;
    if (stat.size > MAX_FILE_BYTES) throw new Error('the file is too large');
    const bytes = readFileSync(path);
    return path.endsWith('.gz') ? gunzipSync(bytes, { maxOutputLength: MAX_FILE_BYTES }) : bytes;
  }
  return undefined;
}

function readRunFile<T>(folder: string, name: string, parse: (bytes: Buffer) => T): T {
  try {
    const bytes = readReportData(folder, name);
    if (!bytes) throw new Error('no such file');
    return parse(bytes);
  } catch (error) {
    throw createReplayFailure(folder, `${name}: ${(error as Error).message}`);
  }
}

/** Creates the error for a report folder that cannot be replayed. */
export function createReplayFailure(folder: string, reason: string): Failure {
  return usageError(
    'cannot-replay',
    `cannot replay ${folder}: ${reason}`,
    'specify a complete folder created by `lab test --report` with this version of lvslab',
  );
}
