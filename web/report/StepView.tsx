import { countResults } from '../../src/core/events.ts';
import type { CheckViewModel, LabPage, StepViewModel } from '../../src/report/page/data.ts';
import { CheckList } from '../components/CheckList.tsx';
import { CheckRow } from '../components/CheckRow.tsx';
import { DotPlot } from '../components/DotPlot.tsx';
import type { CheckFilter } from '../components/FilterBar.tsx';
import { formatCountWithNoun, formatMs, summarizeVerdict } from '../components/format.ts';
import { LoadPlot } from '../components/LoadPlot.tsx';
import { TimelineView } from '../components/TimelineView.tsx';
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
  readonly heading: 'h2' | 'h3';
}

/** Shows a single timeline directly. For repeated runs, shows an outage plot and collapsible timelines. */
function Timelines({ step, lab, index }: { step: StepViewModel } & Pick<StepViewProps, 'lab' | 'index'>) {
  const [first, ...rest] = step.timelines;
  if (!first) return null;
  if (rest.length === 0) return <TimelineView timeline={first} name={step.title} />;
  return (
    <>
      <DotPlot rows={getStepOutageRows(lab, index)} />
      {step.timelines.map((timeline, i) => (
        <details class="run" open={timeline.outages.some((o) => o.verdict !== 'passed' && o.verdict !== 'measured')}>
          <summary>
            Run {i + 1}: {timeline.title}
            <span class="muted">
              {' '}
              {timeline.outages.map((o) => `${o.check.split(':')[0]} ${formatMs(o.outageMs)}`).join(', ')}
            </span>
          </summary>
          <TimelineView timeline={timeline} name={`${step.title}, run ${i + 1}`} />
        </details>
      ))}
    </>
  );
}

/** A step of a scenario: its timelines, then its checks. */
export function StepView({ lab, index, filter, route, heading: Heading }: StepViewProps) {
  const step = lab.steps[index];
  if (!step) return null;
  const checks = step.checks.filter((check) => checkMatchesFilter(filter, lab, step.title, check));
  if (checks.length === 0) return null;
  const anchor = toFragment({ lab: lab.name, step: index + 1 });
  const isCurrent = (check: CheckViewModel) => route.step === index + 1 && route.check === check.key;
  const counts = countResults(step.checks);
  return (
    <section class="step" id={anchor} aria-label={step.title}>
      <Heading class="step-head">
        <VerdictMark verdict={summarizeVerdict(counts)} />
        <span class="step-number">{index + 1}</span>
        <a href={`#${anchor}`}>{step.title}</a>
        <span class="muted step-count">
          {isFiltering(filter) && `${checks.length} of `}
          {formatCountWithNoun(step.checks.length, 'check')}
        </span>
      </Heading>
      <Timelines step={step} lab={lab} index={index} />
      {step.checks.map(({ series }) => series && <LoadPlot series={series} />)}
      <CheckList
        checks={checks}
        expandBlocked={isFiltering(filter) || checks.some((check) => check.verdict === 'blocked' && isCurrent(check))}
        renderCheck={(check) => (
          <CheckRow
            key={check.key}
            check={check}
            anchor={toFragment({ lab: lab.name, step: index + 1, check: check.key })}
            open={check.verdict === 'failed' || check.verdict === 'inconclusive' || isCurrent(check)}
            current={isCurrent(check)}
          />
        )}
      />
    </section>
  );
}
