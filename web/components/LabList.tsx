import type { Counts, Verdict } from '../../src/core/events.ts';
import { CountsBar } from './CountsBar.tsx';
import { formatMs, VERDICTS } from './format.ts';
import { Scroll } from './Scroll.tsx';
import { VerdictMark } from './VerdictMark.tsx';

const OTHER_VERDICTS = VERDICTS.filter((verdict) => verdict !== 'passed');

export interface LabResultRow {
  readonly name: string;
  readonly href: string;
  readonly verdict: Verdict;
  readonly counts: Counts;
  readonly source: string;
  readonly modes: string;
  readonly durationMs: number;
}

/** A table of the labs in a report and their verdicts. */
export function LabList({ labs }: { labs: readonly LabResultRow[] }) {
  return (
    <Scroll label="Labs">
      <table class="labs">
        <thead>
          <tr>
            <th scope="col">Lab</th>
            <th scope="col">Modes</th>
            <th scope="col">Checks</th>
            <th scope="col" class="number">
              Passed
            </th>
            <th scope="col" class="number">
              Others
            </th>
            <th scope="col" class="number">
              Time
            </th>
          </tr>
        </thead>
        <tbody>
          {labs.map((lab) => (
            <tr>
              <th scope="row">
                <a href={lab.href}>
                  <VerdictMark verdict={lab.verdict} />
                  <span>{lab.name}</span>
                </a>
                <span class="muted source">{lab.source}</span>
              </th>
              <td class="muted">{lab.modes}</td>
              <td>
                <CountsBar counts={lab.counts} />
              </td>
              <td class="number">{lab.counts.passed}</td>
              <td class="number">
                {OTHER_VERDICTS.every((v) => lab.counts[v] === 0) ? (
                  <span class="muted">–</span>
                ) : (
                  OTHER_VERDICTS.map(
                    (v) =>
                      lab.counts[v] > 0 && (
                        <span class={`text-${v}`}>
                          {lab.counts[v]} {v}{' '}
                        </span>
                      ),
                  )
                )}
              </td>
              <td class="number">{formatMs(lab.durationMs)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Scroll>
  );
}
