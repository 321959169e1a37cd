import type { ExecStream } from '../engine/engine.ts';
import { eachLine } from '../engine/line-reader.ts';
import { eventually } from '../eventually.ts';
import { formatMs } from '../net/duration.ts';
import { type LabExecutor, ObservationError } from '../plan/hand.ts';
import type { Evidence } from '../report/evidence.ts';

/** How often the heartbeat process wakes up, and how late a wake-up must be to be reported. */
const EVERY_MS = 50;
const LATE_MS = 100;
/** Total stall time beyond which a missed time limit is inconclusive. */
export const STALL_MS = 250;
/** How often the heartbeat process confirms that it has reported all stalls so far, and how long to wait for that. */
const BEAT_MS = 500;
const LONGEST_MS = 10_000;
const FILE = 'stalls.ndjson';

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
  constructor(hand: LabExecutor, evidence: Evidence, longest = LONGEST_MS) {
    this.#hand = hand;
    this.#evidence = evidence;
    this.#longest = longest;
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
  async since(at: number, { least = STALL_MS, atOnce = 0 }: StallThresholds = {}): Promise<string | undefined> {
    const now = await this.#hand.now().catch((error: unknown) => {
      if (error instanceof ObservationError) return 0;
      throw error;
    });
    const silent = () => [...this.#pulses].filter(([, pulse]) => pulse.reported < now).map(([node]) => node);
    const allReported = () => (silent().length === 0 ? true : undefined);
    if (!(await eventually(allReported, { within: this.#longest, every: 20, signal: this.#hand.signal })))
      return `${silent().join(' and ')} stalled and did not resume within ${formatMs(this.#longest)}`;
    const byNode = new Map<string, Stall[]>();
    for (const stall of this.#seen)
      if (stall.at > at) byNode.set(stall.node, [...(byNode.get(stall.node) ?? []), stall]);
    const [worst] = [...byNode]
      .filter(([, stalls]) => stalls.some((s) => s.late >= 1000 * atOnce))
      .map(([node, stalls]) => ({ node, times: stalls.length, ms: stalls.reduce((sum, s) => sum + s.late, 0) / 1000 }))
      .sort((a, b) => b.ms - a.ms);
    if (worst === undefined || worst.ms < least) return undefined;
    return `${worst.node} was stalled for ${formatMs(worst.ms)}${worst.times > 1 ? ` in ${worst.times} intervals` : ''} (${FILE})`;
  }

  /**
   * Sums the stall time of all nodes within a time range. Call `describeWorstSince` first so that all stalls have been
   * reported.
   */
  during(from: number, to: number): number {
    return this.#seen.reduce((sum, s) => sum + Math.max(0, Math.min(to, s.at) - Math.max(from, s.at - s.late)), 0);
  }

  close(): void {
    for (const node of [...this.#pulses.keys()]) this.leave(node);
  }

  /** Starts a node's heartbeat and waits until it reports, exits (the node can stop at any time) or times out. */
  async #start(node: string): Promise<void> {
    const command = ['heartbeat', ...[EVERY_MS, LATE_MS, BEAT_MS].map(String)];
    const run = await this.#hand.spawn(node, command).catch(() => undefined);
    if (!run) return; // the checks report missing nodes
    const pulse: Heartbeat = { run, reported: 0 };
    this.#pulses.set(node, pulse);
    run.stderr.resume();
    eachLine(run.stdout, (line) => this.#read(node, pulse, line));
    run.stdout.once('close', () => {
      if (this.#pulses.get(node) === pulse) this.#pulses.delete(node);
    });
    const known = () => (pulse.reported > 0 || this.#pulses.get(node) !== pulse ? true : undefined);
    await eventually(known, { within: this.#longest, every: 5, signal: this.#hand.signal });
  }

  #read(node: string, pulse: Heartbeat, line: string): void {
    const beat = /^\{"at":(\d+),"late":(\d+)\}$/.exec(line);
    if (!beat) return; // the engine also writes exec errors to this stream
    const [at, late] = [Number(beat[1]), Number(beat[2])];
    if (late === 0) pulse.reported = at;
    // A stall that ends after the node is no longer watched was intended.
    if (late === 0 || this.#pulses.get(node) !== pulse) return;
    const record = `${JSON.stringify({ node, at, late })}\n`;
    if (this.#seen.length > 0) this.#evidence.append(FILE, record);
    else this.#evidence.write(FILE, record); // overwrite any file from an earlier run
    this.#seen.push({ node, at, late });
  }
}
