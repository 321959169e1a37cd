import { describeJournalEntry, FOLLOW_JOURNAL_COMMAND, parseJournalEntry } from '../../deploy/journal.ts';
import { isTableChangeLine } from '../../nodes/keepalived/log.ts';
import { type Engine, READ_ONLY_LANE } from '../../runtime/engine/engine.ts';
import { forEachLine } from '../../runtime/engine/line-reader.ts';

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
