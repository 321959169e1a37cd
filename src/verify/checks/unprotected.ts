import { ACCEPTED_GAP, type ProtectionGap } from '../../core/model/hazard.ts';
import { waives } from '../../core/model/step.ts';
import type { Phase } from '../prediction/phases.ts';
import type { Check, Evaluation } from './check.ts';

/** Turns a failure into harm that nothing promised to prevent. It stays a failure with `--strict`, unless it is accepted. */
export function markUnprotected(
  result: Evaluation,
  { reason, hint }: ProtectionGap,
  { lab, step }: Pick<Phase, 'lab'> & Partial<Phase>,
): Evaluation {
  if (result.verdict !== 'failed') return result;
  const verdict = lab.isStrict && !step?.isAccepted ? 'failed' : 'warning';
  const actual = [result.actual, reason, hint].filter(Boolean).join('; ');
  return { ...result, verdict, actual, gap: reason, ...(hint && { hint }) };
}

/** Returns a check whose failure is a warning if there is a reason for that, or if the lab file accepts the fault. */
export function withProtectionGap(check: Check, phase: Phase, knownGap?: ProtectionGap): Check {
  const gap = phase.step.isAccepted && !phase.heals ? ACCEPTED_GAP : knownGap;
  if (!gap) return check;
  const evaluate: Check['evaluate'] = (recording) => {
    const result = check.evaluate(recording);
    const marked = markUnprotected(result, gap, phase);
    return gap.breaksPromise ? { ...result, actual: marked.actual } : marked;
  };
  return { ...check, evaluate };
}

/** The files do not promise that the drain which lvslab has chosen is the one that their routers honour. */
export function findDrainGap({ step, fault, heals }: Phase): ProtectionGap | undefined {
  const gap = { reason: "the routers ignore lvslab's drain", hint: `give ${fault.node} your own \`drain\` commands` };
  return waives(step, 'honoured drain') && !heals ? gap : undefined;
}
