/**
 * Stores one run with its lab and its raw frames, so that it also tests the parser of packets and `lab report replay`.
 * The recordings of variants have another format; see replay/recording.ts.
 */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Lab } from '../../src/core/model/lab.ts';
import { requireDefined } from '../../src/core/model/lookup.ts';
import type { Packet } from '../../src/core/net/packet.ts';
import { PacketStore } from '../../src/core/net/packet-store.ts';
import { parsePacket } from '../../src/core/net/parse-packet.ts';
import { encodePcap, type Frame } from '../../src/core/net/pcap.ts';
import { RECORDING_FILE, type RecordingEntry } from '../../src/verify/recording/entries.ts';
import type { SavedRun } from '../../src/verify/recording/saved-run.ts';
import { getPcapFileName, SAVED_LAB_FILE } from '../../src/verify/results/evidence.ts';
import { readCompressedFile, writeCompressedFile } from './compressed-file.ts';

export const RECORDINGS_FOLDER = 'test/recorded';
export const VARIANT_RECORDINGS_FOLDER = 'test/variants/recorded';
export const ARCHIVE_EXTENSION = '.br';

/** What was recorded during a scenario. */
export interface ArchivedRun {
  readonly lab: Lab;
  /** Without the entry `end`. */
  readonly entries: readonly RecordingEntry[];
  /** By segment. */
  readonly frames: Readonly<Record<string, readonly Frame[]>>;
}

/** The decoded packets of each segment, in the order of its capture. */
export type PacketsBySegment = Readonly<Record<string, readonly Packet[]>>;

/** The bytes of the frames are the buffers of the file. */
type StoredRun = Omit<ArchivedRun, 'frames'> & { readonly frames: Record<string, readonly Omit<Frame, 'bytes'>[]> };

/** Lists the paths of the archives in a folder and its subfolders. */
export function listArchives(folder: string): readonly string[] {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return names.filter((name) => name.endsWith(ARCHIVE_EXTENSION)).map((name) => join(folder, name));
}

export function mapSegments<From, To>(
  bySegment: Readonly<Record<string, From>>,
  convert: (value: From, segment: string) => To,
): Record<string, To> {
  return Object.fromEntries(Object.entries(bySegment).map(([segment, value]) => [segment, convert(value, segment)]));
}

/** @param editText See `writeCompressedFile`. */
export function writeArchive(path: string, run: ArchivedRun, editText?: (text: string) => string): void {
  const frames = mapSegments(run.frames, (list) => list.map(({ bytes: _, ...frame }) => frame));
  const value: StoredRun = { ...run, frames };
  const buffers = Object.values(run.frames).flatMap((list) => list.map(({ bytes }) => bytes));
  writeCompressedFile(path, { value, buffers }, editText);
}

export function readArchive(path: string): ArchivedRun {
  const { value, buffers } = readCompressedFile<StoredRun>(path);
  let next = 0;
  const frames = mapSegments(value.frames, (list) =>
    list.map((frame) => ({ ...frame, bytes: requireDefined(buffers[next++], 'frame') })),
  );
  return { ...value, frames };
}

export function parseFrames(frames: ArchivedRun['frames']): PacketsBySegment {
  return mapSegments(frames, (list, segment) => list.map((frame, index) => parsePacket(frame, segment, index + 1)));
}

/** @param entries Without the entry `end`. */
export function buildSavedRun(lab: Lab, entries: readonly RecordingEntry[], packets: PacketsBySegment): SavedRun {
  const capture = new PacketStore();
  for (const list of Object.values(packets))
    for (const packet of list.toSorted((a, b) => a.timeUs - b.timeUs)) capture.add(packet);
  const frames = mapSegments(packets, ({ length }) => length);
  const timeUs = entries.at(-1)?.timeUs ?? 0;
  return { lab, entries: [...entries, { kind: 'end', timeUs, entries: entries.length, frames }], capture };
}

export function toSavedRun({ lab, entries, frames }: ArchivedRun): SavedRun {
  return buildSavedRun(lab, entries, parseFrames(frames));
}

/** Writes the lab, the recording and the captures of an archive as the files of a report folder. */
export function extractExample(path: string, folder: string): void {
  const example = readArchive(path);
  const lines = toSavedRun(example).entries.map((entry) => `${JSON.stringify(entry)}\n`);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, SAVED_LAB_FILE), JSON.stringify(example.lab));
  writeFileSync(join(folder, RECORDING_FILE), lines.join(''));
  for (const [segment, list] of Object.entries(example.frames))
    writeFileSync(join(folder, getPcapFileName(segment)), encodePcap(list));
}
