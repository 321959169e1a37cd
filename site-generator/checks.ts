import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { declareStepChecks } from '../src/verify/steps/plan.ts';
import { catalogue, renderLabLinks } from './labs.ts';
import { joinBlocks, renderList } from './markdown.ts';

const MAX_LISTED_LABS = 5;

interface CheckUsage {
  readonly expectations: readonly string[];
  readonly labs: readonly string[];
}

/** Returns every check used in the catalogue, with its expectation in each lab. */
function collectCheckUsage(): ReadonlyMap<string, CheckUsage> {
  const usageById = new Map<string, { expectations: string[]; labs: string[] }>();
  for (const [name, lab] of catalogue)
    for (const { id, expected } of lab.scenario.flatMap((step) => declareStepChecks(lab, step))) {
      const entry = usageById.get(id) ?? { expectations: [], labs: [] };
      usageById.set(id, entry);
      if (entry.labs.at(-1) !== name) {
        entry.labs.push(name);
        entry.expectations.push(expected);
      }
    }
  return new Map([...usageById].sort(([a], [b]) => a.localeCompare(b)));
}

/** Returns the defects that negative tests introduce, keyed by the check that must detect them. */
function findNegativeTests(): ReadonlyMap<string, readonly string[]> {
  const folder = 'test/variants';
  const defectsById = new Map<string, string[]>();
  for (const file of readdirSync(folder).filter((f) => f.endsWith('.ts')))
    for (const [, defect = '', id = ''] of readFileSync(join(folder, file), 'utf8').matchAll(
      /broken: '([^'\n]+)',\n(?: {4}.*\n)*? {4}caughtBy: '([^'\n]+)'/g,
    ))
      defectsById.set(id, [...(defectsById.get(id) ?? []), defect]);
  return defectsById;
}

/** Lists the checks of the catalogue: what each expects, and which defects it is known to detect. */
export function renderCheckReference(): string {
  const negativeTests = findNegativeTests();
  const sections = [...collectCheckUsage()].map(([id, { expectations, labs }]) =>
    joinBlocks(
      `## ${id}`,
      `Expected in ${labs[0]}: ${expectations[0]}.`,
      renderList('The test suite verifies that it detects these defects:', [...new Set(negativeTests.get(id))]),
      renderLabLinks(labs.slice(0, MAX_LISTED_LABS)),
    ),
  );
  return joinBlocks(
    '# Checks',
    `lvslab derives checks from the lab file. These are the checks that the [bundled labs](/labs.md) use, each with up to ${MAX_LISTED_LABS} examples. [Verdicts](/verdicts.md) explains the results.`,
    ...sections,
  );
}
