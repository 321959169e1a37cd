import { ACCEPTED_GAP } from '../../core/model/hazard.ts';
import type { Phase } from '../prediction/phases.ts';
import type { Check, Evaluation } from './check.ts';

/** Turns a failure into harm that nothing promised to prevent. It stays a failure with `--strict`, unless it is accepted. */
export function markUnprotected(result: Evaluation, reason: string, { lab, step }: Phase): Evaluation {
  if (result.verdict !== 'failed') return result;
  const verdict = lab.isStrict && !step.isAccepted ? 'failed' : 'unprotected';
  return { ...result, verdict, actual: `${result.actual}; ${reason}`, gap: reason };
}

/** Returns a check whose failure is unprotected harm if there is a reason for that, or if the lab file accepts the fault. */
export function withProtectionGap(check: Check, phase: Phase, gap?: string): Check {
  const reason = phase.step.isAccepted && !phase.heals ? ACCEPTED_GAP.reason : gap;
  if (reason === undefined) return check;
  return { ...check, evaluate: (recording) => markUnprotected(check.evaluate(recording), reason, phase) };
}
