import type { Lab } from '../../../core/model/lab.ts';
import { RESTORE_FILE } from '../../../core/model/machine.ts';
import type { RebootStep } from '../../../core/model/step.ts';
import { formatList } from '../../../core/text/format.ts';
import type { RebootOutcome } from '../../actions/reboot.ts';
import type { Evaluation } from '../check.ts';

/** Nothing promises that typed commands last, so their loss fails only with `--strict`. */
export function evaluatePersistence(
  { isStrict }: Pick<Lab, 'isStrict'>,
  { nodes, isAccepted }: RebootStep,
  { reboot, reasons }: RebootOutcome,
): Evaluation {
  const others = nodes.filter((node) => node !== reboot?.node);
  const reason = reasons.join('; ') || `only ${reboot?.node} is rebooted`;
  const untested = others.length > 0 ? [`a reboot of ${formatList(others)}: ${reason}`] : [];
  if (!reboot) {
    const actual = `not rebooted: ${reason}`;
    return { verdict: isStrict && !isAccepted ? 'inconclusive' : 'measured', actual, value: actual, untested };
  }
  const { node, lost } = reboot;
  if (lost.length === 0) return { verdict: 'passed', actual: `${node} came back as it was`, untested };
  const actual = `${node} lost ${formatList(lost)}`;
  const verdict = isStrict && !isAccepted ? 'failed' : 'unprotected';
  return { verdict, actual, value: `${node} does not`, gap: actual, untested };
}

export function evaluateRestoration({ reboot }: RebootOutcome): Evaluation {
  if (!reboot) return { verdict: 'measured', actual: 'no node was rebooted' };
  const { node, unrestored } = reboot;
  if (unrestored.length === 0) return { verdict: 'passed', actual: `${node} is as it was before the reboot` };
  return {
    verdict: 'inconclusive',
    actual: `${node} still lacks ${formatList(unrestored)}; look there for an edit that was never loaded, and at ${RESTORE_FILE}.log`,
  };
}
