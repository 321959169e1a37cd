import type { TestView } from '../../src/app/live/messages.ts';
import { CheckList } from '../components/CheckList.tsx';
import { CheckRow } from '../components/CheckRow.tsx';
import { Diagnoses } from '../components/Diagnoses.tsx';
import type { PageActions } from './page-props.ts';

export interface TestPanelProps {
  readonly lab: string;
  readonly test: TestView | undefined;
  /** Whether a test can be started. */
  readonly enabled: boolean;
  readonly page: PageActions;
}

/** Runs the lab's test and shows the current step and results as they arrive. */
export function TestPanel({ lab, test, enabled, page }: TestPanelProps) {
  const { send, download } = page;
  return (
    <section aria-labelledby="test-title">
      <div class="head-row">
        <h2 id="test-title">
          Test <span class="muted">{test?.isRunning ? test.step : (test?.outcome ?? '')}</span>
        </h2>
        <span class="buttons">
          <button
            type="button"
            class="button"
            disabled={!enabled || test?.isRunning === true}
            onClick={() => send({ type: 'test', lab })}
          >
            Run test
          </button>
          <button
            type="button"
            class="button"
            disabled={!test?.isRunning}
            onClick={() => send({ type: 'stop-test', lab })}
          >
            Stop test
          </button>
          {test?.hasReport && (
            <>
              <button
                type="button"
                class="button"
                onClick={() => download(`/file/report/${lab}/report.html`, `${lab}.html`)}
              >
                Report
              </button>
              <button type="button" class="button" onClick={() => download(`/file/report/${lab}/all`, `${lab}.tar.gz`)}>
                Report with captures
              </button>
            </>
          )}
        </span>
      </div>
      <Diagnoses diagnoses={test?.diagnoses ?? []} />
      {test && test.checks.length > 0 && (
        <CheckList
          checks={test.checks}
          renderCheck={(check) => (
            <CheckRow key={check.key} check={check} open={check.verdict === 'failed'} current={false} />
          )}
        />
      )}
    </section>
  );
}
