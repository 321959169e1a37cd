import { changesTable } from '../drivers/keepalived-words.ts';
import { type Engine, LOOK } from '../engine/engine.ts';
import { eachLine } from '../engine/line-reader.ts';
import { changeIn, FOLLOW_JOURNAL, wordsOf } from '../plan/journal.ts';

/** What a listener calls. */
export interface Told {
  /** Something has changed. */
  readonly change: () => void;
  /** A change is noted in the journal, in words; those that stay are told again when another one is undone. */
  readonly noted: (text: string) => void;
}

/** Tells what the engine, which tells the rest, knows nothing of: that keepalived has changed a table, and the lab's journal. */
export class Listener {
  readonly #engine: Engine;
  readonly #told: Told;
  readonly #signal: AbortSignal;
  /** The containers whose output is followed. */
  readonly #heard = new Set<string>();

  constructor(engine: Engine, told: Told, signal: AbortSignal) {
    this.#engine = engine;
    this.#told = told;
    this.#signal = signal;
  }

  /** Follows the journal of a lab for as long as its fabric runs, unless that is done already. */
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
      // The fabric has just ended; the next look finds out.
    }
    this.#heard.delete(fabric);
  }

  /** Follows the output of a running container to its end, unless that is done already. */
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
      // It has just ended; the next look finds out.
    }
    this.#heard.delete(id);
  }
}
