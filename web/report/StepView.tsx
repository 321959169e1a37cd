import { useState } from 'preact/hooks';
import { countResults } from '../../src/core/events.ts';
import type { CheckViewModel, LabPage, Period } from '../../src/report/page/data.ts';
import { CheckList } from '../components/CheckList.tsx';
import { CheckRow } from '../components/CheckRow.tsx';
import { DotPlot } from '../components/DotPlot.tsx';
import type { CheckFilter } from '../components/FilterBar.tsx';
import { formatCountWithNoun, formatMs, summarizeVerdict } from '../components/format.ts';
import { VerdictMark } from '../components/VerdictMark.tsx';
import { checkMatchesFilter, isFiltering } from './filter.ts';
import { type ReportRoute, toFragment } from './route.ts';
import { getStepOutageRows } from './selectors.ts';

export interface StepViewProps {
  readonly lab: LabPage;
  /** Zero-based step index. */
  readonly index: number;
  readonly filter: CheckFilter;
  readonly route: ReportRoute;
  /** Whether the cursor is in this step. */
  readonly isSelected: boolean;
  readonly onSelect: (check?: CheckViewModel) => void;
  readonly onZoom: (period: Period) => void;
}

/** A step of a scenario. It starts open unless it passed. */
export function StepView({ lab, index, filter, route, isSelected, onSelect, onZoom }: StepViewProps) {
  // A long run has thousands of checks, so those of a step are rendered when it is first opened.
  const [wasToggled, setToggled] = useState(false);
  const step = lab.steps[index];
  if (!step) return null;
  const checks = step.checks.filter((check) => checkMatchesFilter(filter, lab, step.title, check));
  if (checks.length === 0) return null;
  const anchor = toFragment({ lab: lab.name, step: index + 1 });
  const isCurrent = (check: CheckViewModel) => route.step === index + 1 && route.check === check.key;
  const counts = countResults(step.checks);
  const verdict = summarizeVerdict(counts);
  const { period, outages } = step;
  const [longest] = outages.toSorted((a, b) => b.outageMs - a.outageMs);
  const isLasting = step.checks.some(({ metrics }) => metrics['lost'] && metrics['outageMs'] === undefined);
  const outage = isLasting ? 'until repaired' : longest && formatMs(longest.outageMs);
  const outageRows = getStepOutageRows(lab, index);
  const isOpen = verdict === 'failed' || verdict === 'inconclusive' || route.step === index + 1 || isFiltering(filter);
  const onClick = (event: MouseEvent & { currentTarget: HTMLElement }) => {
    // Returning to an open step must not close it.
    if (!isSelected && event.currentTarget.closest('details')?.open) event.preventDefault();
    onSelect();
  };
  return (
    <details
      aria-current={isSelected ? 'step' : undefined}
      class="step"
      id={anchor}
      open={isOpen}
      onToggle={() => setToggled(true)}
    >
      {/* biome-ignore lint/a11y/noStaticElementInteractions: a summary is a button, also for the keyboard */}
      <summary class="step-head" onClick={onClick}>
        <VerdictMark verdict={verdict} />
        <span class="step-number">{index + 1}</span>
        <span class="step-title">{step.title}</span>
        <span class="muted step-count">
          {counts.failed > 0 && <span class="step-outage text-failed">{counts.failed} failed </span>}
          {counts.failed === 0 && outage && <span class="step-outage">outage {outage} </span>}
          {isFiltering(filter) && `${checks.length} of `}
          {formatCountWithNoun(step.checks.length, 'check')}
        </span>
      </summary>
      <p class="step-actions">
        {period && (
          <button type="button" class="link-button" onClick={() => onZoom({ ...period })}>
            Zoom to this step<span class="visually-hidden">, {index + 1}</span>
          </button>
        )}
        <a href={`#${anchor}`}>
          Link to this step<span class="visually-hidden">, {index + 1}</span>
        </a>
      </p>
      {(isOpen || wasToggled) && (
        <CheckList
          checks={checks}
          isRequested={(check) => isFiltering(filter) || isCurrent(check)}
          renderCheck={(check) => (
            <CheckRow
              key={check.key}
              check={check}
              anchor={toFragment({ lab: lab.name, step: index + 1, check: check.key })}
              open={check.verdict === 'failed' || check.verdict === 'inconclusive' || isCurrent(check)}
              current={isCurrent(check)}
              onSelect={() => onSelect(check)}
            />
          )}
        />
      )}
      {outageRows.some(({ dots }) => dots.length > 1) && <DotPlot rows={outageRows} />}
    </details>
  );
}
