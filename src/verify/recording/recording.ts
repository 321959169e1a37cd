import { ObservationError } from '../../core/errors/observation-error.ts';
import type { Lab } from '../../core/model/lab.ts';
import { type Fault, listStepFaults, type Step } from '../../core/model/step.ts';
import { masterDownIntervalMs } from '../../core/model/vrrp.ts';
import type { Packet } from '../../core/net/packet.ts';
import type { PacketSelection, PacketStore } from '../../core/net/packet-store.ts';
import type { ServiceTable } from '../../programs/drivers/table-entry.ts';
import type { EntryKind, RecordingEntry } from './entries.ts';

/** A period on the engine's wall clock. */
export interface TimeRange {
  readonly startUs: number;
  readonly endUs: number;
}

/** Captured packets, from a live capture or from saved pcap files. */
export type PacketSource = Pick<PacketStore, 'packetsSince'>;

/** Identifies an action and the type of its result, without the means to run it. */
export interface ActionRef<T> {
  readonly name: string;
  readonly run: (testbed: never) => Promise<T>;
}

/** What an action returned, and when it ran. */
export interface ActionResult<T> extends TimeRange {
  readonly value: T;
}

/** The machine was too busy to capture every packet. A re-run may reach a verdict. */
export class CaptureGapError extends ObservationError {}

const MIN_PACKET_HISTORY_MS = 10_000;

/** Returns how far before its start a step or phase can see packets: long enough to show who is VRRP master. */
export function packetHistoryUs({ vrrp }: Lab): number {
  const masterDownMs = vrrp.flatMap((v) => v.members.map((m) => masterDownIntervalMs(v, m.priority)));
  return 1000 * Math.max(MIN_PACKET_HISTORY_MS, 2 * Math.max(...masterDownMs));
}

/** The entries of one run, or of its current guest. A test only appends to it. */
export class EntryLog {
  readonly #byKind = new Map<EntryKind, RecordingEntry[]>();
  /** For each sample entry, the latest start of a request up to it. Unlike the entries' own times, these are sorted. */
  readonly #latestSampleStartsUs: number[] = [];
  readonly #logsByNode = new Map<string, RecordingEntry<'log'>[]>();
  /** The latest state of each collector, by `NAME NODE`. */
  readonly #collectors = new Map<string, RecordingEntry<'collector'>>();
  readonly #overflowedNodes = new Set<string>();
  /** The requests that started before this time may no longer be in memory. */
  #releasedBeforeUs = Number.NEGATIVE_INFINITY;
  /** The action entries of the current step. */
  stepActions: RecordingEntry<'action'>[] = [];

  append(entry: RecordingEntry): void {
    if (entry.kind === 'guest') {
      this.#byKind.clear();
      this.#latestSampleStartsUs.length = 0;
      this.#logsByNode.clear();
      this.#collectors.clear();
      this.#overflowedNodes.clear();
    }
    if (entry.kind === 'log') this.#logsByNode.getOrInsert(entry.node, []).push(entry);
    if (entry.kind === 'collector') this.#collectors.set(`${entry.name} ${entry.node}`, entry);
    if (entry.kind === 'collector' && entry.state === 'overflowed') this.#overflowedNodes.add(entry.node);
    if (entry.kind === 'step') this.stepActions = [];
    if (entry.kind === 'action') this.stepActions.push(entry);
    if (entry.kind === 'sample')
      this.#latestSampleStartsUs.push(Math.max(entry.sample.at, this.#latestSampleStartsUs.at(-1) ?? 0));
    const entries = this.#byKind.get(entry.kind);
    if (entries) entries.push(entry);
    else this.#byKind.set(entry.kind, [entry]);
  }

  get<K extends EntryKind>(kind: K): readonly RecordingEntry<K>[] {
    return (this.#byKind.get(kind) ?? []) as readonly unknown[] as readonly RecordingEntry<K>[];
  }

  getLog(node: string): readonly RecordingEntry<'log'>[] {
    return this.#logsByNode.get(node) ?? [];
  }

  hasOverflowed(node: string): boolean {
    return this.#overflowedNodes.has(node);
  }

  findCollector(name: string, node: string): RecordingEntry<'collector'> | undefined {
    return this.#collectors.get(`${name} ${node}`);
  }

  /** @throws ObservationError if some have been released, because a missing loss would look like a pass. */
  getSamplesSince(sinceUs: number): readonly RecordingEntry<'sample'>[] {
    if (sinceUs < this.#releasedBeforeUs)
      throw new ObservationError('the requests of earlier steps are no longer known');
    const first = this.#latestSampleStartsUs.findLastIndex((startUs) => startUs < sinceUs) + 1;
    return this.get('sample')
      .slice(first)
      .filter(({ sample }) => sample.at >= sinceUs);
  }

  /** Frees the samples before a time, which must not be asked for again. */
  releaseSamplesBefore(timeUs: number): void {
    if (this.#dropSamplesBefore(timeUs) > 0) this.#releasedBeforeUs = timeUs;
  }

  /** Returns how many were dropped. */
  #dropSamplesBefore(timeUs: number): number {
    const count = this.#latestSampleStartsUs.findLastIndex((startUs) => startUs < timeUs) + 1;
    this.#latestSampleStartsUs.splice(0, count);
    this.#byKind.get('sample')?.splice(0, count);
    return count;
  }

  /** Drops the samples before a time, and the states of tables, routes and collectors that had been replaced by then. */
  discardBefore(timeUs: number): void {
    this.#dropSamplesBefore(timeUs);
    for (const kind of ['table', 'route', 'collector'] as const) {
      const entries = this.get(kind);
      const getSubject = (e: (typeof entries)[number]) =>
        [e.node, 'name' in e && e.name, 'destination' in e && e.destination].join();
      const initial = new Map(entries.filter((e) => e.timeUs < timeUs).map((e) => [getSubject(e), e]));
      const kept = entries.filter((e) => e.timeUs >= timeUs || initial.get(getSubject(e)) === e);
      this.#byKind.set(kind, kept);
    }
  }
}

/** Read-only access to everything recorded up to `nowUs`. This is all that a check can see, live or in a replay. */
export class Recording {
  readonly lab: Lab;
  /** When the current stage began. */
  readonly stageStartUs: number;
  /** Every packet up to this time has been captured. */
  readonly nowUs: number;
  readonly #log: EntryLog;
  readonly #capture: PacketSource;

  constructor(lab: Lab, log: EntryLog, capture: PacketSource, stage: { startUs: number; timeUs: number }) {
    this.lab = lab;
    this.stageStartUs = stage.startUs;
    this.nowUs = stage.timeUs;
    this.#log = log;
    this.#capture = capture;
  }

  /** When the current step, or its current repetition, began. */
  get stepStartUs(): number {
    return this.entries('step').at(-1)?.timeUs ?? 0;
  }

  /** The earliest time for which `packets` returns the control packets. */
  get captureStartUs(): number {
    return Math.max(this.entries('step')[0]?.timeUs ?? 0, this.stepStartUs - packetHistoryUs(this.lab));
  }

  /** Returns the run's entries of one kind, in order of arrival. */
  entries<K extends EntryKind>(kind: K): readonly RecordingEntry<K>[] {
    return this.#log.get(kind);
  }

  /** Returns the entries of the requests that started at or after `sinceUs`, without scanning all of a long run. */
  samples(sinceUs: number): readonly RecordingEntry<'sample'>[] {
    return this.#log.getSamplesSince(sinceUs);
  }

  /** Returns the step that was running at a time; by default, the current one. */
  stepAt(timeUs = Number.POSITIVE_INFINITY): Step | undefined {
    return this.lab.scenario[this.entries('step').findLast((entry) => entry.timeUs <= timeUs)?.step ?? -1];
  }

  /** Returns the faults of the current step that were active at a time, the oldest first. */
  faultsAt(timeUs = Number.POSITIVE_INFINITY): readonly Fault[] {
    const changes = this.entries('fault').filter((f) => f.timeUs >= this.stepStartUs && f.timeUs <= timeUs);
    const step = this.stepAt();
    const faults = step ? listStepFaults(step) : [];
    return faults.filter((fault) => changes.findLast(({ spec }) => spec === fault.text)?.healed === false);
  }

  /**
   * Returns the packets of all segments within an inclusive time range, in time order. A fault step sees the control
   * packets of all its phases, but the others only for the current phase, because they would not fit in memory.
   * @throws CaptureGapError if some are missing.
   */
  packets(
    { startUs = 0, endUs = this.nowUs }: Partial<TimeRange> = {},
    selection?: PacketSelection,
  ): readonly Packet[] {
    const lastUs = Math.min(endUs, this.nowUs);
    const phase = (selection ?? 'all') === 'all' ? this.entries('phase').at(-1) : undefined;
    const firstUs = Math.max(startUs, this.captureStartUs, phase ? phase.timeUs - packetHistoryUs(this.lab) : 0);
    const gap = this.entries('gap').find((g) => g.startUs < lastUs && g.timeUs > firstUs);
    if (gap) throw new CaptureGapError(`${gap.count} packets are missing from the capture of ${gap.segment}`);
    return this.#capture.packetsSince(firstUs, lastUs, selection);
  }

  /**
   * Returns a node's log, by default since it was created.
   * @throws ObservationError if it was cut off.
   */
  logs(node: string, sinceUs = 0): readonly RecordingEntry<'log'>[] {
    if (this.#log.hasOverflowed(node)) throw new ObservationError(`the log of ${node} is too large to record`);
    return this.#log.getLog(node).filter((line) => line.timeUs >= sinceUs);
  }

  /** Returns the results of every successful run of an action in this step. */
  results<T>(action: ActionRef<T>): readonly ActionResult<T>[] {
    return this.#selectResults(action, this.#log.stepActions);
  }

  /** Like `results`, but for all steps so far. */
  resultsOfRun<T>(action: ActionRef<T>): readonly ActionResult<T>[] {
    return this.#selectResults(action, this.entries('action'));
  }

  #selectResults<T>(action: ActionRef<T>, entries: readonly RecordingEntry<'action'>[]): readonly ActionResult<T>[] {
    return entries
      .filter(({ name, error }) => name === action.name && error === undefined)
      .map(({ value, startUs, timeUs }) => ({ value: value as T, startUs, endUs: timeUs }));
  }

  /**
   * Returns the latest result of an action in this step.
   * @throws ObservationError if the action has not run, or its latest run failed.
   */
  result<T>(action: ActionRef<T>): ActionResult<T> {
    const entry = this.#log.stepActions.findLast(({ name }) => name === action.name);
    if (!entry) throw new ObservationError(`"${action.name}" was not recorded`);
    if (entry.error !== undefined) throw new ObservationError(entry.error);
    return { value: entry.value as T, startUs: entry.startUs, endUs: entry.timeUs };
  }

  /** Returns a collector's latest change of state. */
  findCollector(name: string, node: string): RecordingEntry<'collector'> | undefined {
    return this.#log.findCollector(name, node);
  }

  /** Returns whether a collector has been running on a node, without interruption, since `sinceUs`. */
  isCollecting(name: string, node: string, sinceUs = Number.POSITIVE_INFINITY): boolean {
    const latest = this.findCollector(name, node);
    return latest?.state === 'started' && latest.timeUs <= sinceUs;
  }

  /** @throws ObservationError unless `isCollecting` is true, because missing entries then prove nothing. */
  requireCollector(name: string, node: string, sinceUs?: number): void {
    if (!this.isCollecting(name, node, sinceUs))
      throw new ObservationError(`the ${name} collector on ${node} ended or did not start`);
  }

  /**
   * Returns a director's current table. Its counters date from the last change.
   * @throws ObservationError if the table is not being recorded.
   */
  table(director: string): ServiceTable {
    this.requireCollector('table', director);
    const latest = this.entries('table').findLast(({ node }) => node === director);
    if (!latest) throw new ObservationError(`the table of ${director} could not be read`);
    return latest.table;
  }
}
