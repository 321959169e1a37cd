import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { declareStepChecks } from '../src/verify/steps/plan.ts';
import { catalogue, renderLabLinks } from './labs.ts';
import { renderPacketPath } from './PacketPath.tsx';
import { escapeHtml, getCheckPageName, type ManualPage } from './page.ts';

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
  const folder = 'test/e2e';
  const defectsById = new Map<string, string[]>();
  for (const file of readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((f) => f.endsWith('.test.ts')))
    for (const [, defect = '', id = ''] of readFileSync(join(folder, file), 'utf8').matchAll(
      /broken: '([^'\n]+)',\s*caughtBy: '([^'\n]+)'/g,
    ))
      defectsById.set(id, [...(defectsById.get(id) ?? []), defect]);
  return defectsById;
}

/** Builds a page per check: what it expects, which hops it inspects, and what makes it fail. */
export function buildCheckPages(): readonly ManualPage[] {
  const negativeTests = findNegativeTests();
  return [...collectCheckUsage()].map(([id, { expectations, labs }]) => {
    const lab = catalogue.get(labs[0] ?? '');
    const defects = negativeTests.get(id) ?? [];
    return {
      name: getCheckPageName(id),
      title: id,
      section: 'Checks' as const,
      body: [
        `<p>Expected result in ${labs[0]}: ${escapeHtml(expectations[0] ?? '')}.</p>`,
        defects.length > 0
          ? `<h2>What makes it fail</h2><p>The lvslab test suite verifies that this check detects the following defects:</p><ul>${defects.map((f) => `<li>${escapeHtml(f)}</li>`).join('')}</ul>`
          : '',
        '<h2>Packet path</h2>',
        lab ? renderPacketPath({ lab, checkId: id }) : '',
        '<h2>Labs</h2>',
        renderLabLinks(labs),
      ].join('\n'),
    };
  });
}
