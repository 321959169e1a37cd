/** HTTP requests that wrk sends from a client, on connections that stay open. */
export interface Load {
  /** The total rate. Each connection waits for its response, so a slow service gets less. */
  readonly requestsPerSecond: number;
  readonly connections: number;
}

export const DEFAULT_LOAD: Load = { requestsPerSecond: 200, connections: 8 };
export const DEFAULT_LOAD_DURATION_MS = 10_000;
/** It takes this long to tell that a connection hangs. */
export const MIN_LOAD_DURATION_MS = 3000;

/** Every packet is captured, which limits the rate and the requests of one step. */
export const MAX_LOAD = { requestsPerSecond: 2000, connections: 64, requests: 60_000 } as const;

export const LOAD_DISCLAIMER = 'load figures compare runs on the same machine; they do not predict hardware';

/** What happened to the requests that ended in one second. Latencies are absent if none got a response. */
export interface LoadSecond {
  readonly responses: number;
  readonly errors: number;
  readonly p50Ms?: number;
  readonly p99Ms?: number;
}
