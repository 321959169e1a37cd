import { ObservationError } from '../../core/errors/observation-error.ts';
import type { ProbeSeries } from '../analysis/samples.ts';
import { type ProbeSample, parseProbeSample } from '../recording/entries.ts';
import type { Recorder } from './recorder.ts';

/** More handshakes at once could overflow the queues of a slow node. */
const BATCH_SIZE = 25;

/**
 * Many connections that send a request only on demand. They have a probe of their own, so they cost nothing in between,
 * and their samples stay out of the recording.
 */
export class IdleConnections {
  readonly #recorder: Recorder;
  readonly #client: string;
  readonly #collector: string;
  readonly #command: readonly string[];
  /** The latest sample of each connection, by its number. */
  readonly #samples = new Map<number, ProbeSample>();

  constructor(recorder: Recorder, { service, client }: ProbeSeries, command: readonly string[]) {
    this.#recorder = recorder;
    this.#client = client;
    this.#collector = `idle connections to ${service.name}`;
    this.#command = command;
  }

  /** The latest samples of the connections that work. */
  listOpen(): readonly ProbeSample[] {
    return [...this.#samples.values()].filter(({ ok, why }) => ok && why !== 'finished');
  }

  /** Opens a connection from each source, up to the first batch with a failure. An empty source is the client's own address. */
  async open(sources: readonly string[], timeoutMs: number): Promise<void> {
    const onLine = (line: string) => {
      const sample = parseProbeSample(line);
      if (sample) this.#samples.set(sample.n, sample);
    };
    await this.#recorder.startCollector(this.#collector, this.#client, this.#command, onLine, { readsInput: true });
    for (let start = 0; start < sources.length; start += BATCH_SIZE) {
      const commands = sources.slice(start, start + BATCH_SIZE).map((source) => `add 0 ${source}\n`);
      const total = this.#samples.size + commands.length;
      const wanted = this.listOpen().length + commands.length;
      await this.#request(commands.join(''), () => this.#samples.size >= total, timeoutMs);
      if (this.listOpen().length < wanted) return;
    }
  }

  /** Sends a request on each open connection. Returns the latest samples of all, including those that have ended. */
  async wake(timeoutMs: number): Promise<readonly ProbeSample[]> {
    const earlier = this.listOpen();
    await this.#request('wake 0\n', () => earlier.every((sample) => this.#samples.get(sample.n) !== sample), timeoutMs);
    return [...this.#samples.values()];
  }

  async close(): Promise<void> {
    await this.#recorder.stopCollector(this.#collector, this.#client);
    this.#samples.clear();
  }

  /** Sends commands, and ends the connections that do not respond in time. */
  async #request(commands: string, isReported: () => boolean, timeoutMs: number): Promise<void> {
    for (const text of [commands, 'expire 0 0\n']) {
      this.#recorder.writeToCollector(this.#collector, this.#client, text);
      if (await this.#recorder.waitForCollector(isReported, timeoutMs)) return;
    }
    throw new ObservationError(`the probe for ${this.#collector} on ${this.#client} ended or hung`);
  }
}
