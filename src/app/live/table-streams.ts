import { type LabExecutor, ObservationError } from '../../deploy/executor.ts';
import type { TableWatchCommand } from '../../nodes/drivers/driver.ts';
import type { ServiceTable } from '../../nodes/drivers/service-table.ts';
import type { ExecStream } from '../../runtime/engine/engine.ts';
import { forEachLine } from '../../runtime/engine/line-reader.ts';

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
