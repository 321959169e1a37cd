import { changesTable } from '../drivers/keepalived-words.ts';
import { type Engine, LOOK } from '../engine/engine.ts';
import { eachLine } from '../engine/line-reader.ts';
import { changeIn, FOLLOW_JOURNAL, wordsOf } from '../plan/journal.ts';

export interface ChangeCallbacks {
  readonly change: () => void;
  /**
   * Called with the description of each journal entry. When a change is undone, the remaining entries are reported
   * again.
   */
  readonly noted: (text: string) => void;
}

/** Detects changes that produce no engine events: table updates by keepalived, and journal entries. */
export class ChangeListener {
  readonly #engine: Engine;
  readonly #told: ChangeCallbacks;
  readonly #signal: AbortSignal;
  readonly #heard = new Set<string>();

  constructor(engine: Engine, told: ChangeCallbacks, signal: AbortSignal) {
    this.#engine = engine;
    this.#told = told;
    this.#signal = signal;
  }

  /** Follows a lab's journal until its fabric exits. Does nothing if already following. */
  async hearJournal(fabric: string): Promise<void> {
    if (this.#heard.has(fabric)) return;
    this.#heard.add(fabric);
    try {
      const command = ['nodectl', 'exec', '--tether', '--', ...FOLLOW_JOURNAL];
      const run = await this.#engine.execStream(fabric, command, { lane: LOOK });
      const end = () => run.stdin.end();
      this.#signal.addEventListener('abort', end, { once: true });
      if (this.#signal.aborted) end();
      for (const output of [run.stdout, run.stderr]) output.on('data', this.#told.change);
      eachLine(run.stdout, (line) => {
        const change = changeIn(line);
        if (change) this.#told.noted(wordsOf(change));
      });
      await run.exit.finally(() => this.#signal.removeEventListener('abort', end));
    } catch {
      // The fabric has just exited; the next poll will notice.
    }
    this.#heard.delete(fabric);
  }

  /** Follows a container's logs until it exits. Does nothing if already following. */
  async hear(id: string): Promise<void> {
    if (this.#heard.has(id)) return;
    this.#heard.add(id);
    try {
      const options = { follow: true, tail: 0, timestamps: false, signal: this.#signal };
      const log = await this.#engine.logs(id, options);
      eachLine(log, (line) => {
        if (changesTable(line)) this.#told.change();
      });
      await new Promise((ended) => log.once('close', ended).once('end', ended));
    } catch {
      // The container has just exited; the next poll will notice.
    }
    this.#heard.delete(id);
  }
}
