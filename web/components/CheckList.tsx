import type { ComponentChild } from 'preact';
import type { CheckViewModel } from '../../src/report/page/data.ts';
import { formatCountWithNoun } from './format.ts';
import { VerdictMark } from './VerdictMark.tsx';

export interface CheckListProps {
  readonly checks: readonly CheckViewModel[];
  readonly expandBlocked?: boolean;
  readonly renderCheck: (check: CheckViewModel) => ComponentChild;
}

/** Lists checks. Blocked checks share one expandable row at the end. */
export function CheckList({ checks, expandBlocked = false, renderCheck }: CheckListProps) {
  const blocked = checks.filter((check) => check.verdict === 'blocked');
  return (
    <ul class="checks">
      {checks.filter((check) => check.verdict !== 'blocked').map(renderCheck)}
      {blocked.length > 0 && (
        <li class="check check-blocked">
          <details open={expandBlocked}>
            <summary>
              <VerdictMark verdict="blocked" />
              <span>{formatCountWithNoun(blocked.length, 'check')}</span>
              <span class="check-subject">{[...new Set(blocked.map((check) => check.actual))].join(', ')}</span>
            </summary>
            <ul class="checks">{blocked.map(renderCheck)}</ul>
          </details>
        </li>
      )}
    </ul>
  );
}
