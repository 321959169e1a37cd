import { formatMs } from '../../core/net/duration.ts';
import { pollUntil } from '../../core/util/poll.ts';
import { type LabExecutor, ObservationError } from '../../deploy/executor.ts';
import type { ExecStream } from '../../runtime/engine/engine.ts';
import { forEachLine } from '../../runtime/engine/line-reader.ts';
import type { Evidence } from '../results/evidence.ts';

/** How often the heartbeat process wakes up, and how late a wake-up must be to be reported. */
const TICK_INTERVAL_MS = 50;
const MIN_REPORTED_DELAY_MS = 100;
/** Total stall time beyond which a missed time limit is inconclusive. */
export const STALL_MS = 250;
/** How often the heartbeat process confirms that it has reported all stalls so far, and how long to wait for that. */
const HEARTBEAT_INTERVAL_MS = 500;
const HEARTBEAT_TIMEOUT_MS = 10_000;
const EVIDENCE_FILE = 'stalls.ndjson';

/** How long a node must have stalled to be reported. */
export interface StallThresholds {
  /** Minimum sum of a node's stalls. */
  readonly minTotalMs?: number;
  /** Minimum length of its longest stall. */
  readonly minSingleStallMs?: number;
}

/** Selects the stalls that can explain a failure. */
export interface StallCriteria extends StallThresholds {
  readonly sinceUs?: number;
}

/** A period in which a node did not run, in microseconds of the engine's wall clock. */
interface Stall {
  readonly node: string;
  readonly endUs: number;
  readonly durationUs: number;
}

/** A running heartbeat process and the engine time up to which it has reported all stalls. */
interface Heartbeat {
  readonly stream: ExecStream;
  reportedUntilUs: number;
}

/**
 * Detects stalled (CPU-starved or paused) nodes by running a heartbeat process in each
 * (images/node/src/heartbeat/heartbeat.c).
 */
export class StallMonitor {
  readonly #executor: LabExecutor;
  readonly #evidence: Evidence;
  readonly #timeoutMs: number;
  readonly #heartbeats = new Map<string, Heartbeat>();
  readonly #stalls: Stall[] = [];

  /** @param timeoutMs How long to wait for a stalled node to resume. */
  constructor(executor: LabExecutor, evidence: Evidence, timeoutMs = HEARTBEAT_TIMEOUT_MS) {
    this.#executor = executor;
    this.#evidence = evidence;
    this.#timeoutMs = timeoutMs;
  }

  /** Watches every running node that is not watched yet. */
  async watch(): Promise<void> {
    const unwatched = this.#executor.lab.nodes.map((n) => n.name).filter((n) => !this.#heartbeats.has(n));
    await Promise.all(unwatched.map((node) => this.#start(node)));
  }

  /** Stops watching a node that is about to be stopped or paused on purpose. */
  unwatch(node: string): void {
    this.#heartbeats.get(node)?.stream.stdin.end();
    this.#heartbeats.delete(node);
  }

  /**
   * Describes the node that stalled longest since `sinceUs`, or returns undefined if none meets the thresholds. A stall
   * is only reported once it ends, so this waits for stalled nodes, and reports them as still stalled on timeout.
   */
  async describeWorstSince(
    sinceUs: number,
    { minTotalMs = STALL_MS, minSingleStallMs = 0 }: StallThresholds = {},
  ): Promise<string | undefined> {
    const nowUs = await this.#executor.nowUs().catch((error: unknown) => {
      if (error instanceof ObservationError) return 0;
      throw error;
    });
    const getSilentNodes = () =>
      [...this.#heartbeats].filter(([, heartbeat]) => heartbeat.reportedUntilUs < nowUs).map(([node]) => node);
    const allReported = () => (getSilentNodes().length === 0 ? true : undefined);
    if (!(await pollUntil(allReported, { timeoutMs: this.#timeoutMs, intervalMs: 20, signal: this.#executor.signal })))
      return `${getSilentNodes().join(' and ')} stalled and did not resume within ${formatMs(this.#timeoutMs)}`;
    const byNode = new Map<string, Stall[]>();
    for (const stall of this.#stalls)
      if (stall.endUs > sinceUs) byNode.set(stall.node, [...(byNode.get(stall.node) ?? []), stall]);
    const [worst] = [...byNode]
      .filter(([, stalls]) => stalls.some((s) => s.durationUs >= 1000 * minSingleStallMs))
      .map(([node, stalls]) => ({
        node,
        count: stalls.length,
        totalMs: stalls.reduce((sum, s) => sum + s.durationUs, 0) / 1000,
      }))
      .sort((a, b) => b.totalMs - a.totalMs);
    if (worst === undefined || worst.totalMs < minTotalMs) return undefined;
    return `${worst.node} was stalled for ${formatMs(worst.totalMs)}${worst.count > 1 ? ` in ${worst.count} intervals` : ''} (${EVIDENCE_FILE})`;
  }

  /**
   * Sums the stall time of all nodes within a time range. Call `describeWorstSince` first so that all stalls have been
   * reported.
   */
  totalStalledUs(startUs: number, endUs: number): number {
    return this.#stalls.reduce(
      (sum, s) => sum + Math.max(0, Math.min(endUs, s.endUs) - Math.max(startUs, s.endUs - s.durationUs)),
      0,
    );
  }

  close(): void {
    for (const node of [...this.#heartbeats.keys()]) this.unwatch(node);
  }

  /** Starts a node's heartbeat and waits until it reports, exits (the node can stop at any time) or times out. */
  async #start(node: string): Promise<void> {
    const command = ['heartbeat', ...[TICK_INTERVAL_MS, MIN_REPORTED_DELAY_MS, HEARTBEAT_INTERVAL_MS].map(String)];
    const stream = await this.#executor.spawn(node, command).catch(() => undefined);
    if (!stream) return; // the checks report missing nodes
    const heartbeat: Heartbeat = { stream, reportedUntilUs: 0 };
    this.#heartbeats.set(node, heartbeat);
    stream.stderr.resume();
    forEachLine(stream.stdout, (line) => this.#handleLine(node, heartbeat, line));
    stream.stdout.once('close', () => {
      if (this.#heartbeats.get(node) === heartbeat) this.#heartbeats.delete(node);
    });
    const startedOrExited = () =>
      heartbeat.reportedUntilUs > 0 || this.#heartbeats.get(node) !== heartbeat ? true : undefined;
    await pollUntil(startedOrExited, { timeoutMs: this.#timeoutMs, intervalMs: 5, signal: this.#executor.signal });
  }

  #handleLine(node: string, heartbeat: Heartbeat, line: string): void {
    const match = /^\{"at":(\d+),"late":(\d+)\}$/.exec(line);
    if (!match) return; // the engine also writes exec errors to this stream
    const at = Number(match[1]);
    const late = Number(match[2]);
    if (late === 0) heartbeat.reportedUntilUs = at;
    // A stall that ends after the node is no longer watched was intended.
    if (late === 0 || this.#heartbeats.get(node) !== heartbeat) return;
    const record = `${JSON.stringify({ node, at, late })}\n`;
    if (this.#stalls.length > 0) this.#evidence.append(EVIDENCE_FILE, record);
    else this.#evidence.write(EVIDENCE_FILE, record); // overwrite any file from an earlier run
    this.#stalls.push({ node, endUs: at, durationUs: late });
  }
}
