import { setTimeout as delay } from 'node:timers/promises';
import { getDriver } from '../drivers/index.ts';
import type { ServiceTable } from '../drivers/service-table.ts';
import type { ContainerEvent, Engine } from '../engine/engine.ts';
import { listAllFaults } from '../faults/every.ts';
import { buildGraph } from '../graph/graph.ts';
import { LABEL } from '../model/docker-labels.ts';
import type { Lab } from '../model/lab.ts';
import { getDirectors } from '../model/lookup.ts';
import type { TimelineMarker } from '../page/data.ts';
import { buildDiagram } from '../page/picture.ts';
import { findDeploymentProblems } from '../plan/broken.ts';
import { LabExecutor } from '../plan/hand.ts';
import type { LabDeployment, RunningLab } from '../plan/lab-state.ts';
import { inspectDeployment } from '../plan/observe.ts';
import type { ProbeSample } from '../scenario/outage.ts';
import { describeStateChanges } from './changes.ts';
import type { LiveNode, LiveState, LiveTable, LogEntry, PageMessage, StaticLabInfo } from './data.ts';
import { ServiceTableStreams } from './followed.ts';
import { GapDetector } from './gaps.ts';
import { ChangeListener } from './listen.ts';
import { pollLab, toLiveServices } from './look.ts';
import { WakeableTimer } from './nudge.ts';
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
  readonly tell: (message: PageMessage) => void;
  /** Polling is skipped while this returns true. */
  readonly away?: () => boolean;
}

/**
 * Watches a lab and sends state changes and events. Keeps working while the engine is unreachable, and when the lab is
 * removed and recreated.
 */
export class LabWatcher {
  readonly name: string;
  readonly #engine: Engine;
  readonly #options: LabWatcherOptions;
  readonly #stop = new AbortController();
  readonly #log: LogEntry[] = [];
  #marks: readonly TimelineMarker[] = [];
  #state: LiveState;
  #seen: LiveState | undefined;
  /** Each director's last known table, so that changes made while it was unresponsive are logged once it responds. */
  #tables: readonly LiveTable[] = [];
  #facts: StaticLabInfo | undefined;
  #open: { readonly fabric: string; readonly session: LiveSession; readonly tables: ServiceTableStreams } | undefined;
  readonly #next = new WakeableTimer();
  readonly #listener: ChangeListener;
  /** Node containers by ID, with the time at which the engine reported their exit. */
  readonly #containers = new Map<string, { readonly node: string; ended?: number }>();
  /** When each change was read from the journal. */
  readonly #noted = new Map<string, number>();
  #follows = false;
  #notified = false;
  /** The most recently streamed tables. Their counters are published with the next timeline update. */
  readonly #newest = new Map<string, LiveTable>();
  #lively = 0;
  #testing = false;
  readonly #done: Promise<unknown>;

  constructor(engine: Engine, name: string, options: LabWatcherOptions) {
    this.name = name;
    this.#engine = engine;
    this.#options = options;
    this.#state = { name, up: 'unknown', nodes: [], masters: [], tables: [], active: [], probe: '' };
    const onChange = () => {
      this.stir();
      this.nudge();
    };
    this.#listener = new ChangeListener(
      engine,
      { change: onChange, noted: (text) => this.#note(text) },
      this.#stop.signal,
    );
    this.#done = Promise.all([this.#looking(), this.#strips()]);
  }

  /** Returns the messages that bring a new viewer up to date. */
  all(): readonly PageMessage[] {
    const lab = this.name;
    return [
      ...(this.#facts ? [{ type: 'facts', lab, facts: this.#facts } as const] : []),
      ...(this.#seen ? [{ type: 'state', lab, state: this.#state } as const] : []),
      { type: 'log', lab, entries: this.#log },
    ];
  }

  get state(): LiveState {
    return this.#state;
  }

  nudge(): void {
    this.#next.nudge();
  }

  /** Speeds up probing and redrawing for `BUSY_PERIOD_MS`. */
  stir(): void {
    const wasIdle = performance.now() >= this.#lively;
    this.#lively = performance.now() + BUSY_PERIOD_MS;
    if (wasIdle) queueMicrotask(() => this.#draw()); // wait until the current state update is complete
  }

  /** Pauses the probe during a test, which would otherwise count the probe's packets. */
  set testing(testing: boolean) {
    this.#testing = testing;
    this.nudge();
  }

  /** Adds an event log entry. `timeUs` uses the engine's wall clock and defaults to now. */
  note(kind: LogEntry['kind'], text: string, timeUs?: number): void {
    const timeMs = (timeUs ?? this.#now()) / 1000;
    const entry = { at: timeMs, kind, text };
    if (kind !== 'told') this.stir();
    this.#log.push(entry);
    this.#log.splice(0, Math.max(0, this.#log.length - MAX_LOG_ENTRIES));
    this.#options.tell({ type: 'log', lab: this.name, entries: [entry] });
  }

  /** Marks a fault or heal on the timeline. A marker with an exact time replaces one detected by polling. */
  mark(kind: 'fault' | 'heal', text: string, timeUs?: number): void {
    const markerTimeUs = timeUs ?? this.#now();
    const isDuplicate = (m: TimelineMarker) =>
      m.kind === kind && m.text === text && Math.abs(m.at - markerTimeUs) < DUPLICATE_MARKER_WINDOW_MS * 1000;
    if (timeUs === undefined && this.#marks.some(isDuplicate)) return;
    this.#marks = [...this.#marks.filter((m) => !isDuplicate(m)), { kind, text, at: markerTimeUs }].slice(-50);
  }

  /** Stops watching, including the probe and captures. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
    await this.#close({ gone: false });
  }

  #now(): number {
    return this.#open?.session.now ?? Date.now() * 1000;
  }

  async #looking(): Promise<void> {
    const { signal } = this.#stop;
    let failures = 0;
    while (!signal.aborted) {
      const startMs = performance.now();
      try {
        if (!this.#options.away?.()) {
          void this.#follow();
          const running = await inspectDeployment(this.#engine, this.name);
          if (isRunningLab(running)) await this.#look(new LabExecutor(this.#engine, running, signal), startMs);
          else await this.#absent(running);
        }
        failures = 0;
      } catch (error) {
        if (signal.aborted) break;
        await this.#close({ gone: true });
        if (++failures > 1) this.#lost(error as Error); // a single failure may only mean that the lab was removed mid-poll
      }
      // Spend at most half the time polling: a poll's own commands cause engine events, which trigger more polls.
      const pauseMs = Math.min(POLL_INTERVAL_MS / 2, performance.now() - startMs);
      await delay(pauseMs, undefined, { signal }).catch(() => undefined); // aborted by stop()
      await this.#next.wait(
        (this.#notified && this.#follows && failures === 0 ? SUBSCRIBED_POLL_INTERVAL_MS : POLL_INTERVAL_MS) - pauseMs,
        signal,
      );
    }
  }

  /** Triggers a poll on each engine event, such as a node exiting or another process running a command in it. */
  async #follow(): Promise<void> {
    if (this.#follows) return;
    this.#follows = true;
    const label = `${LABEL.lab}=${this.name}`;
    const onEvent = ({ id, what: kind }: ContainerEvent) => {
      if (kind === 'ended') this.#end(id);
      this.nudge();
    };
    const startMs = performance.now();
    await this.#engine.follow(label, onEvent, this.#stop.signal).catch(() => undefined); // the next poll resubscribes
    this.#follows = false;
    if (performance.now() - startMs > POLL_INTERVAL_MS) this.nudge(); // the engine disconnected or is restarting
  }

  /** Publishes the exit immediately, without waiting for a poll. */
  #end(id: string): void {
    const container = this.#containers.get(id);
    if (!container || this.#state.up !== 'running') return;
    container.ended = performance.now();
    const nodes = this.#state.nodes.map((n) => (n.name === container.node ? { ...n, state: 'ended' } : n));
    this.#become({ ...this.#state, nodes });
  }

  /** Corrects a poll result for nodes that exited after the poll started. */
  #corrected(nodes: readonly LiveNode[], startMs: number): readonly LiveNode[] {
    const exitedNodes = [...this.#containers.values()].filter((c) => (c.ended ?? 0) > startMs).map((c) => c.node);
    return nodes.map((n) => (exitedNodes.includes(n.name) ? { ...n, state: 'ended' } : n));
  }

  /** Returns the changes recorded after a poll started, which it may have missed. */
  #notedSince(startMs: number): readonly string[] {
    return [...this.#noted].filter(([, timeMs]) => timeMs > startMs).map(([text]) => text);
  }

  async #look(executor: LabExecutor, startMs: number): Promise<void> {
    const fabric = executor.running.fabric.id;
    if (this.#open?.fabric !== fabric || this.#open.session.deaf) {
      await this.#close({ gone: true });
      const detectors = new Map<string, GapDetector>();
      const onSample = (sample: ProbeSample) => {
        if (!sample.ok) this.stir();
        if (sample.kind !== 'new') return;
        const name = this.#open?.session.probe.client ?? 'client';
        const detector = detectors.get(name) ?? new GapDetector(name);
        detectors.set(name, detector);
        const gap = detector.next(sample);
        if (gap) this.note('gap', gap.text, gap.at);
      };
      const session = await LiveSession.open(executor, { sample: onSample, late: () => this.stir() }, () =>
        this.#seeMasters(),
      );
      const tables = new ServiceTableStreams((node, table) => this.#seeTable(executor.lab, node, table));
      this.#open = { fabric, session, tables };
      this.#facts = {
        name: this.name,
        source: executor.lab.source,
        picture: buildDiagram(executor.lab),
        graph: buildGraph(executor.lab),
        faults: listAllFaults(executor.lab),
        segments: executor.lab.segments.map((s) => s.name),
      };
      this.#options.tell({ type: 'facts', lab: this.name, facts: this.#facts });
    }
    const { session, tables } = this.#open;
    for (const [node, { id }] of executor.running.nodes)
      if (!this.#containers.has(id)) this.#containers.set(id, { node });
    void this.#listener.hearJournal(fabric);
    const polledDirectors = getDirectors(executor.lab).filter((node) => getDriver(node).followed === undefined);
    for (const { name } of polledDirectors) {
      const container = executor.running.nodes.get(name);
      if (container?.running) void this.#listener.hear(container.id);
    }
    this.#notified = polledDirectors.length === 0;
    const snapshot = await pollLab(executor, tables);
    let disabledReason: string | undefined;
    if (!this.#options.probe) disabledReason = 'probing is disabled (--no-probe)';
    else if (this.#testing) disabledReason = 'probing is paused during the test';
    await session.probe.keep(executor, disabledReason);
    const state: LiveState = {
      name: this.name,
      up: 'running',
      ...snapshot,
      nodes: this.#corrected(snapshot.nodes, startMs),
      active: [...new Set([...snapshot.active, ...this.#notedSince(startMs)])],
      masters: session.masters(),
      probe: session.probe.words,
    };
    this.#become(this.#withNewest(state)); // a newer table may have arrived during the poll
  }

  async #absent(running: LabDeployment): Promise<void> {
    await this.#close({ gone: true });
    const gone = running.containers.length === 0;
    const [firstProblem] = gone ? [] : findDeploymentProblems(running);
    const nodes = this.#state.nodes.map((n) => ({ ...n, state: running.nodes.get(n.name)?.state ?? 'gone' }));
    const emptyState = { masters: [], tables: [], active: [], probe: '' };
    this.#become({
      ...{ name: this.name, up: gone ? 'gone' : 'broken', nodes, ...emptyState },
      ...(firstProblem ? { trouble: firstProblem.problem } : {}),
    });
  }

  #lost(error: Error): void {
    this.#become({ ...this.#state, up: 'unknown', trouble: error.message, masters: [], tables: [], probe: '' });
  }

  #become(state: LiveState): void {
    const before = this.#seen;
    this.#state = state;
    this.#seen = state;
    if (JSON.stringify(before) === JSON.stringify(state)) return;
    for (const { kind, text } of describeStateChanges(before && { ...before, tables: this.#tables }, state))
      this.note(kind, text);
    const staleTables = this.#tables.filter((old) => !state.tables.some((t) => t.node === old.node));
    this.#tables = state.up === 'running' ? [...state.tables, ...staleTables] : [];
    if (before?.up === 'running' && state.up === 'running') {
      for (const text of state.active) if (!before.active.includes(text)) this.mark('fault', text);
      for (const text of before.active) if (!state.active.includes(text)) this.mark('heal', `${text} healed`);
    }
    this.#options.tell({ type: 'state', lab: this.name, state });
  }

  /** Publishes a new fault or change immediately, without waiting for a poll. */
  #note(text: string): void {
    this.#noted.set(text, performance.now());
    const { up: status, active: activeChanges } = this.#state;
    if (status === 'running' && !activeChanges.includes(text))
      this.#become({ ...this.#state, active: [...activeChanges, text] });
  }

  /** Publishes configuration changes immediately; counters wait for the next timeline update. */
  #seeTable(lab: Lab, node: string, table: ServiceTable | undefined): void {
    const services = table ? toLiveServices(lab, table) : [];
    if (table) this.#newest.set(node, { node, services });
    else this.#newest.delete(node);
    const hadTable = this.#state.tables.some((t) => t.node === node);
    if (hadTable !== services.length > 0) this.nudge(); // the director stopped or resumed responding
    if (!hadTable || services.length === 0) return;
    const next = this.#withNewest(this.#state);
    if (describeStateChanges(this.#state, next).length > 0) this.#become(next);
  }

  #withNewest(state: LiveState): LiveState {
    const tables = state.tables.map((t) => this.#newest.get(t.node) ?? t).filter((t) => t.services.length > 0);
    return { ...state, tables };
  }

  #seeMasters(): void {
    const masters = this.#open?.session.masters();
    const changed = masters && JSON.stringify(masters) !== JSON.stringify(this.#state.masters);
    if (changed && this.#state.up === 'running') this.#become({ ...this.#state, masters });
  }

  async #strips(): Promise<void> {
    const { signal } = this.#stop;
    let [lastDrawMs, isBusy] = [0, false];
    while (!signal.aborted) {
      this.#seeMasters(); // a master may have stopped sending adverts
      const now = performance.now();
      const wasBusy = isBusy;
      isBusy = now < this.#lively;
      if (isBusy || wasBusy || now - lastDrawMs >= IDLE_REDRAW_INTERVAL_MS) {
        this.#draw();
        lastDrawMs = now;
      }
      await delay(BUSY_REDRAW_INTERVAL_MS, undefined, { signal }).catch(() => undefined); // aborted by stop()
    }
  }

  /** Publishes the timeline and the latest counters, and adjusts the probe rate. */
  #draw(): void {
    const session = this.#open?.session;
    if (!session) return;
    session.probe.hurry(performance.now() < this.#lively);
    if (this.#state.up === 'running') this.#become({ ...this.#withNewest(this.#state), probe: session.probe.words });
    this.#options.tell({ type: 'strip', lab: this.name, timeline: session.strip(this.#marks) });
  }

  async #close(lab: { readonly gone: boolean }): Promise<void> {
    const connection = this.#open;
    this.#open = undefined;
    this.#notified = false;
    this.#newest.clear();
    this.#noted.clear();
    connection?.tables.close();
    await connection?.session.close(lab);
  }
}

function isRunningLab(running: LabDeployment): running is RunningLab {
  return running.lab !== undefined && running.fabric?.running === true;
}
