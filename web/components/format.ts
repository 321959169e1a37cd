import type { Counts, Verdict } from '../../src/core/events.ts';
import type { CheckViewModel } from '../../src/report/page/data.ts';

/** Formats milliseconds: `420 ms`, `3.69 s`, `4 min 12 s`. */
export function formatMs(ms: number): string {
  if (ms < 999.5) return `${ms < 10 && ms > 0 ? ms.toFixed(1) : Math.round(ms)} ms`;
  if (ms < 120_000) return `${(ms / 1000).toFixed(2)} s`;
  const seconds = Math.round(ms / 1000);
  return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
}

/** Formats a time on the timeline: `12.345 s`. */
export function formatTime(timeMs: number): string {
  return `${(timeMs / 1000).toFixed(3).replace('-', '−')} s`;
}

/** Formats a number of bytes: `512 B`, `1.7 MB`. */
export function formatBytes(bytes: number): string {
  if (bytes < 1000) return `${bytes} B`;
  return bytes < 1e6 ? `${(bytes / 1000).toFixed(1)} kB` : `${(bytes / 1e6).toFixed(1)} MB`;
}

/** Formats an ISO 8601 timestamp: `30 Nov 2026, 14:15 UTC`. */
export function formatDate(iso: string): string {
  const date = new Date(iso);
  if (Number.isNaN(date.getTime())) return iso;
  const formatted = date.toLocaleString('en-GB', {
    day: 'numeric',
    month: 'short',
    year: 'numeric',
    hour: '2-digit',
    minute: '2-digit',
    timeZone: 'UTC',
  });
  return `${formatted} UTC`;
}

/** Returns a number with its noun: `1 check`, `41 checks`. */
export function formatCountWithNoun(n: number, noun: string): string {
  return `${n.toLocaleString('en')} ${noun}${n === 1 ? '' : 's'}`;
}

/** All verdicts, most severe first. */
export const VERDICTS: readonly Verdict[] = [
  'failed',
  'inconclusive',
  'blocked',
  'skipped',
  'warning',
  'measured',
  'passed',
];

/** Returns the most severe verdict, except that `skipped` and `measured` only apply if no check passed. */
export function summarizeVerdict(counts: Counts, isIncomplete = false): Verdict {
  if (counts.failed > 0) return 'failed';
  if (counts.inconclusive > 0 || isIncomplete) return 'inconclusive';
  if (counts.blocked > 0) return 'blocked';
  if (counts.warning > 0) return 'warning';
  if (counts.passed > 0) return 'passed';
  return counts.measured > 0 ? 'measured' : 'skipped';
}

export function formatCheckName({ summary, subject }: Pick<CheckViewModel, 'summary' | 'subject'>): string {
  return `${summary} (${subject})`;
}
