import { masterSettles } from '../checks/adverts.ts';
import type { Testbed } from '../checks/bed.ts';
import type { CheckResult, EventSink } from '../events.ts';
import type { CheckExpectation } from '../model/check-summary.ts';
import type { Lab } from '../model/lab.ts';
import type { Step } from '../model/step.ts';
import { StepContext } from './context.ts';
import { storyOf } from './steps.ts';

/** Lists the checks that a step reports. The list and its order are the same in every run. */
export function promisesOf(lab: Lab, step: Step): readonly CheckExpectation[] {
  return storyOf(step).promises(lab, step);
}

/**
 * Runs a scenario step by step. Appends to `results` as it goes, so that they survive an interrupt. With `bail`, stops
 * after the first step that has a failure.
 */
export async function runScenario(
  bed: Testbed,
  scenario: readonly Step[],
  emit: EventSink,
  { bootDeadline, bail }: { readonly bootDeadline: number; readonly bail: boolean },
  results: CheckResult[],
): Promise<void> {
  // A contract waits for the election itself, but an expectation would run in the middle of it.
  if (scenario[0]?.kind === 'check') await Promise.all(bed.lab.vrrp.map((vrrp) => masterSettles(bed, vrrp)));
  for (const [i, step] of scenario.entries()) {
    const story = storyOf(step);
    const title = story.title(bed.lab, step);
    emit({ type: 'step', lab: bed.running.name, title });
    const context = new StepContext(
      bed,
      emit,
      { title, slug: `${i + 1}-${step.kind}`, bootDeadline, timed: story.timed },
      results,
    );
    bed.begins(step.kind === 'contract');
    await context.part(story.promises(bed.lab, step), async () => {
      if (story.timed) await bed.stalls.watch();
      await story.run(context, step);
    });
    // Undo changes even if the step ended early. A failed undo is retried once at the end of the test, then reported.
    await bed.changes.undoAll();
    if (bail && results.some((r) => r.verdict === 'failed')) return;
  }
}

/** Reports every check of a scenario as skipped. */
export function skipScenario(
  lab: Lab,
  scenario: readonly Step[],
  emit: EventSink,
  why: string,
): readonly CheckResult[] {
  return scenario.flatMap((step) => {
    const title = storyOf(step).title(lab, step);
    emit({ type: 'step', lab: lab.name, title });
    return promisesOf(lab, step).map((promised): CheckResult => {
      const result: CheckResult = { ...promised, step: title, verdict: 'skipped', actual: why, evidence: [], ms: 0 };
      emit({ type: 'check', lab: lab.name, result });
      return result;
    });
  });
}
