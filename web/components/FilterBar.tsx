import type { Counts, Verdict } from '../../src/core/events.ts';
import { VERDICTS } from './format.ts';
import { VerdictMark } from './VerdictMark.tsx';

/** These are details of single checks, and have a filter only if there is such a check. */
const DETAIL_VERDICTS: readonly Verdict[] = ['blocked', 'skipped', 'measured'];

export interface CheckFilter {
  /** Undefined shows all verdicts. */
  readonly verdict: Verdict | undefined;
  readonly text: string;
}

export interface FilterBarProps {
  readonly filter: CheckFilter;
  readonly counts: Counts;
  readonly onChange: (filter: CheckFilter) => void;
}

/** Filters checks by verdict and search text. */
export function FilterBar({ filter, counts, onChange }: FilterBarProps) {
  const total = VERDICTS.reduce((sum, v) => sum + counts[v], 0);
  const renderChip = (verdict: Verdict | undefined, label: string, count: number) => (
    <button
      type="button"
      class="chip"
      aria-pressed={filter.verdict === verdict}
      disabled={count === 0 && filter.verdict !== verdict}
      onClick={() => onChange({ ...filter, verdict })}
    >
      {verdict && <VerdictMark verdict={verdict} label={false} />}
      {label} <span class="chip-count">{count.toLocaleString('en')}</span>
    </button>
  );
  return (
    <search class="filter-bar">
      <label class="search">
        <span class="visually-hidden">Search checks</span>
        <input
          type="search"
          placeholder="Search labs, checks, addresses, messages"
          value={filter.text}
          onInput={(event) => onChange({ ...filter, text: event.currentTarget.value })}
        />
      </label>
      <fieldset class="chips">
        <legend class="visually-hidden">Filter by verdict</legend>
        {renderChip(undefined, 'All', total)}
        {VERDICTS.filter((v) => counts[v] > 0 || !DETAIL_VERDICTS.includes(v)).map((v) => renderChip(v, v, counts[v]))}
      </fieldset>
    </search>
  );
}
