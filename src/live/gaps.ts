import { formatMs } from '../net/duration.ts';
import type { ProbeSample } from '../scenario/outage.ts';

/** The consecutive failures that start a gap, and the consecutive successes that end it. */
const FAILURE_THRESHOLD = 2;
const RECOVERY_THRESHOLD = 3;

/**
 * Detects service gaps in a client's probe samples. A gap lasts from the start of the first failed connection to the
 * start of the next successful one.
 */
export class GapDetector {
  readonly #client: string;
  #lost = 0;
  #answered = 0;
  #since: number | undefined;
  #again = 0;
  #reported = false;

  constructor(client: string) {
    this.#client = client;
  }

  /** Processes a new-connection sample. Returns a log message if a gap started or ended. */
  next({ at, ok }: Pick<ProbeSample, 'at' | 'ok'>): { readonly at: number; readonly text: string } | undefined {
    if (!ok) {
      this.#answered = 0;
      this.#since ??= at;
      if (++this.#lost < FAILURE_THRESHOLD || this.#reported) return undefined;
      this.#reported = true;
      return { at: this.#since, text: `${this.#client} is getting no response` };
    }
    if (this.#since === undefined || at < this.#since) return undefined;
    if (this.#answered++ === 0) this.#again = at;
    if (this.#answered < RECOVERY_THRESHOLD) return undefined;
    const lost = this.#lost;
    const gapUs = this.#again - this.#since;
    const reported = this.#reported;
    this.#lost = 0;
    this.#since = undefined;
    this.#reported = false;
    this.#answered = 0;
    if (!reported) return undefined;
    return {
      at: this.#again,
      text: `${this.#client} is getting responses again: ${lost} lost in ${formatMs(gapUs / 1000)}`,
    };
  }
}
