import type { StdioOptions } from 'node:child_process';
import type { Span } from './durations.mjs';

export interface TestCounts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

export function runVitest(
  args: readonly string[],
  options?: {
    readonly stdio?: StdioOptions;
    readonly env?: Readonly<Record<string, string>>;
    readonly isBackground?: boolean;
  },
): Promise<{ readonly count: TestCounts; readonly spans: readonly Span[] }>;
