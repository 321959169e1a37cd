import { toCheckExpectation } from '../checks/check.ts';
import { buildExpectationCheck, describeExpectation } from './expectations.ts';
import type { StepHandler, StepOf } from './step-handler.ts';

/** A step that checks an expectation, without a fault. */
export const checkStepHandler: StepHandler<StepOf<'check'>> = {
  timed: true,
  title: (lab, { expect }) => describeExpectation(lab, expect),
  declareChecks: (lab, { expect }) => [toCheckExpectation(buildExpectationCheck(lab, expect, ''))],
  async run(context, { expect }) {
    const { lab } = context.testbed;
    context.reportWaiting(describeExpectation(lab, expect));
    await context.runChecks([buildExpectationCheck(lab, expect, context.slug)]);
  },
};
