/** A test file, or a stage of the run that has none. Times are in milliseconds since the epoch. */
export interface Span {
  readonly area: string;
  readonly file?: string;
  readonly startMs: number;
  readonly endMs: number;
}

export function formatDurations(spans: readonly Span[]): string;
