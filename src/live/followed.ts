import type { TableWatchCommand } from '../drivers/driver.ts';
import type { ServiceTable } from '../drivers/service-table.ts';
import type { ExecStream } from '../engine/engine.ts';
import { eachLine } from '../engine/line-reader.ts';
import { type LabExecutor, ObservationError } from '../plan/hand.ts';

/** Directors print their table every second; after this long without one, the director is unresponsive. */
const SILENT_MS = 3000;

interface TableStream {
  readonly run: ExecStream | undefined;
  /** Resolves when the first table arrives, or on timeout or exit. */
  readonly first: Promise<void>;
  table: ServiceTable | undefined;
}

/** Streams service tables from one long-running process per director, instead of starting a process for every poll. */
export class ServiceTableStreams {
  readonly #each = new Map<string, TableStream>();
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
  async table(hand: LabExecutor, node: string, followed: TableWatchCommand): Promise<ServiceTable | undefined> {
    const following = this.#each.get(node) ?? (await this.#follow(hand, node, followed));
    await following.first;
    return following.table;
  }

  async #follow(hand: LabExecutor, node: string, { command, read }: TableWatchCommand): Promise<TableStream> {
    const run = await hand.spawn(node, command).catch(() => undefined); // the node has just exited; the next poll will notice
    if (this.#closed) run?.stdin.end(); // closed while spawning
    let began = () => {};
    const first = new Promise<void>((resolve) => {
      began = resolve;
    });
    const following: TableStream = { run, first, table: undefined };
    this.#each.set(node, following);
    const take = (table: ServiceTable | undefined) => {
      const news = table !== undefined || following.table !== undefined;
      following.table = table;
      began();
      if (news && this.#each.get(node) === following) this.#onTable(node, table);
    };
    const silence = setTimeout(() => take(undefined), SILENT_MS).unref();
    const over = () => {
      clearTimeout(silence);
      take(undefined);
      if (this.#each.get(node) === following) this.#each.delete(node);
    };
    if (!run) {
      over();
      return following;
    }
    let lines: string[] = [];
    eachLine(run.stdout, (line) => {
      if (line !== '') {
        lines.push(line);
        return;
      }
      silence.refresh();
      take(readable(read, node, lines.join('\n')));
      lines = [];
    });
    run.stderr.resume();
    run.exit.then(over, over);
    return following;
  }

  /** Stops the processes. */
  close(): void {
    this.#closed = true;
    const all = [...this.#each.values()];
    this.#each.clear();
    for (const { run } of all) run?.stdin.end();
  }
}

/** Returns undefined if the output is not a service table. */
function readable(read: TableWatchCommand['read'], director: string, text: string): ServiceTable | undefined {
  try {
    return { ...read(text), director };
  } catch (error) {
    if (error instanceof ObservationError) return undefined;
    throw error;
  }
}
