import type { Lab } from '../../../core/model/lab.ts';
import type { RebootResult } from '../../../core/model/machine.ts';
import type { RebootStep } from '../../../core/model/step.ts';
import { formatList } from '../../../core/text/format.ts';
import { groupBy } from '../../../core/util/lists.ts';
import type { Evaluation } from '../check.ts';

/**
 * Nothing promises that typed commands last, so their loss fails only with `--strict`.
 * @param results Those of the step's nodes, in the same order. Undefined if the nodes themselves are tested.
 */
export function evaluatePersistence(
  { isStrict }: Pick<Lab, 'isStrict'>,
  { nodes, isAccepted }: RebootStep,
  results: readonly RebootResult[] | undefined,
): Evaluation {
  const isRequired = isStrict && !isAccepted;
  if (!results) {
    const actual = 'not tested, because only a copy is rebooted';
    return { verdict: isRequired ? 'inconclusive' : 'measured', actual, value: actual };
  }
  const sysctls = [...new Set(results.flatMap((result) => result.untested))];
  const untested =
    sysctls.length > 0 ? [`${formatList(sysctls)}: a copy shares the kernel, and keeps its default`] : [];
  const describeLosses = (node: string) => formatList(results[nodes.indexOf(node)]?.lost ?? []);
  const losers = nodes.filter((_, i) => results[i]?.lost.length);
  if (losers.length === 0) return { verdict: 'passed', actual: `${formatList(nodes)} lost nothing`, untested };
  const actual = [...groupBy(losers, describeLosses)]
    .map(([losses, alike]) => `${formatList(alike)} lost ${losses}`)
    .join('; ');
  const verdict = isRequired ? 'failed' : 'warning';
  const value = `${formatList(losers)} ${losers.length > 1 ? 'do' : 'does'} not`;
  return { verdict, actual, value, gap: actual, untested };
}
