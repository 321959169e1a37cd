import type { Lab } from '../../core/model/lab.ts';
import { declareStepChecks, getStepHandler } from '../steps/plan.ts';

/**
 * Returns the lab with only the steps that match a pattern, or undefined if none do. The pattern is tested against `LAB
 * STEP` and, for each check, `LAB STEP ID SUBJECT`. `name` is the lab's name in reports.
 */
export function grepLab(lab: Lab, pattern: RegExp, name = lab.name): Lab | undefined {
  const scenario = lab.scenario.filter((step) => {
    const title = `${name} ${getStepHandler(step).title(lab, step)}`;
    const checks = declareStepChecks(lab, step).map(({ id, subject }) => `${title} ${id} ${subject}`);
    return [title, ...checks].some((text) => pattern.test(text));
  });
  return scenario.length > 0 ? { ...lab, scenario } : undefined;
}
