import { CHECKS, type CheckId, listCheckIds } from '../src/core/model/checks.ts';
import { declareStepChecks } from '../src/verify/steps/plan.ts';
import { catalogue, renderLabLinks } from './labs.ts';
import { joinBlocks, toSentence } from './markdown.ts';

const MAX_LISTED_LABS = 5;

interface CheckUsage {
  readonly expectations: readonly string[];
  readonly labs: readonly string[];
}

/** Returns every check used in the catalogue, with its expectation in each lab. */
function collectCheckUsage(): ReadonlyMap<CheckId, CheckUsage> {
  const usageById = new Map<CheckId, { expectations: string[]; labs: string[] }>();
  for (const [name, lab] of catalogue)
    for (const { id, expected } of lab.scenario.flatMap((step) => declareStepChecks(lab, step))) {
      const entry = usageById.get(id) ?? { expectations: [], labs: [] };
      usageById.set(id, entry);
      if (entry.labs.at(-1) !== name) {
        entry.labs.push(name);
        entry.expectations.push(expected);
      }
    }
  return usageById;
}

const WORST_VERDICT_NOTES = {
  inconclusive: 'It never fails: at worst, it is inconclusive.',
  passed: 'It always passes.',
};

/** Lists every check: what it means, and what it expects in the bundled labs that use it. */
export function renderCheckReference(): string {
  const usageById = collectCheckUsage();
  const sections = listCheckIds()
    .toSorted()
    .map((id) => {
      const { summary, worstVerdict } = CHECKS[id];
      const { expectations = [], labs = [] } = usageById.get(id) ?? {};
      return joinBlocks(
        `## ${id}`,
        toSentence(summary),
        worstVerdict ? WORST_VERDICT_NOTES[worstVerdict] : '',
        labs[0] ? `Expected in ${labs[0]}: ${expectations[0]}.` : '',
        labs[0] ? renderLabLinks(labs.slice(0, MAX_LISTED_LABS)) : '',
      );
    });
  return joinBlocks(
    '# Checks',
    `lvslab derives checks from the lab file and your files. This page lists all of them, each with up to ${MAX_LISTED_LABS} [bundled labs](/labs.md) that use it. [Verdicts](/verdicts.md) explains the results.`,
    ...sections,
  );
}
