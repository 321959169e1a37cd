import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { CheckResult, Event, GuestCounts, VirtualTime } from '../../core/events.ts';
import { encodePcap, encodePcapRecords, type Frame } from '../../core/net/pcap.ts';
import { toPrintableJson } from '../../core/text/escape.ts';
import { sum } from '../../core/util/lists.ts';
import { listRegularFiles } from '../../core/util/safe-files.ts';
import {
  EVENTS_FILE,
  type Evidence,
  getDiagnosisPcapName,
  getPcapFileName,
  SAVED_LAB_FILE,
} from '../results/evidence.ts';
import { type CaptureSample, RECORDING_FILE, type RecordingEntry } from './entries.ts';
import { renumberFrames } from './frame-citations.ts';
import { readReportFrames } from './saved-run.ts';

/** The year 2001. Times are anywhere in the results of actions, and no other recorded number is this large. */
const MIN_TIME_US = 1e15;
const FRAMES_PER_WRITE = 4096;
const CAPTURE_FILE = /\.pcap(\.tmp)?$/;
const LOG_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d/gm;

/**
 * Joins the evidence of a scenario's parts into that of one run. All guests boot at the same date, so the times of each part are
 * moved behind those of the previous one.
 */
export class JoinedRun {
  readonly #evidence: Evidence;
  readonly #guests: VirtualTime[] = [];
  readonly #frameCounts = new Map<string, number>();
  readonly #diagnosisFrameCounts = new Map<string, number>();
  /** Undefined unless the captures are a sample. */
  #tracedRequestsUs: readonly number[] | undefined;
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
    if (event.type === 'check') return { ...event, result: this.moveResult(event.result) };
    return this.#moveTimes(structuredClone(event));
  }

  /** Like `moveEvent`, for a result. */
  moveResult(result: CheckResult): CheckResult {
    const move = (segment: string, frameNumber: number) => frameNumber + (this.#frameCounts.get(segment) ?? 0);
    const evidence = result.evidence.map((text) => renumberFrames(text, move));
    return { ...this.#moveTimes(structuredClone(result)), evidence };
  }

  /** Appends the files of the next part. */
  append(folder: string, guest: VirtualTime | undefined): void {
    for (const path of listRegularFiles(folder)) {
      const name = basename(path);
      if (name === RECORDING_FILE) this.#appendRecording(folder);
      else if (![EVENTS_FILE, SAVED_LAB_FILE].includes(name) && !CAPTURE_FILE.test(name))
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
    const diagnosisFrames = Object.fromEntries(this.#diagnosisFrameCounts);
    const tracedRequestsUs = this.#tracedRequestsUs;
    const sample = tracedRequestsUs && { tracedRequestsUs, diagnosisFrames };
    this.#record({ kind: 'end', timeUs: this.#endUs, entries: this.#entryCount, frames, ...(sample && { sample }) });
  }

  #appendRecording(folder: string): void {
    const lines = readFileSync(join(folder, RECORDING_FILE), 'utf8').split('\n').slice(0, -1);
    const end: RecordingEntry = this.#moveTimes(JSON.parse(lines.pop() ?? '{}'));
    // The lab did not start, or the disk is full. The part reports either.
    if (end.kind !== 'end') return;
    if (this.#endUs !== undefined) this.#record({ kind: 'guest', timeUs: this.#endUs });
    const moveLine = (line: string) => toPrintableJson(this.#moveTimes(JSON.parse(line)));
    this.#appendLines(this.#offsetUs === 0 ? lines : lines.map(moveLine));
    this.#endUs = end.timeUs;
    for (const [segment, count] of Object.entries(end.frames))
      this.#appendCapture(folder, getPcapFileName(segment), this.#frameCounts, segment, count);
    if (end.sample) this.#appendSample(folder, end.sample);
  }

  #appendSample(folder: string, { tracedRequestsUs, diagnosisFrames }: CaptureSample): void {
    this.#tracedRequestsUs = [...(this.#tracedRequestsUs ?? []), ...tracedRequestsUs];
    for (const [segment, count] of Object.entries(diagnosisFrames))
      if (count > 0)
        this.#appendCapture(folder, getDiagnosisPcapName(segment), this.#diagnosisFrameCounts, segment, count);
  }

  #record(entry: RecordingEntry): void {
    this.#appendLines([toPrintableJson(entry)]);
  }

  #appendLines(lines: readonly string[]): void {
    this.#evidence.append(RECORDING_FILE, Buffer.from(lines.map((line) => `${line}\n`).join('')));
    this.#entryCount += lines.length;
  }

  /** Appends the pcap file `name`, and adds its `count` frames to those of its segment in `counts`. */
  #appendCapture(folder: string, name: string, counts: Map<string, number>, segment: string, count: number): void {
    if (!counts.has(segment)) this.#evidence.append(name, encodePcap([]));
    counts.set(segment, (counts.get(segment) ?? 0) + count);
    const pending: Frame[] = [];
    const flush = () => this.#evidence.append(name, encodePcapRecords(pending.splice(0)));
    for (const frame of readReportFrames(folder, name)) {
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
}
