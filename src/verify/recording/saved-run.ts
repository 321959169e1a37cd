import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import * as z from 'zod';
import { type Failure, usageError } from '../../core/errors/failure.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { Packet } from '../../core/net/packet.ts';
import { isControlPacket, PacketStore } from '../../core/net/packet-store.ts';
import { parsePacket } from '../../core/net/parse-packet.ts';
import { type Frame, PcapReader } from '../../core/net/pcap.ts';
import { sum } from '../../core/util/lists.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import { readChunksInFolder, readFileInFolder, statEntry } from '../../core/util/safe-read.ts';
import { getDiagnosisPcapName, getPcapFileName, SAVED_LAB_FILE } from '../results/evidence.ts';
import { type EntryKind, LOAD_BATCH_SCHEMA, RECORDING_FILE, type RecordingEntry } from './entries.ts';
import { type PacketSource, packetHistoryUs, type TimeRange } from './recording.ts';
import { type SavedTableEntry, TableChanges } from './table-changes.ts';

/** A finished run: the lab with the scenario that ran, and everything that was recorded. */
export interface SavedRun {
  readonly lab: Lab;
  readonly entries: readonly RecordingEntry[];
  readonly capture: PacketSource;
}

const MAX_FILE_BYTES = 500 * 1024 * 1024;
const CHUNK_BYTES = 1024 * 1024;
/** About 500 MB of memory. Half an hour of TLS requests has several times as many. */
const MAX_LOADED_PACKETS = 1_000_000;

const text = z.string();
const number = z.number();
const objects = (shape: z.ZodRawShape) => z.array(z.looseObject(shape));
const savedService = z.union([
  z.tuple([z.int(), z.int()]),
  z.looseObject({ realServers: objects({ weight: number }) }),
]);
const frameCounts = z.record(text, number);
const ENTRY_FIELDS: Record<EntryKind, z.ZodRawShape> = {
  attach: {},
  guest: {},
  step: { step: z.int().nonnegative(), omittedServices: z.array(text).optional() },
  action: { name: text, startUs: number, error: text.optional() },
  checkpoint: { checks: z.array(text), startUs: number, error: text.optional() },
  phase: {},
  fault: { spec: text.default(''), text, healed: z.boolean() },
  window: { startUs: number, silent: z.array(text) },
  pause: { startUs: number, directors: z.array(text) },
  slowdown: { durationMs: number, intervalMs: number },
  baseline: { service: text, status: number, servers: z.array(text), digests: z.array(number).optional() },
  collector: { name: text, node: text, state: text },
  sample: { service: text, node: text, sample: z.looseObject({ at: number, end: number, ok: z.boolean() }) },
  load: LOAD_BATCH_SCHEMA.shape,
  table: { node: text, table: z.looseObject({ services: z.array(savedService) }) },
  route: {
    node: text,
    destination: text,
    nextHops: z.array(z.object({ gateway: text, device: text, weight: z.number() })),
  },
  log: { node: text, text },
  stall: { node: text, startUs: number },
  jitter: { node: text, startUs: number, delayMs: number },
  gap: { segment: text, startUs: number, count: number },
  end: {
    frames: frameCounts,
    entries: number,
    sample: z.object({ tracedRequestsUs: z.array(number), diagnosisFrames: frameCounts }).optional(),
  },
};
const ENTRY_SCHEMA = z.discriminatedUnion(
  'kind',
  Object.entries(ENTRY_FIELDS).map(([kind, fields]) =>
    z.looseObject({ kind: z.literal(kind), timeUs: number, ...fields }),
  ) as unknown as [z.ZodObject],
) as unknown as z.ZodType<RecordingEntry<Exclude<EntryKind, 'table'>> | SavedTableEntry>;
/** Segment names become file names. */
const LAB_SCHEMA = z.looseObject({
  segments: objects({ name: text.regex(/^[\w.-]+$/) }),
  scenario: objects({ kind: text }),
});

/** Parses recording.ndjson, skipping invalid lines. Its tables are whole again. */
export function parseRecording(content: string): RecordingEntry[] {
  const tableChanges = new TableChanges();
  return content.split('\n').flatMap((line): RecordingEntry | [] => {
    const entry = parseJsonWithSchema(ENTRY_SCHEMA, line);
    return (entry?.kind === 'table' ? tableChanges.expand(entry) : entry) ?? [];
  });
}

/**
 * Loads the recording of a report folder, and returns its entries, with the last one also as `end`.
 * @throws Failure if it is missing, invalid or incomplete.
 */
export function loadRecording(folder: string) {
  return readRunFile(folder, RECORDING_FILE, (name) => {
    const entries = parseRecording(requireReportData(folder, name).toString());
    const end = entries.at(-1);
    if (end?.kind !== 'end') throw new Error('the file is truncated');
    requireCount('valid entries', end.entries, entries.length - 1);
    return { entries, end };
  });
}

/**
 * Loads a run from a lab's report folder. Each file may be compressed as NAME.gz. If it has more than `maxPackets`, they
 * are read again for each step that needs them.
 * @throws Failure if a file is missing, invalid or incomplete, or if the captures are only a sample.
 */
export function loadSavedRun(folder: string, maxPackets = MAX_LOADED_PACKETS): SavedRun {
  const lab = loadLab(folder);
  const recording = loadRecording(folder);
  if (!recording.end.sample) return openRun(folder, lab, recording, maxPackets);
  throw usageError(
    'cannot-replay',
    `cannot replay ${folder}: it has only a sample of the packets`,
    'run `lab test` again with `--evidence all`',
  );
}

/**
 * Like `loadSavedRun`, for a test that is about to end. It has every packet that a failed check could see, but maybe no others.
 * @throws Failure if a file is missing, invalid or incomplete.
 */
export function loadRunForDiagnosis(folder: string): SavedRun {
  return openRun(folder, loadLab(folder), loadRecording(folder), MAX_LOADED_PACKETS);
}

function loadLab(folder: string): Lab {
  return readRunFile(folder, SAVED_LAB_FILE, (name) => {
    const value = parseJsonWithSchema(LAB_SCHEMA, requireReportData(folder, name).toString());
    if (!value) throw new Error('not a saved lab');
    return value as unknown as Lab;
  });
}

function openRun(
  folder: string,
  lab: Lab,
  { entries, end }: ReturnType<typeof loadRecording>,
  maxPackets: number,
): SavedRun {
  const isLarge = sum([...Object.values(end.frames), ...Object.values(end.sample?.diagnosisFrames ?? {})]) > maxPackets;
  const boundariesUs = isLarge ? entries.flatMap(({ kind, timeUs }) => (kind === 'step' ? timeUs : [])) : [];
  const loadSteps = (firstUs: number, lastUs: number) => {
    const startUs = (boundariesUs.findLast((timeUs) => timeUs <= firstUs) ?? 0) - packetHistoryUs(lab);
    const endUs = boundariesUs.find((timeUs) => timeUs >= lastUs) ?? Infinity;
    return { startUs, endUs, store: loadPackets(folder, lab, end, { startUs, endUs }) };
  };
  let loaded = loadSteps(0, 0);
  const packetsSince: PacketSource['packetsSince'] = (timeUs, untilUs = Infinity, selection = 'all') => {
    if (timeUs < loaded.startUs || untilUs > loaded.endUs) loaded = loadSteps(timeUs, untilUs);
    return loaded.store.packetsSince(timeUs, untilUs, selection);
  };
  return { lab, entries, capture: { packetsSince } };
}

/** @throws Failure unless every capture has the number of frames that the recording states. */
function loadPackets(folder: string, { segments }: Lab, end: RecordingEntry<'end'>, { startUs, endUs }: TimeRange) {
  const readPackets = (segment: string, file: string, expectedCount: number | undefined) =>
    readRunFile(folder, file, (name) => {
      const packets: Packet[] = [];
      let count = 0;
      for (const frame of readReportFrames(folder, name)) {
        count++;
        if (frame.timeUs >= startUs && frame.timeUs <= endUs) packets.push(parsePacket(frame, segment, count));
      }
      requireCount('frames', expectedCount, count);
      return packets;
    });
  const readSegment = (segment: string) => {
    const saved = readPackets(segment, getPcapFileName(segment), end.frames[segment]);
    if (!end.sample) return saved;
    const count = end.sample.diagnosisFrames[segment];
    const traffic = count ? readPackets(segment, getDiagnosisPcapName(segment), count) : [];
    return saved.filter(isControlPacket).concat(traffic);
  };
  const store = new PacketStore();
  for (const { name } of segments)
    for (const packet of readSegment(name).sort((a, b) => a.timeUs - b.timeUs)) store.add(packet);
  return store;
}

function requireCount(what: string, expected: number | undefined, actual: number): void {
  if (actual !== expected) throw new Error(`expected ${expected} ${what}, found ${actual}`);
}

/**
 * Reads NAME or NAME.gz from a report folder. Returns undefined if there is neither.
 * @throws InputError if it leads out of the folder, is too large or cannot be read. Error if it cannot be decompressed.
 */
export function readReportData(folder: string, name: string): Buffer | undefined {
  const plain = readFileInFolder(folder, name, MAX_FILE_BYTES);
  if (plain) return plain;
  const compressed = readFileInFolder(folder, `${name}.gz`, MAX_FILE_BYTES);
  return compressed && gunzipSync(compressed, { maxOutputLength: MAX_FILE_BYTES });
}

function requireReportData(folder: string, name: string): Buffer {
  const bytes = readReportData(folder, name);
  if (!bytes) throw new Error('no such file');
  return bytes;
}

/**
 * Yields the frames of the capture NAME or NAME.gz in a report folder. An uncompressed one may have any size.
 * @throws Error if it is missing or invalid.
 */
export function* readReportFrames(folder: string, name: string): Generator<Frame> {
  const reader = new PcapReader();
  for (const chunk of readChunks(folder, name)) yield* reader.push(chunk);
}

function* readChunks(folder: string, name: string): Generator<Buffer> {
  if (statEntry(join(folder, name))) return yield* readChunksInFolder(folder, name);
  const data = requireReportData(folder, name);
  for (let offset = 0; offset < data.length; offset += CHUNK_BYTES) yield data.subarray(offset, offset + CHUNK_BYTES);
}

function readRunFile<T>(folder: string, name: string, read: (name: string) => T): T {
  try {
    return read(name);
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
