import type { CheckResult, EventSink } from '../../core/events.ts';
import type { CheckExpectation } from '../../core/model/check-summary.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { Step } from '../../core/model/step.ts';
import { waitForSoleMaster } from '../checks/adverts.ts';
import type { Testbed } from '../checks/testbed.ts';
import { StepContext } from './step-context.ts';
import { getStepHandler } from './step-handlers.ts';

/** Lists the checks that a step reports. The list and its order are the same in every run. */
export function declareStepChecks(lab: Lab, step: Step): readonly CheckExpectation[] {
  return getStepHandler(step).declareChecks(lab, step);
}

/**
 * Runs a scenario step by step. Appends to `results` as it goes, so that they survive an interrupt. With `bail`, stops
 * after the first step that has a failure.
 */
export async function runScenario(
  testbed: Testbed,
  scenario: readonly Step[],
  emit: EventSink,
  { bootTimeoutMs, bail }: { readonly bootTimeoutMs: number; readonly bail: boolean },
  results: CheckResult[],
): Promise<void> {
  // A contract waits for the election itself, but an expectation would run in the middle of it.
  if (scenario[0]?.kind === 'check')
    await Promise.all(testbed.lab.vrrp.map((vrrp) => waitForSoleMaster(testbed, vrrp)));
  for (const [i, step] of scenario.entries()) {
    const handler = getStepHandler(step);
    const title = handler.title(testbed.lab, step);
    emit({ type: 'step', lab: testbed.running.name, title });
    const context = new StepContext(
      testbed,
      emit,
      { title, slug: `${i + 1}-${step.kind}`, bootTimeoutMs, timed: handler.timed },
      results,
    );
    testbed.beginStep(step.kind === 'contract');
    await context.runDeclared(handler.declareChecks(testbed.lab, step), async () => {
      if (handler.timed) await testbed.stalls.watch();
      await handler.run(context, step);
    });
    // Undo changes even if the step ended early. A failed undo is retried once at the end of the test, then reported.
    await testbed.changes.undoAll();
    if (bail && results.some((r) => r.verdict === 'failed')) return;
  }
}

/** Reports every check of a scenario as skipped. */
export function skipScenario(
  lab: Lab,
  scenario: readonly Step[],
  emit: EventSink,
  reason: string,
): readonly CheckResult[] {
  return scenario.flatMap((step) => {
    const title = getStepHandler(step).title(lab, step);
    emit({ type: 'step', lab: lab.name, title });
    return declareStepChecks(lab, step).map((expectation): CheckResult => {
      const result: CheckResult = {
        ...expectation,
        step: title,
        verdict: 'skipped',
        actual: reason,
        evidence: [],
        ms: 0,
      };
      emit({ type: 'check', lab: lab.name, result });
      return result;
    });
  });
}
