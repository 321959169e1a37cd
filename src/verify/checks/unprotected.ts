import type { Lab } from '../../core/model/lab.ts';
import { waives } from '../../core/model/step.ts';
import { isInherentHarm, toWarningFact, WARNINGS, type Warning } from '../../core/model/warnings.ts';
import { describeWarningIn } from '../../programs/in-use.ts';
import type { Phase } from '../prediction/phases.ts';
import type { Check, Evaluation, WarningVerdict } from './check.ts';

/**
 * Turns a failure into harm that nothing promised to prevent. It stays a failure with `--strict`, unless it is accepted or
 * inherent, and if the warning's row says that it breaks a promise. Nothing else gives a check the verdict `warning`.
 */
export function markUnprotected(
  result: Evaluation,
  warning: Warning,
  { lab, step }: { readonly lab: Lab; readonly step?: { readonly isAccepted?: boolean } },
): Evaluation {
  // With `--strict`, a result that has this warning already is still a failure.
  if (result.verdict !== 'failed' || result.warning === warning.id) return result;
  const isInherent = isInherentHarm(warning.id, result.metrics);
  // Nor may an inherent warning excuse an earlier one.
  if (isInherent && result.warning !== undefined && !WARNINGS[result.warning].breaksPromise) return result;
  const { reason, hint } = describeWarningIn(lab, warning);
  const actual = [result.actual, reason, hint].filter(Boolean).join('; ');
  const identity = { warning: warning.id, facts: [toWarningFact(warning)] };
  if (WARNINGS[warning.id].breaksPromise) return { ...result, ...identity, actual };
  const verdict = lab.isStrict && !step?.isAccepted && !isInherent ? 'failed' : ('warning' as WarningVerdict);
  // The hint of an earlier warning would not fit this reason.
  const { hint: _, ...rest } = result;
  return { ...rest, ...identity, verdict, actual, gap: reason, ...(hint && { hint }) };
}

/** Returns a check whose failure is a warning if there is a reason for that, or if the lab file accepts the fault. */
export function withProtectionGap(check: Check, phase: Phase, knownGap?: Warning): Check {
  const gap: Warning | undefined = phase.step.isAccepted && !phase.heals ? { id: 'accepted' } : knownGap;
  if (!gap) return check;
  return { ...check, evaluate: (recording) => markUnprotected(check.evaluate(recording), gap, phase) };
}

/** The files do not promise that the drain which lvslab has chosen is the one that their routers honour. */
export function findDrainGap({ step, fault, heals }: Phase): Warning | undefined {
  return waives(step, 'honoured drain') && !heals ? { id: 'ignored-drain', node: fault.node } : undefined;
}
