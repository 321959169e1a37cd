import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisesOf } from '../src/scenario/run.ts';
import { catalogue, labLinks } from './labs.ts';
import { checkPage, escaped, type ManualPage } from './page.ts';
import { way } from './Way.tsx';

interface CheckUsage {
  readonly promises: readonly string[];
  readonly labs: readonly string[];
}

/** Returns every check used in the catalogue, with its expectation in each lab. */
function known(): ReadonlyMap<string, CheckUsage> {
  const all = new Map<string, { promises: string[]; labs: string[] }>();
  for (const [name, lab] of catalogue)
    for (const { id, expected: promised } of lab.scenario.flatMap((step) => promisesOf(lab, step))) {
      const entry = all.get(id) ?? { promises: [], labs: [] };
      all.set(id, entry);
      if (entry.labs.at(-1) !== name) {
        entry.labs.push(name);
        entry.promises.push(promised);
      }
    }
  return new Map([...all].sort(([a], [b]) => a.localeCompare(b)));
}

/** Returns the defects that negative tests introduce, keyed by the check that must detect them. */
function controls(): ReadonlyMap<string, readonly string[]> {
  const folder = 'test/docker';
  const found = new Map<string, string[]>();
  for (const file of readdirSync(folder).filter((f) => f.includes('controls')))
    for (const [, broken = '', id = ''] of readFileSync(join(folder, file), 'utf8').matchAll(
      /broken: '([^'\n]+)',\s*caughtBy: '([^'\n]+)'/g,
    ))
      found.set(id, [...(found.get(id) ?? []), broken]);
  return found;
}

/** Builds a page per check: what it expects, which hops it inspects, and what makes it fail. */
export function checkPages(): readonly ManualPage[] {
  const broken = controls();
  return [...known()].map(([id, { promises, labs }]) => {
    const lab = catalogue.get(labs[0] ?? '');
    const fails = broken.get(id) ?? [];
    return {
      name: checkPage(id),
      title: id,
      part: 'Checks' as const,
      body: [
        `<p>Expected result in ${labs[0]}: ${escaped(promises[0] ?? '')}.</p>`,
        fails.length > 0
          ? `<h2>What makes it fail</h2><p>The lvslab test suite verifies that this check detects the following defects:</p><ul>${fails.map((f) => `<li>${escaped(f)}</li>`).join('')}</ul>`
          : '',
        '<h2>Packet path</h2>',
        lab ? way({ lab, only: id }) : '',
        '<h2>Labs</h2>',
        labLinks(labs),
      ].join('\n'),
    };
  });
}
