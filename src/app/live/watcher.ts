import { listAllFaults } from '../../cluster/faults/enumerate.ts';
import { LABEL } from '../../core/model/docker-labels.ts';
import type { Lab } from '../../core/model/lab.ts';
import { isLabRunning, type LabDeployment, type RunningLab } from '../../deploy/lab-state.ts';
import { findDeploymentProblems, inspectDeployment } from '../../deploy/observe.ts';
import type { TableView } from '../../report/page/data.ts';
import { buildDiagram } from '../../report/page/diagram.ts';
import { mapVipsToInstances } from '../../report/page/trace.ts';
import type { ContainerEvent, Engine } from '../../runtime/engine/engine.ts';
import type { RecordingEntry } from '../../verify/recording/entries.ts';
import { describeStateChanges, GapDetector, listFaultChanges } from './changes.ts';
import { createSubscriber, Loop } from './loop.ts';
import type { LiveState, LogEntry, PageMessage, StaticLabInfo } from './messages.ts';
import { LiveRecorder, type RecorderCallbacks } from './recorder.ts';

/** Intervals between polls of the containers. The longer one applies while the engine sends events. */
const POLL_INTERVAL_MS = 1000;
const SUBSCRIBED_POLL_INTERVAL_MS = 5000;
/** Intervals between updates of the masters, the timeline and the counters, by how recently something happened. */
const BUSY_INTERVALS_MS = { masters: 200, timeline: 0, counters: 1000 };
const IDLE_INTERVALS_MS = { masters: 1000, timeline: 5000, counters: 5000 };
const MIN_PAUSE_MS = 50;
/** How long probing and redrawing stay fast after an event. */
const BUSY_PERIOD_MS = 5000;
const MAX_LOG_ENTRIES = 300;
const MAX_MARKERS = 50;
/** Identical markers within this window are one event, reported by both an action and the journal. */
const DUPLICATE_MARKER_WINDOW_MS = 5000;

export interface LabWatcherOptions {
  readonly send: (message: PageMessage) => void;
  /** Whether to probe the lab. */
  readonly probe: boolean;
  /** Polling is skipped while this returns true. */
  readonly isPaused: () => boolean;
}

/**
 * Keeps a recorder attached to a lab, and sends its state, timeline and events. Keeps working while the engine is
 * unreachable, and when the lab is edited, removed and recreated.
 */
export class LabWatcher {
  readonly #name: string;
  readonly #engine: Engine;
  readonly #options: LabWatcherOptions;
  readonly #abortController = new AbortController();
  readonly #pollLoop = new Loop(() => this.#poll(), this.#abortController.signal, MIN_PAUSE_MS);
  readonly #drawLoop = new Loop(() => this.#draw(), this.#abortController.signal, MIN_PAUSE_MS);
  readonly pollNow = this.#pollLoop.wake;
  readonly #subscribe: () => boolean;
  readonly #log: LogEntry[] = [];
  #markers: readonly RecordingEntry<'fault'>[] = [];
  #state: LiveState | undefined;
  /** Each director's last known table, so that changes made while it was unresponsive are logged once it responds. */
  #tables: readonly TableView[] = [];
  #labInfo: StaticLabInfo | undefined;
  #recorder: LiveRecorder | undefined;
  /** The lab as of the last poll. Undefined until the recorder has its first state. */
  #running: RunningLab | undefined;
  /** The containers whose exit the engine has reported, but that no poll has found exited yet. */
  #exits: readonly { readonly id: string }[] = [];
  #failedPolls = 0;
  #busyUntilMs = 0;
  readonly #lastUpdateMs = { timeline: -Infinity, counters: -Infinity };

  constructor(engine: Engine, name: string, options: LabWatcherOptions) {
    this.#name = name;
    this.#engine = engine;
    this.#options = options;
    const onEvent = (event?: ContainerEvent) => {
      if (event?.kind === 'exited') {
        this.#exits = [...this.#exits, event];
        this.#publish();
      }
      // Without an event, the subscription has ended, and a start may go unreported.
      if (!event) this.#exits = [];
      if (event?.kind === 'started') this.#exits = this.#exits.filter(({ id }) => id !== event.id);
      this.pollNow();
    };
    this.#subscribe = createSubscriber(engine, `${LABEL.lab}=${name}`, onEvent, this.#abortController.signal);
  }

  /** The running lab, with what was found on its blank nodes. */
  get lab(): Lab | undefined {
    return this.#recorder?.lab;
  }

  /** Returns the messages that bring a new viewer up to date. */
  getInitialMessages(): readonly PageMessage[] {
    const lab = this.#name;
    return [
      ...(this.#labInfo ? [{ type: 'lab-info', lab, info: this.#labInfo } as const] : []),
      ...(this.#state ? [{ type: 'state', lab, state: this.#state } as const] : []),
      { type: 'log', lab, entries: this.#log },
    ];
  }

  /** Speeds up probing and redrawing for `BUSY_PERIOD_MS`. */
  markBusy(): void {
    if (performance.now() >= this.#busyUntilMs) this.#drawLoop.wake();
    this.#busyUntilMs = performance.now() + BUSY_PERIOD_MS;
  }

  /** Adds an event log entry. `timeUs` uses the engine's wall clock. */
  log(kind: LogEntry['kind'], text: string, timeUs = this.#nowUs): void {
    const entry = { timeMs: timeUs / 1000, kind, text };
    if (kind !== 'info') this.markBusy();
    if (this.#log.push(entry) > MAX_LOG_ENTRIES) this.#log.shift();
    this.#options.send({ type: 'log', lab: this.#name, entries: [entry] });
  }

  /** Marks a fault or heal on the timeline. A marker with an exact time replaces one that the journal caused. */
  addMarker(kind: 'fault' | 'heal', spec: string, exactTimeUs?: number): void {
    const timeUs = exactTimeUs ?? this.#nowUs;
    const healed = kind === 'heal';
    const isDuplicate = (m: RecordingEntry<'fault'>) =>
      m.healed === healed && m.spec === spec && Math.abs(m.timeUs - timeUs) < DUPLICATE_MARKER_WINDOW_MS * 1000;
    if (exactTimeUs === undefined && this.#markers.some(isDuplicate)) return;
    const marker = { kind: 'fault', timeUs, spec, healed, text: healed ? `${spec} healed` : spec } as const;
    this.#markers = [...this.#markers.filter((m) => !isDuplicate(m)), marker].slice(-MAX_MARKERS);
  }

  /** Stops watching, including the probe and the capture. */
  async stop(): Promise<void> {
    this.#abortController.abort();
    await this.#detach();
    await Promise.all([this.#pollLoop.done, this.#drawLoop.done]);
    await this.#detach(); // the last poll may have been attaching
  }

  get #nowUs(): number {
    return this.#recorder?.estimatedNowUs ?? Date.now() * 1000;
  }

  /** Returns the time until the next poll. */
  async #poll(): Promise<number> {
    if (this.#options.isPaused()) return POLL_INTERVAL_MS;
    const isSubscribed = this.#subscribe();
    const knownExits = this.#exits;
    try {
      const deployment = await inspectDeployment(this.#engine, this.#name);
      if (isLabRunning(deployment)) {
        const recorder = await this.#attach(deployment);
        await recorder.update(deployment, this.#options.probe);
        this.#running = deployment;
      } else await this.#showStoppedLab(deployment);
      // Docker reports an exit before its list of containers shows it.
      const isListedAsRunning = (id: string) =>
        [...deployment.nodes.values()].some((one) => one.id === id && one.running);
      this.#exits = this.#exits.filter((exit) => !knownExits.includes(exit) || isListedAsRunning(exit.id));
      this.#publish();
      this.#failedPolls = 0;
      return isSubscribed ? SUBSCRIBED_POLL_INTERVAL_MS : POLL_INTERVAL_MS;
    } catch (error) {
      await this.#detach();
      // A single failure may only mean that the lab was removed during the poll.
      if (++this.#failedPolls > 1) this.#setIdleState({ status: 'unknown', problem: (error as Error).message });
      return POLL_INTERVAL_MS;
    }
  }

  /** Returns the lab's recorder, which is a new one if the lab was edited or recreated. */
  async #attach(running: RunningLab): Promise<LiveRecorder> {
    const getDefinitionId = ({ revision, fabric }: RunningLab) => (revision ?? fabric).id;
    const current = this.#recorder;
    if (current && !current.isDisconnected && getDefinitionId(current.running) === getDefinitionId(running))
      return current;
    await this.#detach();
    const gaps = new GapDetector();
    const callbacks: RecorderCallbacks = {
      onChange: () => this.#publish(),
      onActivity: () => this.markBusy(),
      onDiscovery: () => {
        if (this.#recorder) this.#sendLabInfo(this.#recorder.lab);
        this.pollNow();
      },
      onElection: this.#drawLoop.wake,
      onSample: ({ node, sample }) => {
        const gap = sample.kind === 'new' && gaps.addSample(node, sample);
        if (gap) this.log(sample.ok ? 'heal' : 'gap', gap.text, gap.timeUs);
      },
    };
    const recorder = await LiveRecorder.open(this.#engine, running, callbacks, this.#abortController.signal);
    this.#recorder = recorder;
    await recorder.advance();
    recorder.requestReadings();
    this.#sendLabInfo(running.lab);
    return recorder;
  }

  #sendLabInfo(lab: Lab): void {
    this.#labInfo = {
      name: this.#name,
      source: lab.source,
      picture: buildDiagram(lab),
      faults: listAllFaults(lab),
      instancesByVip: mapVipsToInstances(lab),
    };
    this.#options.send({ type: 'lab-info', lab: this.#name, info: this.#labInfo });
  }

  async #detach(): Promise<void> {
    const recorder = this.#recorder;
    this.#recorder = undefined;
    this.#running = undefined;
    await recorder?.release();
  }

  async #showStoppedLab(deployment: LabDeployment): Promise<void> {
    await this.#detach();
    const isGone = deployment.containers.length === 0;
    const [first] = isGone ? [] : findDeploymentProblems(deployment);
    this.#setIdleState({
      status: isGone ? 'gone' : 'broken',
      nodes: (this.#state?.nodes ?? []).map((n) => ({ ...n, state: deployment.nodes.get(n.name)?.state ?? 'gone' })),
      activeChanges: [],
      ...(first && { problem: first.problem }),
    });
  }

  /** Updates the masters, and the timeline and the counters when they are due. Returns the time until the next call. */
  async #draw(): Promise<number> {
    const recorder = this.#recorder;
    await recorder?.advance().catch(() => undefined); // it was released
    const nowMs = performance.now();
    const isBusy = nowMs < this.#busyUntilMs;
    const intervalsMs = isBusy ? BUSY_INTERVALS_MS : IDLE_INTERVALS_MS;
    if (!recorder || recorder !== this.#recorder) return intervalsMs.masters;
    const last = this.#lastUpdateMs;
    recorder.probe.setFastMode(isBusy);
    this.#publish();
    if (nowMs - last.counters >= (recorder.needsReadings ? BUSY_INTERVALS_MS : intervalsMs).counters) {
      last.counters = nowMs;
      recorder.requestReadings();
    }
    if (nowMs - last.timeline >= intervalsMs.timeline) {
      last.timeline = nowMs;
      this.#options.send({ type: 'timeline', lab: this.#name, timeline: recorder.buildTimeline(this.#markers) });
    }
    return intervalsMs.masters;
  }

  /** Sends the recorder's state, if there is one. */
  #publish(): void {
    if (!this.#recorder || !this.#running) return;
    const [first] = findDeploymentProblems(this.#running);
    this.#setState({
      name: this.#name,
      status: 'running',
      ...this.#recorder.getMoment(this.#exits.map(({ id }) => id)),
      probeStatus: this.#recorder.probe.status,
      ...(first && { problem: first.problem }),
    });
  }

  /** Sets a state in which nothing is recorded. By default, the nodes and faults stay as they were last seen. */
  #setIdleState(state: Pick<LiveState, 'status'> & Partial<LiveState>): void {
    const { nodes = [], activeChanges = [] } = this.#state ?? {};
    this.#setState({ name: this.#name, nodes, activeChanges, masters: [], tables: [], probeStatus: '', ...state });
  }

  #setState(state: LiveState): void {
    const before = this.#state;
    if (JSON.stringify(before) === JSON.stringify(state)) return;
    this.#state = state;
    for (const { kind, text } of describeStateChanges(before && { ...before, tables: this.#tables }, state))
      this.log(kind, text);
    const staleTables = this.#tables.filter((old) => !state.tables.some((t) => t.node === old.node));
    this.#tables = state.status === 'running' ? [...state.tables, ...staleTables] : [];
    if (before?.status === 'running' && state.status === 'running')
      for (const { kind, text } of listFaultChanges(before.activeChanges, state.activeChanges))
        this.addMarker(kind, text);
    this.#options.send({ type: 'state', lab: this.#name, state });
  }
}
