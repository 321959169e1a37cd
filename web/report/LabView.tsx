import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { countResults } from '../../src/core/events.ts';
import type { LabPage, Period } from '../../src/report/page/data.ts';
import { Diagnoses } from '../components/Diagnoses.tsx';
import { DotPlot } from '../components/DotPlot.tsx';
import { Environment } from '../components/Environment.tsx';
import { Files } from '../components/Files.tsx';
import type { CheckFilter } from '../components/FilterBar.tsx';
import { formatDate, formatMs, summarizeVerdict } from '../components/format.ts';
import { Tabs } from '../components/Tabs.tsx';
import { TimelineView, type TimelineViewProps } from '../components/TimelineView.tsx';
import { Topology } from '../components/Topology.tsx';
import { VerdictMark } from '../components/VerdictMark.tsx';
import { Inspector, type Selection } from './Inspector.tsx';
import type { ReportRoute } from './route.ts';
import { SourceView } from './SourceView.tsx';
import { StepView } from './StepView.tsx';
import { getEnvironmentEntries, getLabVerdict, getOutageRows } from './selectors.ts';

export interface LabViewProps {
  readonly lab: LabPage;
  readonly filter: CheckFilter;
  readonly route: ReportRoute;
  /** If true, omits the details that the report summary already shows. */
  readonly isOnlyLab: boolean;
}

/** Shows one lab: the timeline of its run, and below it the steps beside the selected moment. */
export function LabView({ lab, filter, route, isOnlyLab }: LabViewProps) {
  const outageRows = getOutageRows([lab]);
  const [tab, setTab] = useState<'Run' | 'Source'>('Run');
  // Links and filters refer to the checks.
  useLayoutEffect(() => setTab('Run'), [route, filter]);
  const run = <Run lab={lab} filter={filter} route={route} />;
  return (
    <article class="lab" aria-label={lab.name}>
      <header class="lab-head">
        {!isOnlyLab && (
          <>
            <h1 class="lab-name" id="lab-name" tabIndex={-1}>
              <VerdictMark verdict={getLabVerdict(lab)} />
              {lab.name}
            </h1>
            <p class="muted">
              {lab.source} · {formatDate(lab.started)} · {formatMs(lab.durationMs)}
            </p>
          </>
        )}
        {lab.abortReason !== undefined && (
          <p class="notice">
            {lab.verdict !== 'untested' && 'The run ended early: '}
            {lab.abortReason}
          </p>
        )}
        {lab.flaky !== undefined && <p class="notice">Flaky: {lab.flaky}</p>}
        {lab.unrevertedChanges.map((change) => (
          <p class="notice">Change not reverted: {change}</p>
        ))}
        {lab.earlierAttempts.map((reason, i) => (
          <p class="notice">
            Attempt {i + 1} was inconclusive: {reason}
          </p>
        ))}
      </header>
      {!isOnlyLab && <Diagnoses diagnoses={lab.diagnoses} />}
      {lab.sources ? (
        <Tabs label={lab.name} names={['Run', 'Source']} selected={tab} onSelect={setTab}>
          {tab === 'Run' ? run : <SourceView {...lab.sources} />}
        </Tabs>
      ) : (
        run
      )}
      {lab.caveats?.map(({ heading, texts }) => (
        <details class="collapsible" open>
          <summary>{heading}</summary>
          <ul>
            {texts.map((text) => (
              <li>{text}</li>
            ))}
          </ul>
        </details>
      ))}
      {outageRows.length > 0 && (
        <details class="collapsible">
          <summary>Outages and budgets</summary>
          <DotPlot rows={outageRows} />
        </details>
      )}
      <Environment entries={getEnvironmentEntries([lab])} software={lab.software} />
      <details class="collapsible">
        <summary>Logs and raw files ({lab.files.length})</summary>
        <Files files={lab.files} />
      </details>
    </article>
  );
}

function Run({ lab, filter, route }: Omit<LabViewProps, 'isOnlyLab'>) {
  const { trace, diagram } = lab;
  const [selection, select] = useState(() => findInitialSelection(lab));
  const [zoomTo, setZoomTo] = useState<Period>();
  const steps = useMemo(() => listTimelineSteps(lab), [lab]);
  const outages = useMemo(() => lab.steps.flatMap((step) => step.outages), [lab]);
  // Moving the cursor must not render hundreds of checks again.
  const stepViews = useMemo(() => {
    const onZoom = (period: Period) => {
      setZoomTo(period);
      select(selectFirstLoss(lab, period));
      document.querySelector<HTMLElement>('.timeline-body')?.focus();
    };
    return lab.steps.map((_, index) => (
      <StepView lab={lab} index={index} filter={filter} route={route} onZoom={onZoom} />
    ));
  }, [lab, filter, route]);
  const onSelect: TimelineViewProps['onSelect'] = (timeMs, hit) => {
    const getDistanceMs = (request: Selection) => Math.abs(request.timeMs - timeMs);
    const [request] = (trace?.lostRequests.items ?? [])
      .filter(
        (r) => r.client === hit?.probe.client && r.service === hit.probe.service && getDistanceMs(r) <= hit.toleranceMs,
      )
      .sort((a, b) => getDistanceMs(a) - getDistanceMs(b));
    select(request ? { timeMs: request.timeMs, request } : { timeMs });
  };
  return (
    <>
      {trace && (
        <TimelineView
          timeline={trace.timeline}
          steps={steps}
          outages={outages}
          zoomTo={zoomTo}
          cursorMs={selection.timeMs}
          onSelect={onSelect}
        />
      )}
      <div class="run">
        <section class="steps" aria-label="Steps">
          {stepViews}
        </section>
        {trace && diagram && (
          <Inspector name={lab.name} trace={trace} diagram={diagram} selection={selection} onSelect={select} />
        )}
        {!trace && diagram && <Topology diagram={diagram} name={lab.name} />}
      </div>
    </>
  );
}

function listTimelineSteps({ steps }: LabPage) {
  return steps.flatMap(({ period, title, checks }, i) =>
    period ? { ...period, label: `${i + 1}. ${title}`, verdict: summarizeVerdict(countResults(checks)) } : [],
  );
}

/** Starts in the first failed step. Without one, the whole run counts. */
function findInitialSelection(lab: LabPage): Selection {
  const failed = lab.steps.find(({ checks }) => checks.some(({ verdict }) => verdict === 'failed'));
  return selectFirstLoss(lab, failed?.period ?? lab.trace?.timeline ?? { startMs: 0, endMs: 0 });
}

/** Selects the first lost request of a period that can be followed, or else the end of the period. */
function selectFirstLoss({ trace }: LabPage, { startMs, endMs }: Period): Selection {
  const lost = trace?.lostRequests.items.filter(({ timeMs }) => timeMs >= startMs && timeMs <= endMs) ?? [];
  const request = lost.find(({ hops }) => hops.length > 0) ?? lost[0];
  return request ? { timeMs: request.timeMs, request } : { timeMs: endMs };
}
