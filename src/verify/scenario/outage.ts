import * as z from 'zod';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';

/** One attempt of the probe (images/node/src/probe/probe.c); times in microseconds of the engine's wall clock. */
export interface ProbeSample {
  /**
   * `new`: a new connection (for UDP, a new source port).
   * `held`: a request on a long-lived connection.
   * `stream`: a datagram of the continuous stream.
   * `again`: a duplicate response to a stream datagram.
   */
  readonly kind: 'new' | 'held' | 'stream' | 'again';
  /** The sequence number of the connection or datagram, in start order. Samples are reported in completion order. */
  readonly n: number;
  readonly at: number;
  readonly end: number;
  /** How late it started relative to the probe's schedule. */
  readonly lag: number;
  readonly ok: boolean;
  /** The reason for a failure. */
  readonly why?: string;
  readonly server?: string;
}

/** The impact of a fault on a client. The `After` times are relative to the fault. */
export interface Outage {
  readonly attempts: number;
  readonly lost: number;
  /**
   * From the start of the first lost connection to the start of the first success after the last loss. 0 if nothing was
   * lost.
   */
  readonly durationMs: number;
  readonly firstLossAfterMs: number | undefined;
  readonly recoveryAfterMs: number | undefined;
  /** Wall clock time. */
  readonly recoveredAtUs: number | undefined;
  /** How many times the service failed again after recovering. */
  readonly flaps: number;
  /** True if nothing was lost, or at least `STEADY_SAMPLE_COUNT` connections succeeded after the last loss. */
  readonly recovered: boolean;
  /** The probe's own worst lag. */
  readonly worstLagMs: number;
  readonly flows: HeldConnectionStats;
  /** The result of the stream of datagrams; undefined if there was none. */
  readonly stream: DatagramStreamStats | undefined;
}

/**
 * Consecutive successes needed to call a service steady. One is not enough, since it may be losing every other
 * connection.
 */
const STEADY_SAMPLE_COUNT = 10;

/**
 * Returns whether the latest `STEADY_SAMPLE_COUNT` consecutive connections after `afterUs`, and any later ones, match a
 * predicate. Losses are only reported after their timeout, so the consecutive run ends at the first gap in the sequence
 * numbers.
 */
export function latestSamplesMatch(
  samples: readonly ProbeSample[],
  afterUs: number,
  predicate: (s: ProbeSample) => boolean,
): boolean {
  const ordered = samples.filter((s) => s.kind === 'new' && s.at > afterUs).sort((a, b) => a.n - b.n);
  const firstGap = ordered.findIndex((s, i) => s.n !== (ordered[0]?.n ?? 0) + i);
  const reported = firstGap < 0 ? ordered.length : firstGap;
  return reported >= STEADY_SAMPLE_COUNT && ordered.slice(reported - STEADY_SAMPLE_COUNT).every(predicate);
}

export interface HeldConnectionStats {
  readonly open: number;
  /**
   * Connections that got a response after the recovery (or after the fault, if nothing was lost). Those that neither
   * survived nor broke stayed silent.
   */
  readonly survived: number;
  readonly broken: number;
  /** When and how the first connection broke. */
  readonly firstBreak: { readonly afterMs: number; readonly reason: string } | undefined;
}

/** The result of a stream of numbered datagrams. */
export interface DatagramStreamStats {
  readonly sent: number;
  readonly lost: number;
  /** Number of datagrams with more than one response. */
  readonly duplicates: number;
  /** The longest time without a response. */
  readonly maxGapMs: number;
}

const SAMPLE_SCHEMA = z.strictObject({
  kind: z.enum(['new', 'held', 'stream', 'again']),
  n: z.int().nonnegative(),
  at: z.int().nonnegative(),
  end: z.int().nonnegative(),
  lag: z.number(),
  ok: z.boolean(),
  why: z.string().optional(),
  server: z.string().optional(),
});

/** Parses one line of probe output. Returns undefined for a truncated line or another program's output. */
export function parseProbeSample(line: string): ProbeSample | undefined {
  return parseJsonWithSchema(SAMPLE_SCHEMA, line) as ProbeSample | undefined;
}

/**
 * Given the samples after the last known loss, returns the last unbroken run of at least `STEADY_SAMPLE_COUNT`, or else
 * the first run. A gap in the sequence numbers is a loss that has not timed out yet.
 */
function findRecoverySamples(samples: readonly ProbeSample[]): readonly ProbeSample[] {
  const runs: ProbeSample[][] = [];
  for (const [i, s] of samples.entries()) {
    if (i > 0 && s.n === (samples[i - 1]?.n ?? 0) + 1) runs.at(-1)?.push(s);
    else runs.push([s]);
  }
  return runs.findLast((run) => run.length >= STEADY_SAMPLE_COUNT) ?? runs[0] ?? [];
}

/**
 * Measures the outage from the attempts that started at or after `faultUs`. A held connection only survives if it gets
 * a response after `settledUs`, when the fault has taken full effect.
 */
export function measureOutage(samples: readonly ProbeSample[], faultUs: number, settledUs = faultUs): Outage {
  const attempts = samples.filter((s) => s.kind === 'new' && s.at >= faultUs).sort((a, b) => a.at - b.at);
  const lost = attempts.filter((s) => !s.ok);
  const firstLost = lost[0];
  const lastLost = lost.at(-1);
  const recoverySamples = lastLost ? findRecoverySamples(attempts.filter((s) => s.at > lastLost.at)) : [];
  const [recovery] = recoverySamples;
  const msSinceFault = (timeUs: number) => (timeUs - faultUs) / 1000;
  let flaps = 0;
  for (const [i, s] of attempts.entries()) if (!s.ok && attempts[i - 1]?.ok && s !== firstLost) flaps++;
  return {
    attempts: attempts.length,
    lost: lost.length,
    durationMs: firstLost && recovery ? (recovery.at - firstLost.at) / 1000 : 0,
    firstLossAfterMs: firstLost && msSinceFault(firstLost.at),
    recoveryAfterMs: recovery && msSinceFault(recovery.at),
    recoveredAtUs: recovery?.at,
    flaps,
    recovered: !lastLost || recoverySamples.length >= STEADY_SAMPLE_COUNT,
    worstLagMs: Math.max(0, ...attempts.map((s) => s.lag)) / 1000,
    flows: measureHeldConnections(samples, faultUs, Math.max(recovery?.at ?? faultUs, settledUs)),
    stream: measureStream(samples, faultUs),
  };
}

/** Counts the held connections that broke after `faultUs`, and those that got a response after `recoveredUs`. */
export function measureHeldConnections(
  samples: readonly ProbeSample[],
  faultUs: number,
  recoveredUs: number,
): HeldConnectionStats {
  const held = samples.filter((s) => s.kind === 'held');
  const brokenEarlier = new Set(held.filter((s) => !s.ok && s.end < faultUs).map((s) => s.n));
  const open = new Set(held.map((s) => s.n).filter((n) => !brokenEarlier.has(n)));
  const breaks = held.filter((s) => !s.ok && s.end >= faultUs).sort((a, b) => a.end - b.end);
  const broken = new Set(breaks.map((s) => s.n));
  const responsive = new Set(held.filter((s) => s.ok && s.end > recoveredUs).map((s) => s.n));
  const [firstBreak] = breaks;
  return {
    open: open.size,
    survived: [...open].filter((n) => responsive.has(n) && !broken.has(n)).length,
    broken: broken.size,
    firstBreak: firstBreak && { afterMs: (firstBreak.end - faultUs) / 1000, reason: firstBreak.why ?? 'broken' },
  };
}

function measureStream(samples: readonly ProbeSample[], faultUs: number): DatagramStreamStats | undefined {
  const sent = samples.filter((s) => s.kind === 'stream' && s.at >= faultUs);
  if (sent.length === 0) return undefined;
  const firstUs = Math.min(...sent.map((s) => s.at));
  const lastUs = Math.max(...sent.map((s) => s.at));
  const successTimesUs = sent
    .filter((s) => s.ok)
    .map((s) => s.at)
    .sort((a, b) => a - b);
  return {
    sent: sent.length,
    lost: sent.length - successTimesUs.length,
    duplicates: samples.filter((s) => s.kind === 'again' && s.at >= faultUs).length,
    maxGapMs:
      Math.max(...[...successTimesUs, lastUs].map((timeUs, i) => timeUs - (successTimesUs[i - 1] ?? firstUs))) / 1000,
  };
}
