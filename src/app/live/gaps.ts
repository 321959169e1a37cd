import { formatMs } from '../../core/net/duration.ts';
import type { ProbeSample } from '../../verify/recording/probe-sample.ts';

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
  #successes = 0;
  #startedAtUs: number | undefined;
  #recoveredAtUs = 0;
  #reported = false;

  constructor(client: string) {
    this.#client = client;
  }

  /** Processes a new-connection sample. Returns a log message if a gap started or ended. */
  addSample({
    at,
    ok,
  }: Pick<ProbeSample, 'at' | 'ok'>): { readonly timeUs: number; readonly text: string } | undefined {
    if (!ok) {
      this.#successes = 0;
      this.#startedAtUs ??= at;
      if (++this.#lost < FAILURE_THRESHOLD || this.#reported) return undefined;
      this.#reported = true;
      return { timeUs: this.#startedAtUs, text: `${this.#client} is getting no response` };
    }
    if (this.#startedAtUs === undefined || at < this.#startedAtUs) return undefined;
    if (this.#successes++ === 0) this.#recoveredAtUs = at;
    if (this.#successes < RECOVERY_THRESHOLD) return undefined;
    const lost = this.#lost;
    const gapUs = this.#recoveredAtUs - this.#startedAtUs;
    const reported = this.#reported;
    this.#lost = 0;
    this.#startedAtUs = undefined;
    this.#reported = false;
    this.#successes = 0;
    if (!reported) return undefined;
    return {
      timeUs: this.#recoveredAtUs,
      text: `${this.#client} is getting responses again: ${lost} lost in ${formatMs(gapUs / 1000)}`,
    };
  }
}
