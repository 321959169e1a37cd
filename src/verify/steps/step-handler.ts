import type { Lab } from '../../core/model/lab.ts';
import type { Step } from '../../core/model/step.ts';
import type { Stage } from '../checks/check.ts';

/** Implements one kind of scenario step. */
export interface StepHandler<S extends Step = Step> {
  /** Returns a title that states the expected behaviour. */
  title(lab: Lab, step: S): string;
  /** Returns the stages of the step. They depend only on the lab, so every run reports the same checks. */
  plan(lab: Lab, step: S): readonly Stage[];
}
