import type { LabPage } from '../../src/report/page/data.ts';
import { CountsBar } from '../components/CountsBar.tsx';
import { Diagnoses } from '../components/Diagnoses.tsx';
import { Environment } from '../components/Environment.tsx';
import { Files } from '../components/Files.tsx';
import type { CheckFilter } from '../components/FilterBar.tsx';
import { formatDate, formatMs } from '../components/format.ts';
import { ServiceTables } from '../components/ServiceTables.tsx';
import { Topology } from '../components/Topology.tsx';
import { VerdictMark } from '../components/VerdictMark.tsx';
import type { ReportRoute } from './route.ts';
import { StepView } from './StepView.tsx';
import { getEnvironmentEntries, getLabVerdict } from './selectors.ts';

export interface LabViewProps {
  readonly lab: LabPage;
  readonly filter: CheckFilter;
  readonly route: ReportRoute;
  /** If true, omits the details that the report summary already shows. */
  readonly isOnlyLab: boolean;
}

/** Shows one lab's topology, steps, checks, service tables and files. */
export function LabView({ lab, filter, route, isOnlyLab }: LabViewProps) {
  const Heading = isOnlyLab ? 'h2' : 'h1';
  return (
    <article class="lab" aria-labelledby="lab-name">
      <header class="lab-head">
        <Heading class="lab-name" id="lab-name" tabIndex={-1}>
          {!isOnlyLab && <VerdictMark verdict={getLabVerdict(lab)} />}
          {lab.name}
        </Heading>
        <p class="muted">
          {lab.source}
          {!isOnlyLab && ` · ${formatDate(lab.started)} · ${formatMs(lab.durationMs)}`}
        </p>
        {!isOnlyLab && <CountsBar counts={lab.counts} />}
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
      {lab.diagram && <Topology diagram={lab.diagram} name={lab.name} />}
      <div class="steps">
        {lab.steps.map((_, index) => (
          <StepView lab={lab} index={index} filter={filter} route={route} heading={isOnlyLab ? 'h3' : 'h2'} />
        ))}
      </div>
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
      {!isOnlyLab && <Environment entries={getEnvironmentEntries([lab])} software={lab.software} />}
      {lab.tables.length > 0 && (
        <details class="collapsible">
          <summary>Service tables ({lab.tables.length})</summary>
          <ServiceTables tables={lab.tables} />
        </details>
      )}
      <details class="collapsible">
        <summary>Logs and raw files ({lab.files.length})</summary>
        <Files files={lab.files} />
      </details>
    </article>
  );
}
