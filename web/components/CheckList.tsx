import type { ComponentChild } from 'preact';
import type { Verdict } from '../../src/core/events.ts';
import type { CheckViewModel } from '../../src/report/page/data.ts';
import { formatCountWithNoun, VERDICTS } from './format.ts';
import { VerdictMark } from './VerdictMark.tsx';

export interface CheckListProps {
  readonly checks: readonly CheckViewModel[];
  /** Whether a check must be visible, for example because a link points to it. */
  readonly isRequested: (check: CheckViewModel) => boolean;
  readonly renderCheck: (check: CheckViewModel) => ComponentChild;
}

/** Lists checks, problems first. Blocked checks share one expandable row at the end, and so do passed ones if there is a problem. */
export function CheckList({ checks, isRequested, renderCheck }: CheckListProps) {
  const hasProblem = checks.some(({ verdict }) => verdict === 'failed' || verdict === 'inconclusive');
  const folded: readonly Verdict[] = hasProblem ? ['blocked', 'passed'] : ['blocked'];
  return (
    <ul class="checks">
      {checks
        .filter(({ verdict }) => !folded.includes(verdict))
        .sort((a, b) => (hasProblem ? VERDICTS.indexOf(a.verdict) - VERDICTS.indexOf(b.verdict) : 0))
        .map(renderCheck)}
      {folded.map((verdict) => {
        const group = checks.filter((check) => check.verdict === verdict);
        if (group.length === 0) return null;
        const reasons = verdict === 'blocked' ? [...new Set(group.map(({ actual }) => actual))] : [verdict];
        return (
          <li key={verdict} class={`check check-${verdict}`}>
            <details open={group.some(isRequested)}>
              <summary>
                <VerdictMark verdict={verdict} label={false} />
                <span>{formatCountWithNoun(group.length, 'check')}</span>
                <span class="check-subject">{reasons.join(', ')}</span>
              </summary>
              <ul class="checks">{group.map(renderCheck)}</ul>
            </details>
          </li>
        );
      })}
    </ul>
  );
}
