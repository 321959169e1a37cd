/**
 * Stores recorded runs as one small file.
 *
 * The file is compressed with Brotli. Its first line is a header in JSON. Each run follows as two lines of JSON (its body, and
 * the body's integers) and the bytes of its frames. Times, counters and sequence numbers are stored as differences, which
 * halves the size.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import type { Lab } from '../../src/core/model/lab.ts';
import { requireDefined } from '../../src/core/model/lookup.ts';
import { PacketStore } from '../../src/core/net/packet-store.ts';
import { parsePacket } from '../../src/core/net/parse-packet.ts';
import { encodePcap, type Frame } from '../../src/core/net/pcap.ts';
import { RECORDING_FILE, type RecordingEntry } from '../../src/verify/recording/entries.ts';
import type { SavedRun } from '../../src/verify/recording/saved-run.ts';
import { getPcapFileName, SAVED_LAB_FILE } from '../../src/verify/results/evidence.ts';

export const RECORDINGS_FOLDER = 'test/recorded';
export const VARIANT_RECORDINGS_FOLDER = 'test/variants/recorded';
export const ARCHIVE_EXTENSION = '.br';

/** The two highest qualities take ten times as long, and save less than a tenth. */
const BROTLI_PARAMS = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };

/** What was recorded during a scenario. */
export interface ArchivedRun {
  /** Without the entry `end`. */
  readonly entries: readonly RecordingEntry[];
  /** By segment. The checksums of IPv4 and TCP, which no check reads, are not stored. */
  readonly frames: Readonly<Record<string, readonly Frame[]>>;
}

export interface Archive<Header> {
  readonly header: Header;
  readonly runs: readonly ArchivedRun[];
}

interface Body {
  readonly entries: readonly RecordingEntry[];
  readonly frames: Record<string, (Omit<Frame, 'bytes'> & { readonly length: number })[]>;
}

/** Lists the paths of the archives in a folder and its subfolders. */
export function listArchives(folder: string): readonly string[] {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return names.filter((name) => name.endsWith(ARCHIVE_EXTENSION)).map((name) => join(folder, name));
}

/** @param editText Applied to the JSON text, for example to remove paths. It must change only strings. */
export function writeArchive(
  path: string,
  { header, runs }: Archive<unknown>,
  editText = (text: string) => text,
): void {
  const toLine = (json: string) => Buffer.from(`${editText(json)}\n`);
  const chunks = runs.flatMap(({ entries, frames }) => {
    const body: Body = { entries, frames: {} };
    for (const [segment, list] of Object.entries(frames))
      body.frames[segment] = list.map(({ bytes, ...frame }) => ({ ...frame, length: bytes.length }));
    const copies = Object.values(frames).flatMap((list) => list.map(({ bytes }) => Buffer.from(bytes)));
    convertTcpHeaders(copies, 'to differences');
    return [...stringifyInColumns(body).map(toLine), Buffer.concat(copies)];
  });
  const data = Buffer.concat([toLine(JSON.stringify(header)), ...chunks]);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, brotliCompressSync(data, { params: BROTLI_PARAMS }));
}

export function readArchive<Header>(path: string): Archive<Header> {
  const data = brotliDecompressSync(readFileSync(path));
  let offset = 0;
  const readBytes = (length: number) => {
    offset += length;
    return data.subarray(offset - length, offset);
  };
  const readLine = () => readBytes(data.indexOf('\n', offset) + 1 - offset).toString();

  const header = JSON.parse(readLine()) as Header;
  const runs: ArchivedRun[] = [];
  while (offset < data.length) {
    const body = parseColumns(readLine(), readLine()) as Body;
    const frames: Record<string, Frame[]> = {};
    for (const [segment, list] of Object.entries(body.frames))
      frames[segment] = list.map(({ length, ...frame }) => ({ ...frame, bytes: readBytes(length) }));
    const allBytes = Object.values(frames).flatMap((list) => list.map(({ bytes }) => bytes));
    convertTcpHeaders(allBytes, 'from differences');
    runs.push({ entries: body.entries, frames });
  }
  return { header, runs };
}

/** Reads an archive that has one run and its lab. */
export function readExample(path: string): ArchivedRun & { readonly lab: Lab } {
  const { header, runs } = readArchive<{ lab: Lab }>(path);
  return { lab: header.lab, ...requireDefined(runs[0], 'run') };
}

export function toSavedRun({ lab, entries, frames }: ArchivedRun & { readonly lab: Lab }): SavedRun {
  const capture = new PacketStore();
  for (const [segment, list] of Object.entries(frames)) {
    const packets = list.map((frame, index) => parsePacket(frame, segment, index + 1));
    for (const packet of packets.sort((a, b) => a.timeUs - b.timeUs)) capture.add(packet);
  }
  const counts = Object.fromEntries(Object.entries(frames).map(([segment, list]) => [segment, list.length]));
  const timeUs = entries.at(-1)?.timeUs ?? 0;
  return { lab, entries: [...entries, { kind: 'end', timeUs, entries: entries.length, frames: counts }], capture };
}

/** Writes the lab, the recording and the captures of such an archive as the files of a report folder. */
export function extractExample(path: string, folder: string): void {
  const example = readExample(path);
  const lines = toSavedRun(example).entries.map((entry) => `${JSON.stringify(entry)}\n`);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, SAVED_LAB_FILE), JSON.stringify(example.lab));
  writeFileSync(join(folder, RECORDING_FILE), lines.join(''));
  for (const [segment, list] of Object.entries(example.frames))
    writeFileSync(join(folder, getPcapFileName(segment)), encodePcap(list));
}

/** Replaces each integer with 0. The second text lists them by key, each as the difference from the one before. */
function stringifyInColumns(value: unknown): [skeleton: string, columns: string] {
  const columns = new Map<string, number[]>();
  const previous = new Map<string, number>();
  const skeleton = JSON.stringify(value, (key, item) => {
    if (!Number.isSafeInteger(item)) return item;
    if (!columns.has(key)) columns.set(key, []);
    columns.get(key)?.push(item - (previous.get(key) ?? 0));
    previous.set(key, item);
    return 0;
  });
  return [skeleton, JSON.stringify([...columns])];
}

/** Walks the parsed value, because a reviver makes JSON.parse several times slower. */
function parseColumns(skeleton: string, columnsText: string): unknown {
  const lists = JSON.parse(columnsText) as [string, number[]][];
  const columns = new Map(lists.map(([key, differences]) => [key, { differences, index: 0, value: 0 }]));
  const readNext = (key: string) => {
    const column = requireDefined(columns.get(key), 'column');
    column.value += column.differences[column.index++] ?? Number.NaN;
    return column.value;
  };
  const restoreIntegers = (parent: Record<string, unknown>) => {
    for (const key of Object.keys(parent)) {
      const item = parent[key];
      if (item === 0) parent[key] = readNext(key);
      else if (typeof item === 'object' && item !== null) restoreIntegers(item as Record<string, unknown>);
    }
    return parent;
  };
  return restoreIntegers(JSON.parse(skeleton));
}

/** Offsets in an untagged Ethernet frame with an IPv4 header without options, and a TCP header that starts with timestamps. */
const OFFSETS = {
  etherType: 12,
  ipVersion: 14,
  ipId: 18,
  protocol: 23,
  ipChecksum: 24,
  addresses: 26,
  sourcePort: 34,
  destinationPort: 36,
  sequence: 38,
  acknowledgment: 42,
  tcpChecksum: 50,
  options: 54,
  timestamp: 58,
  timestampEcho: 62,
  end: 66,
};
/** NOP, NOP, and the kind and length of the timestamps option (RFC 7323, appendix A). */
const TIMESTAMPS_OPTION = 0x0101080a;

function isPlainTcp(frame: Buffer): boolean {
  if (frame.length < OFFSETS.options || frame.readUInt16BE(OFFSETS.etherType) !== 0x0800) return false;
  return frame[OFFSETS.ipVersion] === 0x45 && frame[OFFSETS.protocol] === 6;
}

/** Converts the fields that change from packet to packet in place, so that all connections look alike. */
function convertTcpHeaders(frames: readonly Buffer[], direction: 'to differences' | 'from differences'): void {
  // The latest value of each field, by pair of addresses or of ports.
  const sourcePorts = new Map<string, number>();
  const destinationPorts = new Map<string, number>();
  const ids = new Map<number, number>();
  const sequences = new Map<number, number>();
  const timestamps = new Map<number, number>();
  /** Returns the field's true value. */
  const convert = <Key>(frame: Buffer, offset: number, length: 2 | 4, previous: Map<Key, number>, key: Key) => {
    const modulus = length === 2 ? 2 ** 16 : 2 ** 32;
    const stored = frame.readUIntBE(offset, length);
    const base = previous.get(key) ?? 0;
    const converted = (direction === 'to differences' ? stored - base + modulus : stored + base) % modulus;
    frame.writeUIntBE(converted, offset, length);
    const value = direction === 'to differences' ? stored : converted;
    previous.set(key, value);
    return value;
  };
  for (const frame of frames.filter(isPlainTcp)) {
    frame.writeUInt16BE(0, OFFSETS.ipChecksum);
    frame.writeUInt16BE(0, OFFSETS.tcpChecksum);
    const addresses = frame.toString('latin1', OFFSETS.addresses, OFFSETS.sourcePort);
    const source = convert(frame, OFFSETS.sourcePort, 2, sourcePorts, addresses);
    const destination = convert(frame, OFFSETS.destinationPort, 2, destinationPorts, addresses);
    const flow = (source << 16) | destination;
    const reverseFlow = (destination << 16) | source;
    convert(frame, OFFSETS.ipId, 2, ids, flow);
    convert(frame, OFFSETS.sequence, 4, sequences, flow);
    convert(frame, OFFSETS.acknowledgment, 4, sequences, reverseFlow);
    if (frame.length < OFFSETS.end || frame.readUInt32BE(OFFSETS.options) !== TIMESTAMPS_OPTION) continue;
    convert(frame, OFFSETS.timestamp, 4, timestamps, flow);
    convert(frame, OFFSETS.timestampEcho, 4, timestamps, reverseFlow);
  }
}
