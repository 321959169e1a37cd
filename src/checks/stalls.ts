import type { ExecStream } from '../engine/engine.ts';
import { forEachLine } from '../engine/line-reader.ts';
import { pollUntil } from '../eventually.ts';
import { formatMs } from '../net/duration.ts';
import { type LabExecutor, ObservationError } from '../plan/hand.ts';
import type { Evidence } from '../report/evidence.ts';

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
  readonly least?: number;
  /** Minimum length of its longest stall. */
  readonly atOnce?: number;
}

/** Selects the stalls that can explain a failure. */
export interface StallCriteria extends StallThresholds {
  readonly from?: number;
}

/** A period in which a node did not run, in microseconds of the engine's wall clock. */
interface Stall {
  readonly node: string;
  readonly at: number;
  readonly late: number;
}

/** A running heartbeat process and the engine time up to which it has reported all stalls. */
interface Heartbeat {
  readonly run: ExecStream;
  reported: number;
}

/**
 * Watches whether nodes are stalled (starved of CPU, or paused): each node has its own pulse (images/node/src/heartbeat/heartbeat.c).
 */
export class StallMonitor {
  readonly #hand: LabExecutor;
  readonly #evidence: Evidence;
  readonly #longest: number;
  readonly #pulses = new Map<string, Heartbeat>();
  readonly #seen: Stall[] = [];

  /** @param timeoutMs How long to wait for a stalled node to resume. */
  constructor(executor: LabExecutor, evidence: Evidence, timeoutMs = HEARTBEAT_TIMEOUT_MS) {
    this.#hand = executor;
    this.#evidence = evidence;
    this.#longest = timeoutMs;
  }

  /** Watches every running node that is not watched yet. */
  async watch(): Promise<void> {
    const unwatched = this.#hand.lab.nodes.map((n) => n.name).filter((n) => !this.#pulses.has(n));
    await Promise.all(unwatched.map((node) => this.#start(node)));
  }

  /** Stops watching a node that is about to be stopped or paused on purpose. */
  leave(node: string): void {
    this.#pulses.get(node)?.run.stdin.end();
    this.#pulses.delete(node);
  }

  /**
   * Describes the node that stalled longest since `sinceUs`, or returns undefined if none meets the thresholds. A stall
   * is only reported once it ends, so this waits for stalled nodes, and reports them as still stalled on timeout.
   */
  async since(
    sinceUs: number,
    { least: minTotalMs = STALL_MS, atOnce: minSingleStallMs = 0 }: StallThresholds = {},
  ): Promise<string | undefined> {
    const nowUs = await this.#hand.now().catch((error: unknown) => {
      if (error instanceof ObservationError) return 0;
      throw error;
    });
    const getSilentNodes = () =>
      [...this.#pulses].filter(([, heartbeat]) => heartbeat.reported < nowUs).map(([node]) => node);
    const allReported = () => (getSilentNodes().length === 0 ? true : undefined);
    if (!(await pollUntil(allReported, { within: this.#longest, every: 20, signal: this.#hand.signal })))
      return `${getSilentNodes().join(' and ')} stalled and did not resume within ${formatMs(this.#longest)}`;
    const byNode = new Map<string, Stall[]>();
    for (const stall of this.#seen)
      if (stall.at > sinceUs) byNode.set(stall.node, [...(byNode.get(stall.node) ?? []), stall]);
    const [worst] = [...byNode]
      .filter(([, stalls]) => stalls.some((s) => s.late >= 1000 * minSingleStallMs))
      .map(([node, stalls]) => ({ node, times: stalls.length, ms: stalls.reduce((sum, s) => sum + s.late, 0) / 1000 }))
      .sort((a, b) => b.ms - a.ms);
    if (worst === undefined || worst.ms < minTotalMs) return undefined;
    return `${worst.node} was stalled for ${formatMs(worst.ms)}${worst.times > 1 ? ` in ${worst.times} intervals` : ''} (${EVIDENCE_FILE})`;
  }

  /**
   * Sums the stall time of all nodes within a time range. Call `describeWorstSince` first so that all stalls have been
   * reported.
   */
  during(startUs: number, endUs: number): number {
    return this.#seen.reduce(
      (sum, s) => sum + Math.max(0, Math.min(endUs, s.at) - Math.max(startUs, s.at - s.late)),
      0,
    );
  }

  close(): void {
    for (const node of [...this.#pulses.keys()]) this.leave(node);
  }

  /** Starts a node's heartbeat and waits until it reports, exits (the node can stop at any time) or times out. */
  async #start(node: string): Promise<void> {
    const command = ['heartbeat', ...[TICK_INTERVAL_MS, MIN_REPORTED_DELAY_MS, HEARTBEAT_INTERVAL_MS].map(String)];
    const stream = await this.#hand.spawn(node, command).catch(() => undefined);
    if (!stream) return; // the checks report missing nodes
    const heartbeat: Heartbeat = { run: stream, reported: 0 };
    this.#pulses.set(node, heartbeat);
    stream.stderr.resume();
    forEachLine(stream.stdout, (line) => this.#read(node, heartbeat, line));
    stream.stdout.once('close', () => {
      if (this.#pulses.get(node) === heartbeat) this.#pulses.delete(node);
    });
    const startedOrExited = () => (heartbeat.reported > 0 || this.#pulses.get(node) !== heartbeat ? true : undefined);
    await pollUntil(startedOrExited, { within: this.#longest, every: 5, signal: this.#hand.signal });
  }

  #read(node: string, heartbeat: Heartbeat, line: string): void {
    const match = /^\{"at":(\d+),"late":(\d+)\}$/.exec(line);
    if (!match) return; // the engine also writes exec errors to this stream
    const [at, late] = [Number(match[1]), Number(match[2])];
    if (late === 0) heartbeat.reported = at;
    // A stall that ends after the node is no longer watched was intended.
    if (late === 0 || this.#pulses.get(node) !== heartbeat) return;
    const record = `${JSON.stringify({ node, at, late })}\n`;
    if (this.#seen.length > 0) this.#evidence.append(EVIDENCE_FILE, record);
    else this.#evidence.write(EVIDENCE_FILE, record); // overwrite any file from an earlier run
    this.#seen.push({ node, at, late });
  }
}
