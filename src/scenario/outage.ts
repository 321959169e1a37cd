import * as z from 'zod';
import { readSaid } from '../said.ts';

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
  readonly outage: number;
  readonly firstLossAfter: number | undefined;
  readonly recoveryAfter: number | undefined;
  /** Wall clock time. */
  readonly recoveredAt: number | undefined;
  /** How many times the service failed again after recovering. */
  readonly flaps: number;
  /** True if nothing was lost, or at least `STEADY_SAMPLE_COUNT` connections succeeded after the last loss. */
  readonly over: boolean;
  /** The probe's own worst lag. */
  readonly worstLag: number;
  readonly flows: HeldConnectionStats;
  /** The result of the stream of datagrams; undefined if there was none. */
  readonly stream: DatagramStreamStats | undefined;
}

/**
 * Consecutive successes needed to call a service steady. One is not enough, since it may be losing every other
 * connection.
 */
export const STEADY = 10;

/**
 * Returns whether the latest `STEADY_SAMPLE_COUNT` consecutive connections after `afterUs`, and any later ones, match a
 * predicate. Losses are only reported after their timeout, so the consecutive run ends at the first gap in the sequence
 * numbers.
 */
export function endsIn(samples: readonly ProbeSample[], after: number, fits: (s: ProbeSample) => boolean): boolean {
  const all = samples.filter((s) => s.kind === 'new' && s.at > after).sort((a, b) => a.n - b.n);
  const missing = all.findIndex((s, i) => s.n !== (all[0]?.n ?? 0) + i);
  const reported = missing < 0 ? all.length : missing;
  return reported >= STEADY && all.slice(reported - STEADY).every(fits);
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
  readonly first: { readonly after: number; readonly why: string } | undefined;
}

/** The result of a stream of numbered datagrams. */
export interface DatagramStreamStats {
  readonly sent: number;
  readonly lost: number;
  /** Number of datagrams with more than one response. */
  readonly again: number;
  /** The longest time without a response. */
  readonly gap: number;
}

const SAMPLE = z.strictObject({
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
export function parseSample(line: string): ProbeSample | undefined {
  return readSaid(SAMPLE, line) as ProbeSample | undefined;
}

/**
 * Given the samples after the last known loss, returns the last unbroken run of at least `STEADY_SAMPLE_COUNT`, or else
 * the first run. A gap in the sequence numbers is a loss that has not timed out yet.
 */
function back(samples: readonly ProbeSample[]): readonly ProbeSample[] {
  const runs: ProbeSample[][] = [];
  for (const [i, s] of samples.entries()) {
    if (i > 0 && s.n === (samples[i - 1]?.n ?? 0) + 1) runs.at(-1)?.push(s);
    else runs.push([s]);
  }
  return runs.findLast((run) => run.length >= STEADY) ?? runs[0] ?? [];
}

/**
 * Measures the outage from the attempts that started at or after `faultUs`. A held connection only survives if it gets
 * a response after `settledUs`, when the fault has taken full effect.
 */
export function measure(samples: readonly ProbeSample[], fault: number, settled = fault): Outage {
  const fresh = samples.filter((s) => s.kind === 'new' && s.at >= fault).sort((a, b) => a.at - b.at);
  const lost = fresh.filter((s) => !s.ok);
  const [first, last] = [lost[0], lost.at(-1)];
  const since = last ? back(fresh.filter((s) => s.at > last.at)) : [];
  const [recovery] = since;
  const after = (at: number) => (at - fault) / 1000;
  let flaps = 0;
  for (const [i, s] of fresh.entries()) if (!s.ok && fresh[i - 1]?.ok && s !== first) flaps++;
  return {
    attempts: fresh.length,
    lost: lost.length,
    outage: first && recovery ? (recovery.at - first.at) / 1000 : 0,
    firstLossAfter: first && after(first.at),
    recoveryAfter: recovery && after(recovery.at),
    recoveredAt: recovery?.at,
    flaps,
    over: !last || since.length >= STEADY,
    worstLag: Math.max(0, ...fresh.map((s) => s.lag)) / 1000,
    flows: flowsOf(samples, fault, Math.max(recovery?.at ?? fault, settled)),
    stream: streamOf(samples, fault),
  };
}

/** Counts the held connections that broke after `faultUs`, and those that got a response after `recoveredUs`. */
export function flowsOf(samples: readonly ProbeSample[], fault: number, recovered: number): HeldConnectionStats {
  const held = samples.filter((s) => s.kind === 'held');
  const gone = new Set(held.filter((s) => !s.ok && s.end < fault).map((s) => s.n));
  const open = new Set(held.map((s) => s.n).filter((n) => !gone.has(n)));
  const breaks = held.filter((s) => !s.ok && s.end >= fault).sort((a, b) => a.end - b.end);
  const broken = new Set(breaks.map((s) => s.n));
  const answered = new Set(held.filter((s) => s.ok && s.end > recovered).map((s) => s.n));
  const [first] = breaks;
  return {
    open: open.size,
    survived: [...open].filter((n) => answered.has(n) && !broken.has(n)).length,
    broken: broken.size,
    first: first && { after: (first.end - fault) / 1000, why: first.why ?? 'broken' },
  };
}

function streamOf(samples: readonly ProbeSample[], fault: number): DatagramStreamStats | undefined {
  const sent = samples.filter((s) => s.kind === 'stream' && s.at >= fault);
  if (sent.length === 0) return undefined;
  const [first, last] = [Math.min(...sent.map((s) => s.at)), Math.max(...sent.map((s) => s.at))];
  const answered = sent
    .filter((s) => s.ok)
    .map((s) => s.at)
    .sort((a, b) => a - b);
  return {
    sent: sent.length,
    lost: sent.length - answered.length,
    again: samples.filter((s) => s.kind === 'again' && s.at >= fault).length,
    gap: Math.max(...[...answered, last].map((at, i) => at - (answered[i - 1] ?? first))) / 1000,
  };
}
