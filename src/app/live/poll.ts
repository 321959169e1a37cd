import { setTimeout as delay } from 'node:timers/promises';
import { listUndeclaredVips } from '../../core/model/derived-services.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findVrrpInstanceByAddress, getDirectors } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { describeJournalEntry, FOLLOW_JOURNAL_COMMAND, parseJournalEntry, readJournal } from '../../deploy/changes.ts';
import { type LabExecutor, ObservationError } from '../../deploy/executor.ts';
import type { LabDeployment } from '../../deploy/lab-state.ts';
import { findDeploymentProblems } from '../../deploy/observe.ts';
import { includesAddress } from '../../nodes/base/devices.ts';
import type { TableWatchCommand } from '../../nodes/drivers/driver.ts';
import { getDriver } from '../../nodes/drivers/index.ts';
import type { ServiceTable } from '../../nodes/drivers/table-entry.ts';
import { isTableChangeLine } from '../../nodes/keepalived/log.ts';
import type { NodeStatus, TableView } from '../../report/page/data.ts';
import { toServiceViews } from '../../report/page/tables.ts';
import { CommandLimitError, type Engine, type ExecStream, READ_ONLY_LANE } from '../../runtime/engine/engine.ts';
import { EngineError } from '../../runtime/engine/engine-error.ts';
import { forEachLine } from '../../runtime/engine/line-reader.ts';
import type { LiveState } from './messages.ts';

/** Directors print their table every second; after this long without one, the director is unresponsive. */
const SILENCE_TIMEOUT_MS = 3000;

interface TableStream {
  readonly run: ExecStream | undefined;
  /** Resolves when the first table arrives, or on timeout or exit. */
  readonly ready: Promise<void>;
  table: ServiceTable | undefined;
}

/** Streams service tables from one long-running process per director, instead of starting a process for every poll. */
export class ServiceTableStreams {
  readonly #streams = new Map<string, TableStream>();
  /** Called with each table, or with undefined when a director stops responding. */
  readonly #onTable: (node: string, table: ServiceTable | undefined) => void;
  #closed = false;

  constructor(onTable: (node: string, table: ServiceTable | undefined) => void) {
    this.#onTable = onTable;
  }

  /**
   * Returns a running director's latest table, waiting for the first if needed. Returns undefined if it is
   * unresponsive.
   */
  async getTable(executor: LabExecutor, node: string, source: TableWatchCommand): Promise<ServiceTable | undefined> {
    const stream = this.#streams.get(node) ?? (await this.#startStream(executor, node, source));
    await stream.ready;
    return stream.table;
  }

  async #startStream(executor: LabExecutor, node: string, { command, parse }: TableWatchCommand): Promise<TableStream> {
    const run = await executor.spawn(node, command).catch(() => undefined); // the node has just exited; the next poll will notice
    if (this.#closed) run?.stdin.end(); // closed while spawning
    let markReady = () => {};
    const ready = new Promise<void>((resolve) => {
      markReady = resolve;
    });
    const stream: TableStream = { run, ready, table: undefined };
    this.#streams.set(node, stream);
    const update = (table: ServiceTable | undefined) => {
      const shouldNotify = table !== undefined || stream.table !== undefined;
      stream.table = table;
      markReady();
      if (shouldNotify && this.#streams.get(node) === stream) this.#onTable(node, table);
    };
    const silenceTimer = setTimeout(() => update(undefined), SILENCE_TIMEOUT_MS).unref();
    const onExit = () => {
      clearTimeout(silenceTimer);
      update(undefined);
      if (this.#streams.get(node) === stream) this.#streams.delete(node);
    };
    if (!run) {
      onExit();
      return stream;
    }
    let lines: string[] = [];
    forEachLine(run.stdout, (line) => {
      if (line !== '') {
        lines.push(line);
        return;
      }
      silenceTimer.refresh();
      update(tryParseTable(parse, node, lines.join('\n')));
      lines = [];
    });
    run.stderr.resume();
    run.exit.then(onExit, onExit);
    return stream;
  }

  /** Stops the processes. */
  close(): void {
    this.#closed = true;
    const streams = [...this.#streams.values()];
    this.#streams.clear();
    for (const { run } of streams) run?.stdin.end();
  }
}

/** Returns undefined if the output is not a service table. */
function tryParseTable(read: TableWatchCommand['parse'], director: string, text: string): ServiceTable | undefined {
  try {
    return { ...read(text), director };
  } catch (error) {
    if (error instanceof ObservationError) return undefined;
    throw error;
  }
}

/** Keeps a frozen director from delaying the whole poll. */
const QUERY_TIMEOUT_MS = 3000;

/** The parts of a lab's state that come from polling, rather than from captures or the probe. */
export type LabSnapshot = Pick<LiveState, 'nodes' | 'tables' | 'activeChanges' | 'problem'>;

/** Reads a running lab's node states, service tables, active changes and first problem. */
export async function pollLab(executor: LabExecutor, tableStreams: ServiceTableStreams): Promise<LabSnapshot> {
  const { running, lab } = executor;
  const [responses, changes] = await Promise.all([
    Promise.all(getDirectors(lab).map((node) => readDirector(executor, node, tableStreams))),
    readJournal(executor),
  ]);
  const unresponsive = responses.flatMap((t) => ('unresponsive' in t ? [t.unresponsive] : []));
  const directors = responses.flatMap((t) => ('unresponsive' in t ? [] : t));
  const [firstProblem] = findDeploymentProblems(running);
  return {
    nodes: lab.nodes.map((node) => {
      const { absentVips = [] } = directors.find((d) => d.node === node.name) ?? {};
      return { ...toNodeStatus(running, node, unresponsive), ...(absentVips[0] && { absentVips }) };
    }),
    tables: directors.flatMap(({ node, services }) => (services[0] ? { node, services } : [])),
    activeChanges: changes.map(describeJournalEntry),
    ...(firstProblem ? { problem: firstProblem.problem } : {}),
  };
}

function toNodeStatus(running: LabDeployment, { name, kind }: LabNode, unresponsive: readonly string[]): NodeStatus {
  const container = running.nodes.get(name);
  if (!container) return { name, kind, state: 'gone' };
  const state = container.running && unresponsive.includes(name) ? 'not responding' : container.state;
  return { name, kind, state };
}

/** Returns the VIPs of black-box services whose holder no VRRP advert reveals. */
export function listUnmanagedVips(lab: Lab): readonly string[] {
  const vips = new Set([...(lab.blackBoxServices ?? []).map((s) => s.vip), ...listUndeclaredVips(lab)]);
  return [...vips].filter((vip) => !findVrrpInstanceByAddress(lab, vip));
}

/** Returns a director's table and VIPs, or marks the director unresponsive if it times out or has exited. */
async function readDirector(
  executor: LabExecutor,
  node: LabNode,
  tables: ServiceTableStreams,
): Promise<(TableView & Pick<NodeStatus, 'absentVips'>) | { readonly unresponsive: string }> {
  const { engine, running, lab, signal } = executor;
  const container = running.nodes.get(node.name);
  if (!container?.running) return { unresponsive: node.name };
  const run = async (command: readonly string[]) =>
    (
      await engine.exec(container.id, ['nodectl', 'exec', '--tether', '--', ...command], {
        timeoutMs: QUERY_TIMEOUT_MS,
        lane: READ_ONLY_LANE,
        signal,
      })
    ).stdout;
  try {
    const { tableWatch, createAdmin } = getDriver(node);
    // Labs started by an older version may not have the program that streams the table.
    const table =
      (tableWatch && (await tables.getTable(executor, node.name, tableWatch))) ??
      (await createAdmin(run, node).readTable());
    const vips = listUnmanagedVips(lab);
    const addresses = vips[0] ? await createAdmin(run, node).listAddresses() : [];
    const absentVips = vips.filter((vip) => !includesAddress(addresses, vip));
    return { node: node.name, services: toServiceViews(lab, table), absentVips };
  } catch (error) {
    if (error instanceof ObservationError || error instanceof CommandLimitError || error instanceof EngineError)
      return { unresponsive: node.name };
    throw error;
  }
}

/** A wait that can be cut short. */
export class WakeableTimer {
  #wakeController = new AbortController();

  /** Ends the current wait. If there is none, the next wait returns immediately. */
  wake(): void {
    this.#wakeController.abort();
  }

  /** Resolves after `durationMs`, on `wake`, or when `signal` is aborted. */
  async wait(durationMs: number, signal: AbortSignal): Promise<void> {
    const combined = AbortSignal.any([this.#wakeController.signal, signal]);
    await delay(durationMs, undefined, { signal: combined }).catch(() => undefined); // waking early is not an error
    this.#wakeController = new AbortController();
  }
}

export interface ChangeCallbacks {
  readonly onChange: () => void;
  /**
   * Called with the description of each journal entry. When a change is undone, the remaining entries are reported
   * again.
   */
  readonly onJournalEntry: (text: string) => void;
}

/** Detects changes that produce no engine events: table updates by keepalived, and journal entries. */
export class ChangeListener {
  readonly #engine: Engine;
  readonly #callbacks: ChangeCallbacks;
  readonly #signal: AbortSignal;
  readonly #followedContainers = new Set<string>();

  constructor(engine: Engine, callbacks: ChangeCallbacks, signal: AbortSignal) {
    this.#engine = engine;
    this.#callbacks = callbacks;
    this.#signal = signal;
  }

  /** Follows a lab's journal until its fabric exits. Does nothing if already following. */
  async followJournal(fabric: string): Promise<void> {
    if (this.#followedContainers.has(fabric)) return;
    this.#followedContainers.add(fabric);
    try {
      const command = ['nodectl', 'exec', '--tether', '--', ...FOLLOW_JOURNAL_COMMAND];
      const run = await this.#engine.execStream(fabric, command, { lane: READ_ONLY_LANE });
      const end = () => run.stdin.end();
      this.#signal.addEventListener('abort', end, { once: true });
      if (this.#signal.aborted) end();
      for (const output of [run.stdout, run.stderr]) output.on('data', this.#callbacks.onChange);
      forEachLine(run.stdout, (line) => {
        const change = parseJournalEntry(line);
        if (change) this.#callbacks.onJournalEntry(describeJournalEntry(change));
      });
      await run.exit.finally(() => this.#signal.removeEventListener('abort', end));
    } catch {
      // The fabric has just exited; the next poll will notice.
    }
    this.#followedContainers.delete(fabric);
  }

  /** Follows a container's logs until it exits. Does nothing if already following. */
  async followLogs(id: string): Promise<void> {
    if (this.#followedContainers.has(id)) return;
    this.#followedContainers.add(id);
    try {
      const options = { follow: true, tail: 0, timestamps: false, signal: this.#signal };
      const log = await this.#engine.logs(id, options);
      forEachLine(log, (line) => {
        if (isTableChangeLine(line)) this.#callbacks.onChange();
      });
      await new Promise((resolve) => log.once('close', resolve).once('end', resolve));
    } catch {
      // The container has just exited; the next poll will notice.
    }
    this.#followedContainers.delete(id);
  }
}
