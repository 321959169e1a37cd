import type { Counts } from '../../src/core/events.ts';
import { VERDICTS } from './format.ts';

/** A stacked bar of verdict counts. */
export function CountsBar({ counts }: { counts: Counts }) {
  const parts = VERDICTS.filter((v) => counts[v] > 0).map((v) => `${counts[v]} ${v}`);
  return (
    <div class="counts-bar" role="img" aria-label={parts.join(', ') || 'no checks'}>
      {[...VERDICTS]
        .reverse()
        .map((v) => counts[v] > 0 && <span class={`fill-${v}`} style={{ flexGrow: counts[v] }} />)}
    </div>
  );
}
