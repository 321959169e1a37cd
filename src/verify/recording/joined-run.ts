import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Event, GuestCounts, VirtualTime } from '../../core/events.ts';
import { encodePcap, encodePcapRecords, type Frame } from '../../core/net/pcap.ts';
import { toPrintableJson } from '../../core/text/escape.ts';
import { sum } from '../../core/util/lists.ts';
import { listRegularFiles } from '../../core/util/safe-files.ts';
import { EVENTS_FILE, type Evidence, getPcapFileName, SAVED_LAB_FILE } from '../results/evidence.ts';
import { RECORDING_FILE, type RecordingEntry } from './entries.ts';
import { readReportFrames } from './saved-run.ts';

/** The year 2001. Times are anywhere in the results of actions, and no other recorded number is this large. */
const MIN_TIME_US = 1e15;
const FRAMES_PER_WRITE = 4096;
const LOG_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d/gm;

/**
 * Joins the evidence of a scenario's parts into that of one run. All guests boot at the same date, so the times of each part are
 * moved behind those of the previous one.
 */
export class JoinedRun {
  readonly #evidence: Evidence;
  readonly #guests: VirtualTime[] = [];
  readonly #frameCounts = new Map<string, number>();
  #entryCount = 0;
  #endUs: number | undefined;
  /** Whole seconds. */
  #offsetUs = 0;

  constructor(evidence: Evidence) {
    this.#evidence = evidence;
  }

  /** The total of all guests. */
  get virtualTime(): VirtualTime | undefined {
    const [first] = this.#guests;
    const count = (key: keyof GuestCounts) => sum(this.#guests.map(({ counts }) => counts?.[key] ?? 0));
    const counts = { systemCalls: count('systemCalls'), pageFaults: count('pageFaults'), turns: count('turns') };
    return first && { seed: first.seed, ms: sum(this.#guests.map(({ ms }) => ms)), counts };
  }

  /** Gives an event of the next part the times and frame numbers of the joined run. */
  moveEvent(event: Event): Event {
    const moved = this.#moveTimes(structuredClone(event));
    if (moved.type !== 'check') return moved;
    const evidence = moved.result.evidence.map((text) => this.#moveFrameNumbers(text));
    return { ...moved, result: { ...moved.result, evidence } };
  }

  /** Appends the files of the next part. */
  append(folder: string, guest: VirtualTime | undefined): void {
    for (const path of listRegularFiles(folder)) {
      const name = basename(path);
      if (name === RECORDING_FILE) this.#appendRecording(folder);
      else if (![EVENTS_FILE, SAVED_LAB_FILE].includes(name) && !name.endsWith('.pcap'))
        this.#appendText(name, readFileSync(path, 'utf8'));
    }
    if (!guest) return;
    this.#guests.push(guest);
    this.#offsetUs += 1e6 * (Math.ceil(guest.ms / 1000) + 1);
  }

  /** Completes the recording, unless no lab has started. */
  end(): void {
    if (this.#endUs === undefined) return;
    const frames = Object.fromEntries(this.#frameCounts);
    this.#record([{ kind: 'end', timeUs: this.#endUs, entries: this.#entryCount, frames }]);
  }

  #appendRecording(folder: string): void {
    const lines = readFileSync(join(folder, RECORDING_FILE), 'utf8').split('\n').slice(0, -1);
    const entries = lines.map((line): RecordingEntry => this.#moveTimes(JSON.parse(line)));
    const end = entries.pop();
    // The lab did not start, or the disk is full. The part reports either.
    if (end?.kind !== 'end') return;
    if (this.#endUs !== undefined) this.#record([{ kind: 'guest', timeUs: this.#endUs }]);
    this.#record(entries);
    this.#endUs = end.timeUs;
    for (const [segment, count] of Object.entries(end.frames)) this.#appendCapture(folder, segment, count);
  }

  #record(entries: readonly RecordingEntry[]): void {
    this.#evidence.append(RECORDING_FILE, entries.map((entry) => `${toPrintableJson(entry)}\n`).join(''));
    this.#entryCount += entries.length;
  }

  #appendCapture(folder: string, segment: string, count: number): void {
    if (!this.#frameCounts.has(segment)) this.#evidence.appendPacket(segment, encodePcap([]));
    this.#frameCounts.set(segment, (this.#frameCounts.get(segment) ?? 0) + count);
    const pending: Frame[] = [];
    const flush = () => this.#evidence.appendPacket(segment, encodePcapRecords(pending.splice(0)));
    for (const frame of readReportFrames(folder, getPcapFileName(segment))) {
      pending.push({ ...frame, timeUs: frame.timeUs + this.#offsetUs });
      if (pending.length === FRAMES_PER_WRITE) flush();
    }
    flush();
  }

  #appendText(name: string, text: string): void {
    const move = (time: string) =>
      new Date(Date.parse(`${time}Z`) + this.#offsetUs / 1000).toISOString().slice(0, time.length);
    if (!this.#evidence.fileNames.includes(name)) this.#evidence.reset(name);
    this.#evidence.append(name, name.startsWith('log-') ? text.replace(LOG_TIME, move) : text);
  }

  /** Changes the value in place. */
  #moveTimes<T extends object>(value: T): T {
    for (const [key, item] of Object.entries(value)) {
      if (typeof item === 'number' && item >= MIN_TIME_US) Reflect.set(value, key, item + this.#offsetUs);
      if (typeof item === 'object' && item !== null) this.#moveTimes(item);
    }
    return value;
  }

  /** See `describeFrames` for the format. */
  #moveFrameNumbers(evidence: string): string {
    const [, segment, filter] = /^(\S+)\.pcap (\(frame\.number in \{[\d.,]*\}\))$/.exec(evidence) ?? [];
    if (segment === undefined || filter === undefined) return evidence;
    const offset = this.#frameCounts.get(segment) ?? 0;
    return `${getPcapFileName(segment)} ${filter.replace(/\d+/g, (number) => String(Number(number) + offset))}`;
  }
}
