import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { listLabNames } from '../../src/config/discovery.ts';
import type { CheckResult } from '../../src/core/events.ts';
import { declareStepChecks } from '../../src/verify/steps/plan.ts';
import { getCatalogueLab } from './loaded-once.ts';
import { RECORDINGS_FOLDER, RESULTS_FILE } from './recorded.ts';

export function readRecordedResults(): readonly CheckResult[] {
  return readdirSync(RECORDINGS_FOLDER)
    .flatMap((name) => readFileSync(join(RECORDINGS_FOLDER, name, RESULTS_FILE), 'utf8').match(/.+/g) ?? [])
    .map((line) => JSON.parse(line) as CheckResult);
}

/** Lists the IDs of the checks in the catalogue and in test/recorded. */
export function listCheckIds(): readonly string[] {
  const declared = listLabNames()
    .map(getCatalogueLab)
    .flatMap((lab) => lab.scenario.flatMap((step) => declareStepChecks(lab, step)));
  return [...new Set([...declared, ...readRecordedResults()].map(({ id }) => id))].sort();
}
