import type { LogEntry } from '../../src/app/live/messages.ts';

/** The event log, newest first. */
export function Log({ log }: { log: readonly LogEntry[] }) {
  return (
    <section class="events" aria-labelledby="log-title">
      <h2 id="log-title">Events</h2>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable by keyboard (WCAG 2.1.1) */}
      <ul class="log" tabIndex={0} aria-labelledby="log-title">
        {[...log].reverse().map((entry) => (
          <li>
            <time dateTime={new Date(entry.timeMs).toISOString()}>{formatTime(entry.timeMs)}</time>
            <span class={`log-${entry.kind}`}>{entry.text}</span>
          </li>
        ))}
      </ul>
    </section>
  );
}

function formatTime(timeMs: number): string {
  const date = new Date(timeMs);
  return `${date.toLocaleTimeString('en-GB')}.${String(date.getMilliseconds()).padStart(3, '0')}`;
}
