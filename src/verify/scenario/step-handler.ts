import type { CheckExpectation } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { Step } from '../../core/model/step.ts';
import type { StepContext } from './step-context.ts';

/** A step of one kind. */
export type StepOf<K extends Step['kind']> = Extract<Step, { readonly kind: K }>;

/** Implements one kind of scenario step. */
export interface StepHandler<S extends Step = Step> {
  /** Whether the step has time limits, and so needs stall monitoring. */
  readonly timed: boolean;
  /** Returns a title that states the expected behaviour. */
  title(lab: Lab, step: S): string;
  /** Lists the checks that the step reports. The list and its order must be the same in every run. */
  declareChecks(lab: Lab, step: S): readonly CheckExpectation[];
  run(context: StepContext, step: S): Promise<void>;
}
