import * as z from 'zod';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import type { ServiceTable } from '../../programs/drivers/table-entry.ts';

/** A line of output of images/node/lib/load.lua. */
export const LOAD_BATCH_SCHEMA = z.object({
  /** Counts from 1. A connection that is opened again keeps its number. */
  connection: z.int().positive(),
  /** The start and the latency in microseconds, and the HTTP status or 0 if the connection failed. */
  requests: z.array(z.tuple([z.number(), z.number(), z.int()])),
});

type LoadBatch = Readonly<z.infer<typeof LOAD_BATCH_SCHEMA>>;

/** Time between new connections during a fault. */
export const PROBE_INTERVAL_MS = 25;
/** Below TCP's 1 s initial retransmission, so an attempt either succeeds first time or is lost. */
export const PROBE_TIMEOUT_MS = 800;

const SAMPLE_SCHEMA = z.strictObject({
  /**
   * `new`: a new connection (for UDP, a new source port).
   * `held`, `idle`: a request on a long-lived connection that is active, or otherwise unused.
   * `stream`: a datagram of the continuous stream.
   * `again`: a duplicate response to a stream datagram.
   */
  kind: z.enum(['new', 'held', 'idle', 'stream', 'again']),
  /** The index of the service among the probe's arguments. */
  target: z.int().nonnegative().exactOptional(),
  /** The sequence number of the connection or datagram, in start order. Samples are reported in completion order. */
  n: z.int().nonnegative(),
  /** When the attempt started and ended. */
  at: z.int().nonnegative(),
  end: z.int().nonnegative(),
  /** How late it started relative to the probe's schedule. */
  lag: z.number(),
  /** The client's source port. */
  port: z.int().exactOptional(),
  ok: z.boolean(),
  /** The reason for a failure, or `finished` if the server announced the end of a held connection. */
  why: z.string().exactOptional(),
  /** The response, if there was one. See `ResponseSummary`. */
  status: z.int().exactOptional(),
  server: z.string().exactOptional(),
  digest: z.int().exactOptional(),
});

/** One attempt of the probe (images/node/src/probe/probe.c); times in microseconds of the engine's wall clock. */
export type ProbeSample = Readonly<z.infer<typeof SAMPLE_SCHEMA>>;

/** Parses one line of probe output. Returns undefined for a truncated line or another program's output. */
export function parseProbeSample(line: string): ProbeSample | undefined {
  return parseJsonWithSchema(SAMPLE_SCHEMA, line);
}

export const RECORDING_FILE = 'recording.ndjson';

/** How often a node's heartbeat wakes up. A shorter delay can go unnoticed. */
export const HEARTBEAT_TICK_MS = 25;

/** The fields of each kind of entry in a recording, besides `kind` and `timeUs`. */
interface EntryFields {
  /** A scenario step began, or its next repetition did. `step` is an index into the scenario. See `Lab.omittedServices`. */
  step: { step: number; omittedServices?: readonly string[] };
  /** An action ran from `startUs` to `timeUs`, and returned `value` or failed with `error`. */
  action: { name: string; startUs: number; value?: unknown; error?: string };
  /**
   * The runner stopped waiting for these checks, which see the recording up to this entry. `error` is set if the
   * packet capture was incomplete.
   */
  checkpoint: { checks: readonly string[]; startUs: number; error?: string };
  /** A fault step prepares its next injection or recovery. */
  phase: object;
  /** A fault was injected or healed. `spec` is the fault as the step writes it, and `text` describes the change. */
  fault: { spec: string; text: string; healed: boolean };
  /** A collector started, was stopped on purpose, exited unexpectedly, or was given up because of too much output. */
  collector: { name: string; node: string; state: 'started' | 'stopped' | 'exited' | 'overflowed' };
  /** A request of a client's probe finished. */
  sample: { service: string; node: string; sample: ProbeSample };
  /**
   * The probes have reported every request that started from `startUs` to `timeUs`, except on the `silent` clients.
   * Each window begins where the previous one ended. `isUnwatched` marks one in which lvslab waited for the lab to
   * come up, or moved a master itself.
   */
  window: { startUs: number; silent: readonly string[]; isUnwatched?: true };
  /** The test began in a lab that was already running, whose logs have older lines. */
  attach: unknown;
  /** The next part of the scenario began in another guest. Its checks see none of the earlier entries. */
  guest: unknown;
  /** The probes were paused from `startUs` to `timeUs`, while checks sent their own requests and changed the tables of `directors`. */
  pause: { startUs: number; directors: readonly string[] };
  /** In the wait that ended at `timeUs`, the probes and monitors looked at the lab only at this interval. */
  slowdown: { durationMs: number; intervalMs: number };
  /**
   * How a service with custom servers responded in the healthy lab: its status, the servers that named themselves, and
   * the digests of the other responses. Without `digests`, their content varies.
   */
  baseline: {
    service: string;
    status: number;
    servers: readonly string[];
    digests?: readonly number[];
    /** The status for a padded request, which a server may reject. */
    paddedStatus?: number;
    /** Whether the large page of the built-in servers can be reached. */
    hasLargePage?: boolean;
    certificateProblems?: readonly string[];
  };
  /** Requests of a load have finished, the last one at `timeUs`. */
  load: LoadBatch;
  /**
   * A director's table, when first read and after each change other than its counters, which happened after `sinceUs`.
   * The file has only the services that have changed. See table-changes.ts.
   */
  table: { node: string; table: ServiceTable; sinceUs?: number };
  /** A router's next hops for a destination, in its kernel's order, when first read and after each change. */
  route: {
    node: string;
    destination: string;
    nextHops: readonly { gateway: string; device: string; weight: number }[];
    sinceUs?: number;
  };
  /** A line of a node's log. VRRP state changes and health check results are read from these. */
  log: { node: string; text: string };
  /** A node got no CPU time from `startUs` to `timeUs`. */
  stall: { node: string; startUs: number };
  /** A node's total scheduling delay from `startUs` to `timeUs`, other than stalls. */
  jitter: { node: string; startUs: number; delayMs: number };
  /** The capture of a segment lost packets between `startUs` and `timeUs`. */
  gap: { segment: string; startUs: number; count: number };
  /** The last entry. It has the number of earlier entries, and of frames in each segment's pcap file. */
  end: { entries: number; frames: Readonly<Record<string, number>>; sample?: CaptureSample };
}

/** Describes pcap files that have only some of the captured frames, and therefore prove nothing by what they lack. */
export interface CaptureSample {
  /** When the lost requests started whose whole path they have. */
  readonly tracedRequestsUs: readonly number[];
  /** The number of frames in each segment's temporary file for the diagnosis. There is no file for 0. */
  readonly diagnosisFrames: Readonly<Record<string, number>>;
}

export type EntryKind = keyof EntryFields;

/** One line of recording.ndjson. `timeUs` is on the engine's wall clock, like the timestamps of packets. */
export type RecordingEntry<K extends EntryKind = EntryKind> = {
  [Kind in K]: Readonly<{ kind: Kind; timeUs: number } & EntryFields[Kind]>;
}[K];
