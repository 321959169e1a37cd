import type { Followed } from '../drivers/driver.ts';
import type { ServiceTable } from '../drivers/service-table.ts';
import type { ExecStream } from '../engine/engine.ts';
import { eachLine } from '../engine/line-reader.ts';
import { CannotObserve, type Hand } from '../plan/hand.ts';

/** Milliseconds without a table after which a director is silent: it prints one each second. */
const SILENT_MS = 3000;

interface Following {
  readonly run: ExecStream | undefined;
  /** Resolves when the first table is there, or is not to be expected. */
  readonly first: Promise<void>;
  table: ServiceTable | undefined;
}

/** The tables of the directors that print theirs as it changes: one program in each, in place of a new one for each look. */
export class FollowedTables {
  readonly #each = new Map<string, Following>();
  /** Receives each table; undefined when a director has fallen silent. */
  readonly #onTable: (node: string, table: ServiceTable | undefined) => void;
  #closed = false;

  constructor(onTable: (node: string, table: ServiceTable | undefined) => void) {
    this.#onTable = onTable;
  }

  /** Returns the newest table of a director that runs, after its first one has come; undefined if it is silent. */
  async table(hand: Hand, node: string, followed: Followed): Promise<ServiceTable | undefined> {
    const following = this.#each.get(node) ?? (await this.#follow(hand, node, followed));
    await following.first;
    return following.table;
  }

  async #follow(hand: Hand, node: string, { command, read }: Followed): Promise<Following> {
    const run = await hand.spawn(node, command).catch(() => undefined); // it has just ended; the next look finds out
    if (this.#closed) run?.stdin.end(); // meanwhile
    let began = () => {};
    const first = new Promise<void>((resolve) => {
      began = resolve;
    });
    const following: Following = { run, first, table: undefined };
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

  /** Ends the programs. */
  close(): void {
    this.#closed = true;
    const all = [...this.#each.values()];
    this.#each.clear();
    for (const { run } of all) run?.stdin.end();
  }
}

/** Returns the table; undefined if another program prints in its place. */
function readable(read: Followed['read'], director: string, text: string): ServiceTable | undefined {
  try {
    return { ...read(text), director };
  } catch (error) {
    if (error instanceof CannotObserve) return undefined;
    throw error;
  }
}
