import { setTimeout as delay } from 'node:timers/promises';
import { LABEL } from '../../core/model/docker-labels.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import { LabExecutor } from '../../deploy/executor.ts';
import type { LabDeployment, RunningLab } from '../../deploy/lab-state.ts';
import { findDeploymentProblems, inspectDeployment } from '../../deploy/observe.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import type { ServiceTable } from '../../nodes/drivers/table-entry.ts';
import { listAllFaults } from '../../nodes/faults/enumerate.ts';
import type { NodeStatus, TableView } from '../../report/page/data.ts';
import { buildDiagram } from '../../report/page/diagram.ts';
import { toServiceViews } from '../../report/page/tables.ts';
import { mapVipsToInstances } from '../../report/page/trace.ts';
import type { ContainerEvent, Engine } from '../../runtime/engine/engine.ts';
import type { ProbeSample, RecordingEntry } from '../../verify/recording/entries.ts';
import { describeStateChanges } from './changes.ts';
import type { LiveState, LogEntry, PageMessage, StaticLabInfo } from './messages.ts';
import { ChangeListener, listUnmanagedVips, pollLab, ServiceTableStreams, WakeableTimer } from './poll.ts';
import { GapDetector } from './probe.ts';
import { LiveSession } from './session.ts';

/** Polling intervals. The longer one applies when every change also arrives as a notification. */
const POLL_INTERVAL_MS = 1000;
const SUBSCRIBED_POLL_INTERVAL_MS = 5000;
/** Intervals between timeline updates. */
const BUSY_REDRAW_INTERVAL_MS = 200;
const IDLE_REDRAW_INTERVAL_MS = 5000;
/** How long probing and redrawing stay fast after an event. */
const BUSY_PERIOD_MS = 5000;
const MAX_LOG_ENTRIES = 300;
/** Identical markers within this window are one event, reported by both an action and a poll. */
const DUPLICATE_MARKER_WINDOW_MS = 5000;

export interface LabWatcherOptions {
  /** Whether to probe a service continuously. */
  readonly probe: boolean;
  readonly send: (message: PageMessage) => void;
  /** Polling is skipped while this returns true. */
  readonly isPaused?: () => boolean;
}

/**
 * Watches a lab and sends state changes and events. Keeps working while the engine is unreachable, and when the lab is
 * removed and recreated.
 */
export class LabWatcher {
  readonly name: string;
  readonly #engine: Engine;
  readonly #options: LabWatcherOptions;
  readonly #abortController = new AbortController();
  readonly #log: LogEntry[] = [];
  #markers: readonly RecordingEntry<'fault'>[] = [];
  #state: LiveState;
  #lastObserved: LiveState | undefined;
  /** Each director's last known table, so that changes made while it was unresponsive are logged once it responds. */
  #tables: readonly TableView[] = [];
  #labInfo: StaticLabInfo | undefined;
  #connection:
    | { readonly definition: string; readonly session: LiveSession; readonly tables: ServiceTableStreams }
    | undefined;
  readonly #pollTimer = new WakeableTimer();
  readonly #listener: ChangeListener;
  /** Node containers by ID, with the time at which the engine reported their exit. */
  readonly #containers = new Map<string, { readonly node: string; exitedAtMs?: number }>();
  /** When each change was read from the journal. */
  readonly #journalTimesMs = new Map<string, number>();
  #isSubscribed = false;
  #isEverythingStreamed = false;
  /** The most recently streamed tables. Their counters are published with the next timeline update. */
  readonly #latestTables = new Map<string, TableView>();
  #busyUntilMs = 0;
  #testing = false;
  readonly #done: Promise<unknown>;

  constructor(engine: Engine, name: string, options: LabWatcherOptions) {
    this.name = name;
    this.#engine = engine;
    this.#options = options;
    this.#state = { name, status: 'unknown', nodes: [], masters: [], tables: [], activeChanges: [], probeStatus: '' };
    const onChange = () => {
      this.markBusy();
      this.pollNow();
    };
    this.#listener = new ChangeListener(
      engine,
      { onChange, onJournalEntry: (text) => this.#handleJournalEntry(text) },
      this.#abortController.signal,
    );
    this.#done = Promise.all([this.#pollLoop(), this.#redrawLoop()]);
  }

  /** Returns the messages that bring a new viewer up to date. */
  getInitialMessages(): readonly PageMessage[] {
    const lab = this.name;
    return [
      ...(this.#labInfo ? [{ type: 'lab-info', lab, info: this.#labInfo } as const] : []),
      ...(this.#lastObserved ? [{ type: 'state', lab, state: this.#state } as const] : []),
      { type: 'log', lab, entries: this.#log },
    ];
  }

  pollNow(): void {
    this.#pollTimer.wake();
  }

  /** Speeds up probing and redrawing for `BUSY_PERIOD_MS`. */
  markBusy(): void {
    const wasIdle = performance.now() >= this.#busyUntilMs;
    this.#busyUntilMs = performance.now() + BUSY_PERIOD_MS;
    if (wasIdle) queueMicrotask(() => this.#draw()); // wait until the current state update is complete
  }

  /** Pauses the probe during a test, which would otherwise count the probe's packets. */
  set testing(testing: boolean) {
    this.#testing = testing;
    this.pollNow();
  }

  /** Adds an event log entry. `timeUs` uses the engine's wall clock and defaults to now. */
  log(kind: LogEntry['kind'], text: string, timeUs?: number): void {
    const timeMs = (timeUs ?? this.#nowUs()) / 1000;
    const entry = { timeMs, kind, text };
    if (kind !== 'info') this.markBusy();
    this.#log.push(entry);
    this.#log.splice(0, Math.max(0, this.#log.length - MAX_LOG_ENTRIES));
    this.#options.send({ type: 'log', lab: this.name, entries: [entry] });
  }

  /** Marks a fault or heal on the timeline. A marker with an exact time replaces one detected by polling. */
  addMarker(kind: 'fault' | 'heal', spec: string, exactTimeUs?: number): void {
    const timeUs = exactTimeUs ?? this.#nowUs();
    const healed = kind === 'heal';
    const isDuplicate = (m: RecordingEntry<'fault'>) =>
      m.healed === healed && m.spec === spec && Math.abs(m.timeUs - timeUs) < DUPLICATE_MARKER_WINDOW_MS * 1000;
    if (exactTimeUs === undefined && this.#markers.some(isDuplicate)) return;
    const marker = { kind: 'fault', timeUs, spec, healed, text: healed ? `${spec} healed` : spec } as const;
    this.#markers = [...this.#markers.filter((m) => !isDuplicate(m)), marker].slice(-50);
  }

  /** Stops watching, including the probe and captures. */
  async stop(): Promise<void> {
    this.#abortController.abort();
    await this.#done;
    await this.#close({ gone: false });
  }

  #nowUs(): number {
    return this.#connection?.session.nowUs ?? Date.now() * 1000;
  }

  async #pollLoop(): Promise<void> {
    const { signal } = this.#abortController;
    let failures = 0;
    while (!signal.aborted) {
      const startMs = performance.now();
      try {
        if (!this.#options.isPaused?.()) {
          void this.#subscribeToEngine();
          const running = await inspectDeployment(this.#engine, this.name);
          if (isRunningLab(running)) await this.#poll(new LabExecutor(this.#engine, running, signal), startMs);
          else await this.#handleLabNotRunning(running);
        }
        failures = 0;
      } catch (error) {
        if (signal.aborted) break;
        await this.#close({ gone: true });
        if (++failures > 1) this.#handleEngineError(error as Error); // a single failure may only mean that the lab was removed mid-poll
      }
      // Spend at most half the time polling: a poll's own commands cause engine events, which trigger more polls.
      const pauseMs = Math.min(POLL_INTERVAL_MS / 2, performance.now() - startMs);
      await delay(pauseMs, undefined, { signal }).catch(() => undefined); // aborted by stop()
      await this.#pollTimer.wait(
        (this.#isEverythingStreamed && this.#isSubscribed && failures === 0
          ? SUBSCRIBED_POLL_INTERVAL_MS
          : POLL_INTERVAL_MS) - pauseMs,
        signal,
      );
    }
  }

  /** Triggers a poll on each engine event, such as a node exiting or another process running a command in it. */
  async #subscribeToEngine(): Promise<void> {
    if (this.#isSubscribed) return;
    this.#isSubscribed = true;
    const label = `${LABEL.lab}=${this.name}`;
    const onEvent = ({ id, kind }: ContainerEvent) => {
      if (kind === 'exited') this.#handleContainerExit(id);
      this.pollNow();
    };
    const startMs = performance.now();
    await this.#engine.watchEvents(label, onEvent, this.#abortController.signal).catch(() => undefined); // the next poll resubscribes
    this.#isSubscribed = false;
    if (performance.now() - startMs > POLL_INTERVAL_MS) this.pollNow(); // the engine disconnected or is restarting
  }

  /** Publishes the exit immediately, without waiting for a poll. */
  #handleContainerExit(id: string): void {
    const container = this.#containers.get(id);
    if (!container || this.#state.status !== 'running') return;
    container.exitedAtMs = performance.now();
    const nodes = this.#state.nodes.map((n) => (n.name === container.node ? { ...n, state: 'exited' } : n));
    this.#setState({ ...this.#state, nodes });
  }

  /** Corrects a poll result for nodes that exited after the poll started. */
  #applyRecentExits(nodes: readonly NodeStatus[], startMs: number): readonly NodeStatus[] {
    const exitedNodes = [...this.#containers.values()].filter((c) => (c.exitedAtMs ?? 0) > startMs).map((c) => c.node);
    return nodes.map((n) => (exitedNodes.includes(n.name) ? { ...n, state: 'exited' } : n));
  }

  /** Returns the changes recorded after a poll started, which it may have missed. */
  #getChangesSince(startMs: number): readonly string[] {
    return [...this.#journalTimesMs].filter(([, timeMs]) => timeMs > startMs).map(([text]) => text);
  }

  async #poll(executor: LabExecutor, startMs: number): Promise<void> {
    const fabric = executor.running.fabric.id;
    const definition = executor.running.revision?.id ?? fabric;
    if (this.#connection?.definition !== definition || this.#connection.session.isDisconnected) {
      await this.#close({ gone: true });
      const detectors = new Map<string, GapDetector>();
      const onSample = (sample: ProbeSample, name: string) => {
        if (!sample.ok) this.markBusy();
        if (sample.kind !== 'new') return;
        const detector = detectors.get(name) ?? new GapDetector(name);
        detectors.set(name, detector);
        const gap = detector.addSample(sample);
        if (gap) this.log(sample.ok ? 'heal' : 'gap', gap.text, gap.timeUs);
      };
      const callbacks = { onSample, onLate: () => this.markBusy(), onDiscovery: () => this.pollNow() };
      const session = await LiveSession.open(executor, callbacks, () => this.#refreshMasters());
      const tables = new ServiceTableStreams((node, table) => this.#handleTable(executor.lab, node, table));
      this.#connection = { definition, session, tables };
      this.#labInfo = {
        name: this.name,
        source: executor.lab.source,
        picture: buildDiagram(executor.lab),
        faults: listAllFaults(executor.lab),
        segments: executor.lab.segments.map((s) => s.name),
        instancesByVip: mapVipsToInstances(executor.lab),
      };
      this.#options.send({ type: 'lab-info', lab: this.name, info: this.#labInfo });
    }
    const { session, tables } = this.#connection;
    for (const [node, { id }] of executor.running.nodes)
      if (!this.#containers.has(id)) this.#containers.set(id, { node });
    void this.#listener.followJournal(fabric);
    const polledDirectors = getDirectors(executor.lab).filter((node) => getDriver(node).tableWatch === undefined);
    for (const { name } of polledDirectors) {
      const container = executor.running.nodes.get(name);
      if (container?.running) void this.#listener.followLogs(container.id);
    }
    this.#isEverythingStreamed = polledDirectors.length === 0 && listUnmanagedVips(executor.lab).length === 0;
    const snapshot = await pollLab(executor, tables);
    let disabledReason: string | undefined;
    if (!this.#options.probe) disabledReason = 'probing is disabled (--no-probe)';
    else if (this.#testing) disabledReason = 'probing is paused during the test';
    await session.probe.ensureRunning(executor, disabledReason);
    const state: LiveState = {
      name: this.name,
      status: 'running',
      ...snapshot,
      nodes: this.#applyRecentExits(snapshot.nodes, startMs),
      activeChanges: [...new Set([...snapshot.activeChanges, ...this.#getChangesSince(startMs)])],
      masters: session.getMasters(),
      probeStatus: session.probe.status,
    };
    this.#setState(this.#withLatestTables(state)); // a newer table may have arrived during the poll
  }

  async #handleLabNotRunning(running: LabDeployment): Promise<void> {
    await this.#close({ gone: true });
    const gone = running.containers.length === 0;
    const [firstProblem] = gone ? [] : findDeploymentProblems(running);
    const nodes = this.#state.nodes.map((n) => ({ ...n, state: running.nodes.get(n.name)?.state ?? 'gone' }));
    const emptyState = { masters: [], tables: [], activeChanges: [], probeStatus: '' };
    this.#setState({
      name: this.name,
      status: gone ? 'gone' : 'broken',
      nodes,
      ...emptyState,
      ...(firstProblem ? { problem: firstProblem.problem } : {}),
    });
  }

  #handleEngineError(error: Error): void {
    this.#setState({
      ...this.#state,
      status: 'unknown',
      problem: error.message,
      masters: [],
      tables: [],
      probeStatus: '',
    });
  }

  #setState(state: LiveState): void {
    const before = this.#lastObserved;
    this.#state = state;
    this.#lastObserved = state;
    if (JSON.stringify(before) === JSON.stringify(state)) return;
    for (const { kind, text } of describeStateChanges(before && { ...before, tables: this.#tables }, state))
      this.log(kind, text);
    const staleTables = this.#tables.filter((old) => !state.tables.some((t) => t.node === old.node));
    this.#tables = state.status === 'running' ? [...state.tables, ...staleTables] : [];
    this.#connection?.session.addTables(state.tables);
    if (before?.status === 'running' && state.status === 'running') {
      for (const text of state.activeChanges) if (!before.activeChanges.includes(text)) this.addMarker('fault', text);
      for (const text of before.activeChanges) if (!state.activeChanges.includes(text)) this.addMarker('heal', text);
    }
    this.#options.send({ type: 'state', lab: this.name, state });
  }

  /** Publishes a new fault or change immediately, without waiting for a poll. */
  #handleJournalEntry(text: string): void {
    this.#journalTimesMs.set(text, performance.now());
    const { status, activeChanges } = this.#state;
    if (status === 'running' && !activeChanges.includes(text))
      this.#setState({ ...this.#state, activeChanges: [...activeChanges, text] });
  }

  /** Publishes configuration changes immediately; counters wait for the next timeline update. */
  #handleTable(lab: Lab, node: string, table: ServiceTable | undefined): void {
    const services = table ? toServiceViews(lab, table) : [];
    if (table) this.#latestTables.set(node, { node, services });
    else this.#latestTables.delete(node);
    const hadTable = this.#state.tables.some((t) => t.node === node);
    if (hadTable !== services.length > 0) this.pollNow(); // the director stopped or resumed responding
    if (!hadTable || services.length === 0) return;
    const next = this.#withLatestTables(this.#state);
    if (describeStateChanges(this.#state, next).length > 0) this.#setState(next);
  }

  #withLatestTables(state: LiveState): LiveState {
    const tables = state.tables.map((t) => this.#latestTables.get(t.node) ?? t).filter((t) => t.services.length > 0);
    return { ...state, tables };
  }

  #refreshMasters(): void {
    const masters = this.#connection?.session.getMasters();
    const changed = masters && JSON.stringify(masters) !== JSON.stringify(this.#state.masters);
    if (changed && this.#state.status === 'running') this.#setState({ ...this.#state, masters });
  }

  async #redrawLoop(): Promise<void> {
    const { signal } = this.#abortController;
    let lastDrawMs = 0;
    let isBusy = false;
    while (!signal.aborted) {
      this.#refreshMasters(); // a master may have stopped sending adverts
      const now = performance.now();
      const wasBusy = isBusy;
      isBusy = now < this.#busyUntilMs;
      if (isBusy || wasBusy || now - lastDrawMs >= IDLE_REDRAW_INTERVAL_MS) {
        this.#draw();
        lastDrawMs = now;
      }
      await delay(BUSY_REDRAW_INTERVAL_MS, undefined, { signal }).catch(() => undefined); // aborted by stop()
    }
  }

  /** Publishes the timeline and the latest counters, and adjusts the probe rate. */
  #draw(): void {
    const session = this.#connection?.session;
    if (!session) return;
    session.probe.setFastMode(performance.now() < this.#busyUntilMs);
    if (this.#state.status === 'running')
      this.#setState({ ...this.#withLatestTables(this.#state), probeStatus: session.probe.status });
    this.#options.send({ type: 'timeline', lab: this.name, timeline: session.buildTimeline(this.#markers) });
  }

  async #close(lab: { readonly gone: boolean }): Promise<void> {
    const connection = this.#connection;
    this.#connection = undefined;
    this.#isEverythingStreamed = false;
    this.#latestTables.clear();
    this.#journalTimesMs.clear();
    connection?.tables.close();
    await connection?.session.close(lab);
  }
}

function isRunningLab(running: LabDeployment): running is RunningLab {
  return running.lab !== undefined && running.fabric?.running === true;
}
