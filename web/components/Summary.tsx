import type { Counts, Verdict } from '../../src/core/events.ts';
import { formatCountWithNoun, formatDate, formatMs, VERDICTS } from './format.ts';
import { VerdictMark } from './VerdictMark.tsx';

const HEADLINES: Readonly<Record<Verdict, string>> = {
  passed: 'All checks passed',
  failed: 'Some checks failed',
  inconclusive: 'Some results are inconclusive',
  blocked: 'Some checks were blocked',
  warning: 'Passed with warnings',
  measured: 'Only measurements were taken',
  skipped: 'All checks were skipped',
};

export interface SummaryProps {
  readonly verdict: Verdict;
  /** Whether a lab passed in one run and failed in another. */
  readonly flaky: boolean;
  readonly counts: Counts;
  /** The number of labs, or of runs of labs. */
  readonly total: number;
  readonly noun: 'lab' | 'run';
  readonly passedCount: number;
  /** What was tested, if it is one lab. */
  readonly subject: string | undefined;
  readonly started: string;
  readonly durationMs: number;
}

/** The report header: overall verdict, counts, start time and duration. */
export function Summary(props: SummaryProps) {
  const { verdict, flaky, counts, total, noun, passedCount, subject, started, durationMs } = props;
  return (
    <section class={`summary summary-${verdict}`} aria-labelledby="verdict">
      <div class="summary-head">
        <VerdictMark verdict={verdict} label={false} />
        <div>
          <h1 id="verdict">
            {flaky && verdict === 'inconclusive' ? 'Results changed from run to run' : HEADLINES[verdict]}
            <span class="visually-hidden"> ({verdict})</span>
          </h1>
          <p class="muted">
            {subject ?? `${passedCount} of ${formatCountWithNoun(total, noun)} passed`} ·{' '}
            <time dateTime={started}>{formatDate(started)}</time> · {formatMs(durationMs)}
          </p>
        </div>
      </div>
      <dl class="tiles">
        {[...VERDICTS]
          .reverse()
          .filter((v) => counts[v] > 0)
          .map((v) => (
            <div class={`tile tile-${v}`}>
              <dt>{v}</dt>
              <dd>{counts[v].toLocaleString('en')}</dd>
            </div>
          ))}
      </dl>
    </section>
  );
}
