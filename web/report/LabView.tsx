import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { countResults } from '../../src/core/events.ts';
import type { LabPage, Period } from '../../src/report/page/data.ts';
import { Diagnoses } from '../components/Diagnoses.tsx';
import { DotPlot } from '../components/DotPlot.tsx';
import { Environment } from '../components/Environment.tsx';
import { Files } from '../components/Files.tsx';
import type { CheckFilter } from '../components/FilterBar.tsx';
import { formatDate, formatMs, summarizeVerdict } from '../components/format.ts';
import { TimelineView, type TimelineViewProps } from '../components/TimelineView.tsx';
import { Topology } from '../components/Topology.tsx';
import { VerdictMark } from '../components/VerdictMark.tsx';
import { isFiltering } from './filter.ts';
import { Inspector } from './Inspector.tsx';
import { ResultView } from './ResultView.tsx';
import type { ReportRoute } from './route.ts';
import { SourceView } from './SourceView.tsx';
import { StepView } from './StepView.tsx';
import { getStepIndex, type Selection, selectRoute, selectStep } from './selection.ts';
import { getEnvironmentEntries, getLabVerdict, getOutageRows } from './selectors.ts';

/** The edge of the previous step stays visible, to show that the list scrolls. */
const PREVIOUS_STEP_PIXELS = 16;

export interface LabViewProps {
  readonly lab: LabPage;
  readonly filter: CheckFilter;
  readonly route: ReportRoute;
  /** If true, omits the details that the report summary already shows. */
  readonly isOnlyLab: boolean;
}

/** Shows one lab: its result, the timeline of its run, and below it the steps beside the selected moment. */
export function LabView({ lab, filter, route, isOnlyLab }: LabViewProps) {
  const outageRows = getOutageRows([lab]);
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
              {lab.balancer} {lab.source} · {formatDate(lab.started)} · {formatMs(lab.durationMs)}
              {lab.virtualTime && ` (${formatMs(lab.virtualTime.ms)} of virtual time)`}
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
      <Run lab={lab} filter={filter} route={route} />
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
          <summary>Outages and limits</summary>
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
  const [selection, select] = useState(() => selectRoute(lab, route));
  const stepIndex = getStepIndex(lab, selection);
  const stepList = useRef<HTMLElement>(null);
  useLayoutEffect(() => select(selectRoute(lab, route)), [lab, route]);
  // Only the list scrolls, so that the verdict and the timeline stay in view.
  useLayoutEffect(() => {
    const list = stepList.current;
    const step = list?.querySelector<HTMLElement>('.step[aria-current]');
    if (list && step && !list.contains(document.activeElement)) list.scrollTop = step.offsetTop - PREVIOUS_STEP_PIXELS;
  }, [stepIndex]);
  const [zoomTo, setZoomTo] = useState<Period>();
  const viewer = useRef<HTMLDivElement>(null);
  const [openCount, setOpenCount] = useState(0);
  // The link of a row selects its step. This also works if that was already selected.
  const openStep = (index: number) => {
    const period = lab.steps[index]?.period;
    setZoomTo(period && { ...period });
    select(selectStep(lab, index));
    setOpenCount(openCount + 1);
  };
  useLayoutEffect(() => {
    if (route.step !== undefined || openCount > 0) viewer.current?.scrollIntoView({ block: 'start' });
  }, [route, openCount]);
  const steps = useMemo(() => listTimelineSteps(lab), [lab]);
  const outages = useMemo(() => lab.steps.flatMap((step) => step.outages), [lab]);
  // Moving the cursor must not render hundreds of checks again.
  const stepViews = useMemo(() => {
    const onZoom = (index: number, period: Period) => {
      setZoomTo(period);
      select(selectStep(lab, index));
      document.querySelector<HTMLElement>('.timeline-body')?.focus();
    };
    return lab.steps.map((_, index) => (
      <StepView
        lab={lab}
        index={index}
        filter={filter}
        route={route}
        isSelected={index === stepIndex}
        onSelect={(check) => select(selectStep(lab, index, check))}
        onZoom={(period) => onZoom(index, period)}
      />
    ));
  }, [lab, filter, route, stepIndex]);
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
      {/* The table would push the checks that a search finds off the screen. */}
      {!isFiltering(filter) && <ResultView lab={lab} onOpen={openStep} />}
      <div class={trace && 'viewer'} ref={viewer}>
        {!trace && <Diagnoses diagnoses={lab.diagnoses} />}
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
          <section class="steps" aria-label="Steps" ref={stepList}>
            {stepViews}
          </section>
          {trace && diagram && (
            <Inspector
              key={openCount}
              initialTab={openCount > 0 ? 'Packets' : undefined}
              lab={lab}
              trace={trace}
              diagram={diagram}
              selection={selection}
              onSelect={select}
            />
          )}
          {!trace && diagram && <Topology diagram={diagram} name={lab.name} />}
        </div>
        {!trace && lab.sources && <SourceView {...lab.sources} />}
      </div>
    </>
  );
}

function listTimelineSteps({ steps }: LabPage) {
  return steps.flatMap(({ period, title, checks }, i) => {
    const failures = checks.flatMap(({ verdict, timeMs, subject, actual }) =>
      verdict === 'failed' && timeMs !== undefined ? { timeMs, label: `${subject}: ${actual}` } : [],
    );
    return period ? { ...period, number: i + 1, title, failures, verdict: summarizeVerdict(countResults(checks)) } : [];
  });
}
