import type { Lab } from '../../../core/model/lab.ts';
import type { RebootResult } from '../../../core/model/machine.ts';
import type { RebootStep } from '../../../core/model/step.ts';
import { formatList } from '../../../core/text/format.ts';
import type { Evaluation } from '../check.ts';
import { markUnprotected } from '../unprotected.ts';

/**
 * Nothing promises that typed commands last, so their loss fails only with `--strict`.
 * @param results Those of the step's nodes, in the same order. Undefined if the nodes themselves are tested.
 */
export function evaluatePersistence(
  lab: Lab,
  step: RebootStep,
  results: readonly RebootResult[] | undefined,
): Evaluation {
  const { nodes, isAccepted } = step;
  const isRequired = lab.isStrict && !isAccepted;
  if (!results) {
    const actual = 'not tested, because only a copy is rebooted';
    return { verdict: isRequired ? 'inconclusive' : 'measured', actual, value: actual };
  }
  const sysctls = [...new Set(results.flatMap((result) => result.untested))];
  const untested =
    sysctls.length > 0 ? [`${formatList(sysctls)}: a copy shares the kernel, and keeps its default`] : [];
  const losses = nodes.map((node, i) => ({ node, lost: results[i]?.lost ?? [] })).filter(({ lost }) => lost.length > 0);
  if (losses.length === 0) return { verdict: 'passed', actual: `${formatList(nodes)} lost nothing`, untested };
  const losers = losses.map(({ node }) => node);
  const value = `${formatList(losers)} ${losers.length > 1 ? 'do' : 'does'} not`;
  const failure = { verdict: 'failed', actual: '', value, untested } as const;
  return markUnprotected(failure, { id: 'lost-at-reboot', losses }, { lab, step });
}
