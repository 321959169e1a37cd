/** Parses `500ms`, `3s`, `1.5s` or `2m` into milliseconds; returns undefined if it is not a duration. */
export function parseDuration(text: string): number | undefined {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m)$/.exec(text);
  if (!match) return undefined;
  const unitMs = { ms: 1, s: 1000, m: 60_000 }[match[2] as 'ms' | 's' | 'm'];
  const ms = Math.round(Number(match[1]) * unitMs);
  return Number.isSafeInteger(ms) ? ms : undefined;
}

/** Formats milliseconds for a report: `420 ms`, `3.69 s`. */
export function formatMs(ms: number): string {
  return ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(2)} s`;
}

/** Formats milliseconds as a lab file has them: `3s`, `1500ms`. */
export function formatLabDuration(ms: number): string {
  return ms % 1000 === 0 ? `${ms / 1000}s` : `${ms}ms`;
}

/** Like `formatMs`, but with enough digits for the latencies in a lab: `0.42 ms`. */
export function formatLatencyMs(ms: number): string {
  return ms > 0 && ms < 10 ? `${ms.toFixed(2)} ms` : formatMs(ms);
}
