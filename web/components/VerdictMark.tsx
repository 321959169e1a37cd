import type { Verdict } from '../../src/core/events.ts';

const SHAPES: Readonly<Record<Verdict, string>> = {
  passed: 'M4 8.5 7 11.5 12.5 5',
  failed: 'M5 5l6 6M11 5l-6 6',
  inconclusive: 'M6 6.2a2 2 0 1 1 2.9 1.8c-.7.4-.9.8-.9 1.5M8 11.6v.1',
  blocked: 'M5 11l6-6',
  warning: 'M8 4.5v4.5M8 11.6v.1',
  measured: 'M5 11V9M8 11V5M11 11V7',
  skipped: 'M4.5 8h7',
};

/** A verdict icon. Set `label` to false to omit the screen reader text. */
export function VerdictMark({ verdict, label = true }: { verdict: Verdict; label?: boolean }) {
  return (
    <>
      <svg class={`mark mark-${verdict}`} viewBox="0 0 16 16" aria-hidden="true">
        <circle cx="8" cy="8" r="8" />
        <path d={SHAPES[verdict]} />
      </svg>
      {label && <span class="visually-hidden">{verdict}: </span>}
    </>
  );
}
