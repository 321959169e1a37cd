import { setTimeout as delay } from 'node:timers/promises';
import { driverOf } from '../drivers/index.ts';
import type { ServiceTable } from '../drivers/service-table.ts';
import type { ContainerEvent, Engine } from '../engine/engine.ts';
import { everyFault } from '../faults/every.ts';
import { graphOf } from '../graph/graph.ts';
import { LABEL } from '../model/docker-labels.ts';
import type { Lab } from '../model/lab.ts';
import { directors } from '../model/lookup.ts';
import type { TimelineMarker } from '../page/data.ts';
import { pictureOf } from '../page/picture.ts';
import { brokenOf } from '../plan/broken.ts';
import { LabExecutor } from '../plan/hand.ts';
import type { LabDeployment, RunningLab } from '../plan/lab-state.ts';
import { observe } from '../plan/observe.ts';
import type { ProbeSample } from '../scenario/outage.ts';
import { changesBetween } from './changes.ts';
import type { LiveNode, LiveState, LiveTable, LogEntry, PageMessage, StaticLabInfo } from './data.ts';
import { ServiceTableStreams } from './followed.ts';
import { GapDetector } from './gaps.ts';
import { ChangeListener } from './listen.ts';
import { lookAt, servicesOf } from './look.ts';
import { WakeableTimer } from './nudge.ts';
import { LiveSession } from './session.ts';

/** Polling intervals. The longer one applies when every change also arrives as a notification. */
const LOOK_MS = 1000;
const NOTIFIED_MS = 5000;
/** Intervals between timeline updates. */
const STRIP_MS = 200;
const CALM_MS = 5000;
/** How long probing and redrawing stay fast after an event. */
const LIVELY_MS = 5000;
const MOST_LOG = 300;
/** Identical markers within this window are one event, reported by both an action and a poll. */
const SAME_MARK_MS = 5000;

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
    const change = () => {
      this.stir();
      this.nudge();
    };
    this.#listener = new ChangeListener(engine, { change, noted: (text) => this.#note(text) }, this.#stop.signal);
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
    const calm = performance.now() >= this.#lively;
    this.#lively = performance.now() + LIVELY_MS;
    if (calm) queueMicrotask(() => this.#draw()); // wait until the current state update is complete
  }

  /** Pauses the probe during a test, which would otherwise count the probe's packets. */
  set testing(testing: boolean) {
    this.#testing = testing;
    this.nudge();
  }

  /** Adds an event log entry. `timeUs` uses the engine's wall clock and defaults to now. */
  note(kind: LogEntry['kind'], text: string, at?: number): void {
    const time = (at ?? this.#now()) / 1000;
    const entry = { at: time, kind, text };
    if (kind !== 'told') this.stir();
    this.#log.push(entry);
    this.#log.splice(0, Math.max(0, this.#log.length - MOST_LOG));
    this.#options.tell({ type: 'log', lab: this.name, entries: [entry] });
  }

  /** Marks a fault or heal on the timeline. A marker with an exact time replaces one detected by polling. */
  mark(kind: 'fault' | 'heal', text: string, at?: number): void {
    const time = at ?? this.#now();
    const same = (m: TimelineMarker) =>
      m.kind === kind && m.text === text && Math.abs(m.at - time) < SAME_MARK_MS * 1000;
    if (at === undefined && this.#marks.some(same)) return;
    this.#marks = [...this.#marks.filter((m) => !same(m)), { kind, text, at: time }].slice(-50);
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
    let failed = 0;
    while (!signal.aborted) {
      const began = performance.now();
      try {
        if (!this.#options.away?.()) {
          void this.#follow();
          const running = await observe(this.#engine, this.name);
          if (isWhole(running)) await this.#look(new LabExecutor(this.#engine, running, signal), began);
          else await this.#absent(running);
        }
        failed = 0;
      } catch (error) {
        if (signal.aborted) break;
        await this.#close({ gone: true });
        if (++failed > 1) this.#lost(error as Error); // a single failure may only mean that the lab was removed mid-poll
      }
      // Spend at most half the time polling: a poll's own commands cause engine events, which trigger more polls.
      const took = Math.min(LOOK_MS / 2, performance.now() - began);
      await delay(took, undefined, { signal }).catch(() => undefined); // aborted by stop()
      await this.#next.wait((this.#notified && this.#follows && failed === 0 ? NOTIFIED_MS : LOOK_MS) - took, signal);
    }
  }

  /** Triggers a poll on each engine event, such as a node exiting or another process running a command in it. */
  async #follow(): Promise<void> {
    if (this.#follows) return;
    this.#follows = true;
    const label = `${LABEL.lab}=${this.name}`;
    const tell = ({ id, what }: ContainerEvent) => {
      if (what === 'ended') this.#end(id);
      this.nudge();
    };
    const began = performance.now();
    await this.#engine.follow(label, tell, this.#stop.signal).catch(() => undefined); // the next poll resubscribes
    this.#follows = false;
    if (performance.now() - began > LOOK_MS) this.nudge(); // the engine disconnected or is restarting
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
  #corrected(nodes: readonly LiveNode[], began: number): readonly LiveNode[] {
    const ended = [...this.#containers.values()].filter((c) => (c.ended ?? 0) > began).map((c) => c.node);
    return nodes.map((n) => (ended.includes(n.name) ? { ...n, state: 'ended' } : n));
  }

  /** Returns the changes recorded after a poll started, which it may have missed. */
  #notedSince(began: number): readonly string[] {
    return [...this.#noted].filter(([, at]) => at > began).map(([text]) => text);
  }

  async #look(hand: LabExecutor, began: number): Promise<void> {
    const fabric = hand.running.fabric.id;
    if (this.#open?.fabric !== fabric || this.#open.session.deaf) {
      await this.#close({ gone: true });
      const gaps = new Map<string, GapDetector>();
      const hear = (sample: ProbeSample) => {
        if (!sample.ok) this.stir();
        if (sample.kind !== 'new') return;
        const name = this.#open?.session.probe.client ?? 'client';
        const own = gaps.get(name) ?? new GapDetector(name);
        gaps.set(name, own);
        const gap = own.next(sample);
        if (gap) this.note('gap', gap.text, gap.at);
      };
      const session = await LiveSession.open(hand, { sample: hear, late: () => this.stir() }, () => this.#seeMasters());
      const tables = new ServiceTableStreams((node, table) => this.#seeTable(hand.lab, node, table));
      this.#open = { fabric, session, tables };
      this.#facts = {
        name: this.name,
        source: hand.lab.source,
        picture: pictureOf(hand.lab),
        graph: graphOf(hand.lab),
        faults: everyFault(hand.lab),
        segments: hand.lab.segments.map((s) => s.name),
      };
      this.#options.tell({ type: 'facts', lab: this.name, facts: this.#facts });
    }
    const { session, tables } = this.#open;
    for (const [node, { id }] of hand.running.nodes) if (!this.#containers.has(id)) this.#containers.set(id, { node });
    void this.#listener.hearJournal(fabric);
    const asked = directors(hand.lab).filter((node) => driverOf(node).followed === undefined);
    for (const { name } of asked) {
      const container = hand.running.nodes.get(name);
      if (container?.running) void this.#listener.hear(container.id);
    }
    this.#notified = asked.length === 0;
    const looked = await lookAt(hand, tables);
    let off: string | undefined;
    if (!this.#options.probe) off = 'probing is disabled (--no-probe)';
    else if (this.#testing) off = 'probing is paused during the test';
    await session.probe.keep(hand, off);
    const state: LiveState = {
      name: this.name,
      up: 'running',
      ...looked,
      nodes: this.#corrected(looked.nodes, began),
      active: [...new Set([...looked.active, ...this.#notedSince(began)])],
      masters: session.masters(),
      probe: session.probe.words,
    };
    this.#become(this.#withNewest(state)); // a newer table may have arrived during the poll
  }

  async #absent(running: LabDeployment): Promise<void> {
    await this.#close({ gone: true });
    const gone = running.containers.length === 0;
    const [worst] = gone ? [] : brokenOf(running);
    const nodes = this.#state.nodes.map((n) => ({ ...n, state: running.nodes.get(n.name)?.state ?? 'gone' }));
    const nothing = { masters: [], tables: [], active: [], probe: '' };
    this.#become({
      ...{ name: this.name, up: gone ? 'gone' : 'broken', nodes, ...nothing },
      ...(worst ? { trouble: worst.problem } : {}),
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
    for (const { kind, text } of changesBetween(before && { ...before, tables: this.#tables }, state))
      this.note(kind, text);
    const unseen = this.#tables.filter((old) => !state.tables.some((t) => t.node === old.node));
    this.#tables = state.up === 'running' ? [...state.tables, ...unseen] : [];
    if (before?.up === 'running' && state.up === 'running') {
      for (const text of state.active) if (!before.active.includes(text)) this.mark('fault', text);
      for (const text of before.active) if (!state.active.includes(text)) this.mark('heal', `${text} healed`);
    }
    this.#options.tell({ type: 'state', lab: this.name, state });
  }

  /** Publishes a new fault or change immediately, without waiting for a poll. */
  #note(text: string): void {
    this.#noted.set(text, performance.now());
    const { up, active } = this.#state;
    if (up === 'running' && !active.includes(text)) this.#become({ ...this.#state, active: [...active, text] });
  }

  /** Publishes configuration changes immediately; counters wait for the next timeline update. */
  #seeTable(lab: Lab, node: string, table: ServiceTable | undefined): void {
    const services = table ? servicesOf(lab, table) : [];
    if (table) this.#newest.set(node, { node, services });
    else this.#newest.delete(node);
    const known = this.#state.tables.some((t) => t.node === node);
    if (known !== services.length > 0) this.nudge(); // the director stopped or resumed responding
    if (!known || services.length === 0) return;
    const next = this.#withNewest(this.#state);
    if (changesBetween(this.#state, next).length > 0) this.#become(next);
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
    let [drawn, lively] = [0, false];
    while (!signal.aborted) {
      this.#seeMasters(); // a master may have stopped sending adverts
      const now = performance.now();
      const before = lively;
      lively = now < this.#lively;
      if (lively || before || now - drawn >= CALM_MS) {
        this.#draw();
        drawn = now;
      }
      await delay(STRIP_MS, undefined, { signal }).catch(() => undefined); // aborted by stop()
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
    const open = this.#open;
    this.#open = undefined;
    this.#notified = false;
    this.#newest.clear();
    this.#noted.clear();
    open?.tables.close();
    await open?.session.close(lab);
  }
}

function isWhole(running: LabDeployment): running is RunningLab {
  return running.lab !== undefined && running.fabric?.running === true;
}
