import { describeExpectation, planExpectation } from '../checks/availability/expectations.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

/** A step that checks an expectation, without a fault. */
export const checkStepHandler: StepHandler<StepOf<'check'>> = {
  title: (lab, { expect }) => describeExpectation(lab, expect),
  plan: (lab, step) => [planExpectation(lab, step.expect, 'check')],
};
