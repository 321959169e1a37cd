import * as z from 'zod';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';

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
