import { listLabNames } from '../../src/config/discovery.ts';
import { declareStepChecks } from '../../src/verify/steps/plan.ts';
import { getCatalogueLab } from './loaded-once.ts';
import { readRecordedResults } from './recorded.ts';

/** Lists the IDs of the checks in the catalogue and in test/recorded. */
export function listCheckIds(): readonly string[] {
  const declared = listLabNames()
    .map(getCatalogueLab)
    .flatMap((lab) => lab.scenario.flatMap((step) => declareStepChecks(lab, step)));
  return [...new Set([...declared, ...readRecordedResults()].map(({ id }) => id))].sort();
}
