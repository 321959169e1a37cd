import type { Verdict } from '../../src/core/events.ts';
import { VerdictMark } from './VerdictMark.tsx';

export interface ReportProblem {
  readonly verdict: Verdict;
  readonly lab: string;
  readonly name: string;
  readonly reason: string;
  readonly href: string;
  /** How many checks have the same reason. */
  readonly count: number;
}

export interface ProblemsProps {
  readonly id: string;
  readonly title: string;
  readonly problems: readonly ReportProblem[];
}

/** Lists checks with their actual results and links to the details. */
export function Problems({ id, title, problems }: ProblemsProps) {
  if (problems.length === 0) return null;
  return (
    <section aria-labelledby={id}>
      <h2 id={id}>{title}</h2>
      <ul class="problems">
        {problems.map((problem) => (
          <li class={`problem edge-${problem.verdict}`}>
            <VerdictMark verdict={problem.verdict} />
            <div>
              <a href={problem.href}>
                <span class="problem-lab">{problem.lab} › </span>
                {problem.name}
              </a>
              {problem.count > 1 && <span class="muted"> and {problem.count - 1} more</span>}
              <p class="reason">{problem.reason}</p>
            </div>
          </li>
        ))}
      </ul>
    </section>
  );
}
