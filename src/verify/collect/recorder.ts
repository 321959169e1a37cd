import type { Readable } from 'node:stream';
import { ObservationError } from '../../core/errors/observation-error.ts';
import { mapStrings, toPrintableJson } from '../../core/text/escape.ts';
import { Notifier } from '../../core/util/clock.ts';
import { LabExecutor, type LabExecutorOptions, type SpawnOptions } from '../../deploy/lab-executor.ts';
import type { RunningLab } from '../../deploy/lab-state.ts';
import { waitFor } from '../../deploy/wait.ts';
import type { Engine, ExecStream } from '../../runtime/engine/engine.ts';
import { EngineError } from '../../runtime/engine/engine-error.ts';
import { forEachLine } from '../../runtime/engine/streams.ts';
import type { PacketCapture } from '../../runtime/fabric/capture.ts';
import { RECORDING_FILE, type RecordingEntry } from '../recording/entries.ts';
import { EntryLog, packetHistoryUs, Recording } from '../recording/recording.ts';
import { TableChanges } from '../recording/table-changes.ts';
import type { Evidence } from '../results/evidence.ts';
import type { CaptureWriter } from './capture-writer.ts';

/** How long to wait for a collector on a node that has stalled. */
const COLLECTOR_TIMEOUT_MS = 10_000;
/** A node can replace a collector with a program that prints indefinitely. */
const MAX_OUTPUT_BYTES = 128 * 1024 * 1024;
/** Most entries are samples of the probes, and a write for each would cost more than the rest of its handling. */
const MAX_UNSAVED_SAMPLES = 256;

export interface RecorderOptions extends LabExecutorOptions {
  readonly capture: PacketCapture;
  /** Where the recording is saved. Without it, the recording exists only in memory. */
  readonly evidence?: Evidence;
  /** Saves the frames of `capture`. */
  readonly captureWriter?: CaptureWriter;
}

/**
 * Writes the recording of a running lab and keeps track of its collectors: programs that stream logs, tables or probe
 * results from a node. A stage is one part of a scenario step, made of actions and the checks that follow them.
 */
export class Recorder extends LabExecutor {
  /** Why packets are missing from the recording, if the last `sync` failed. */
  captureError: string | undefined;
  readonly #capture: PacketCapture;
  readonly #evidence: Evidence | undefined;
  readonly #collectorActivity = new Notifier(this.clock);
  readonly #log = new EntryLog();
  readonly #stage = { startUs: 0, timeUs: 0 };
  readonly #collectors = new Map<string, AbortController>();
  readonly #streams = new Map<string, ExecStream>();
  readonly #captureWriter: CaptureWriter | undefined;
  readonly #tableChanges = new TableChanges();
  readonly #unsavedLines: string[] = [];
  #entryCount = 0;

  /** @param running Its lab has the scenario to run. */
  constructor(engine: Engine, running: RunningLab, signal: AbortSignal, options: RecorderOptions) {
    super(engine, running, signal, options);
    this.#evidence = options.evidence;
    this.#capture = options.capture;
    this.#captureWriter = options.captureWriter;
  }

  /** The recording as of the last `sync`. */
  get recording(): Recording {
    return new Recording(this.lab, this.#log, this.#capture, this.#stage);
  }

  record(entry: RecordingEntry): void {
    if (this.#log.get('end').length > 0) return;
    this.#log.append(entry);
    this.#entryCount++;
    this.#captureWriter?.addEntry(entry, this.#capture);
    if (!this.#evidence) return;
    const saved = entry.kind === 'table' ? this.#tableChanges.compact(entry) : entry;
    const redacted = { ...mapStrings(saved, this.#evidence.redactor.redact), kind: entry.kind };
    this.#unsavedLines.push(`${toPrintableJson(redacted)}\n`);
    if (entry.kind === 'sample' && this.#unsavedLines.length < MAX_UNSAVED_SAMPLES) return;
    this.#evidence.append(RECORDING_FILE, Buffer.from(this.#unsavedLines.splice(0).join('')));
  }

  /** Waits until every packet sent so far is in the recording, and returns the engine's time in microseconds. */
  async sync(): Promise<number> {
    const { timeUs, gaps, error } = await this.#capture.catchUp(this.signal);
    for (const gap of gaps) this.record({ kind: 'gap', ...gap });
    this.captureError = error;
    this.#stage.timeUs = Math.max(this.#stage.timeUs, timeUs);
    return this.#stage.timeUs;
  }

  async beginStep(step: number, omittedServices: readonly string[] = []): Promise<void> {
    const timeUs = await this.sync();
    this.record({ kind: 'step', timeUs, step, ...(omittedServices.length > 0 && { omittedServices }) });
    this.#capture.discardBefore(timeUs - packetHistoryUs(this.lab));
  }

  /** Frees the samples of the steps before the latest one. A new step looks back to its last window, and a few seconds. */
  releaseEarlierSamples(): void {
    const windowStartUs = this.#log.get('window').at(-1)?.startUs ?? 0;
    this.#log.releaseSamplesBefore(Math.min(windowStartUs, this.recording.captureStartUs));
  }

  async beginPhase(): Promise<void> {
    const timeUs = await this.sync();
    this.record({ kind: 'phase', timeUs });
    this.#capture.discardBefore(timeUs - packetHistoryUs(this.lab), this.recording.captureStartUs);
  }

  /** Drops older packets and entries from memory. See `EntryLog.discardBefore`. */
  discardBefore(timeUs: number): void {
    this.#capture.discardBefore(timeUs);
    this.#log.discardBefore(timeUs);
  }

  /** Returns the start time of the stage. */
  beginStage(): number {
    this.#stage.startUs = this.#stage.timeUs;
    return this.#stage.startUs;
  }

  recordCollector(
    name: string,
    node: string,
    state: RecordingEntry<'collector'>['state'],
    timeUs = this.#stage.timeUs,
  ): void {
    this.record({ kind: 'collector', timeUs, name, node, state });
  }

  /**
   * Calls `start`, unless the collector is running. `ended` aborts when it is stopped or has called `onExit`.
   * @throws ObservationError if the node is not running.
   */
  async openCollector(name: string, node: string, start: (ended: AbortSignal, onExit: () => void) => Promise<void>) {
    if (this.#collectors.get(`${name} ${node}`)?.signal.aborted === false) return;
    const controller = new AbortController();
    controller.signal.addEventListener('abort', this.#collectorActivity.notify);
    this.#collectors.set(`${name} ${node}`, controller);
    const onExit = () => {
      if (!controller.signal.aborted) this.recordCollector(name, node, 'exited');
      controller.abort();
    };
    await start(controller.signal, onExit).catch((error: unknown) => {
      controller.abort();
      throw error instanceof EngineError ? new ObservationError(error.message, error.hint) : error;
    });
  }

  /**
   * Streams a program's output from a node, unless that collector is running. Its start and end are recorded. A program
   * that `readsInput` must exit by itself when its stdin ends.
   */
  startCollector(
    name: string,
    node: string,
    command: readonly string[],
    onLine: (line: string) => void,
    options: SpawnOptions = {},
  ) {
    return this.openCollector(name, node, async (ended, onExit) => {
      const stream = await this.spawn(node, command, options);
      const { stdin, stdout, stderr } = stream;
      stdin.on('error', onExit);
      this.recordCollector(name, node, 'started');
      ended.addEventListener('abort', () => stdin.end());
      let bytes = 0;
      this.readCollectorOutput(stdout.once('close', onExit), (line) => {
        bytes += line.length + 1;
        if (bytes > MAX_OUTPUT_BYTES) onExit();
        else onLine(line);
      });
      stderr.resume();
      this.#streams.set(`${name} ${node}`, stream);
    });
  }

  /** Writes to the stdin of a collector, if it is running. */
  writeToCollector(name: string, node: string, text: string): void {
    if (this.#collectors.get(`${name} ${node}`)?.signal.aborted === false)
      this.#streams.get(`${name} ${node}`)?.stdin.write(text);
  }

  /** Calls `onLine` for each line of a collector's output, and lets `waitForCollector` see the effects. */
  readCollectorOutput(output: Readable, onLine: (line: string) => void): void {
    forEachLine(output, onLine);
    for (const event of ['data', 'close']) output.on(event, this.#collectorActivity.notify);
  }

  /** Stops a collector immediately. Resolves once the rest of its output has arrived, and never rejects. */
  async stopCollector(name: string, node: string): Promise<void> {
    const controller = this.#collectors.get(`${name} ${node}`);
    if (controller?.signal.aborted === false) this.recordCollector(name, node, 'stopped');
    controller?.abort();
    const output = this.#streams.get(`${name} ${node}`)?.stdout;
    if (output) await this.waitForCollector(() => output.closed).catch(() => undefined);
  }

  /** Polls until a condition is true. Returns false on timeout. */
  poll(condition: () => boolean | Promise<boolean>, timeoutMs: number, intervalMs: number): Promise<boolean> {
    return waitFor(this, condition, { timeoutMs, intervalMs });
  }

  /** Waits for a condition that only changes when a collector prints or ends. Returns false on timeout. */
  waitForCollector(hasReported: () => boolean, timeoutMs = COLLECTOR_TIMEOUT_MS): Promise<boolean> {
    return this.#collectorActivity.waitUntil(hasReported, { timeoutMs, signal: this.signal });
  }

  /** Completes the recording. Call this after closing the capture. */
  recordEnd(): void {
    const captures = this.#captureWriter?.end(this.#capture) ?? { frames: {} };
    this.record({ kind: 'end', timeUs: this.#stage.timeUs, entries: this.#entryCount, ...captures });
  }

  override async release(): Promise<void> {
    for (const controller of this.#collectors.values()) controller.abort();
    await super.release();
  }
}
