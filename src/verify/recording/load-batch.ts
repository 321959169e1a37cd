import * as z from 'zod';

/** A line of output of images/node/lib/load.lua. */
export const LOAD_BATCH_SCHEMA = z.object({
  /** Counts from 1. A connection that is opened again keeps its number. */
  connection: z.int().positive(),
  /** The start and the latency in microseconds, and the HTTP status or 0 if the connection failed. */
  requests: z.array(z.tuple([z.number(), z.number(), z.int()])),
});

export type LoadBatch = Readonly<z.infer<typeof LOAD_BATCH_SCHEMA>>;
