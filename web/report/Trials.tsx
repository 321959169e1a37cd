import type { LabPage } from '../../src/report/page/data.ts';
import { describeImpact, type Trial } from '../../src/verify/results/statistics.ts';
import { Scroll } from '../components/Scroll.tsx';
import { VerdictMark } from '../components/VerdictMark.tsx';
import { toFragment } from './route.ts';

/** The faults that `lab explore` tried, each with a link to its run. */
export function Trials({ trials, labs }: { trials: readonly Trial[]; labs: readonly LabPage[] }) {
  return (
    <section aria-labelledby="faults">
      <h2 id="faults">Faults</h2>
      <div class="tables">
        <Scroll label="Faults and their outages">
          <table>
            <thead>
              <tr>
                <th scope="col">Fault</th>
                <th scope="col">Outage</th>
                <th scope="col">Finding</th>
              </tr>
            </thead>
            <tbody>
              {trials.map((trial) => (
                <tr>
                  <th scope="row">
                    <VerdictMark verdict={trial.verdict} />{' '}
                    <a href={`#${toFragment({ lab: labs.find(({ folder }) => folder === trial.folder)?.name ?? '' })}`}>
                      {trial.faults.join(' + ')}
                    </a>
                  </th>
                  <td>{describeImpact(trial)}</td>
                  <td>{trial.finding}</td>
                </tr>
              ))}
            </tbody>
          </table>
        </Scroll>
      </div>
    </section>
  );
}
