import { labNames } from '../src/lab/names.ts';
import { findLabFile, readLab } from '../src/lab/read.ts';
import { checkLab } from '../src/lab/resolve.ts';
import { readSource } from '../src/lab/source.ts';
import { fromTemplate, type LabTemplate, refusal } from '../src/lab/template.ts';
import type { Lab } from '../src/model/lab.ts';
import { fail, type Result } from '../src/result.ts';

function mustBe<T>(what: string, result: Result<T, unknown>): T {
  if (!result.ok) throw new Error(`${what} is invalid`);
  return result.value;
}

/** Returns the lab that `lab init` would generate, or undefined if the combination is unsupported. */
export function madeLab(choices: Partial<LabTemplate>): Lab | undefined {
  const template: LabTemplate = {
    ...{ name: 'mine', mode: 'fnat', arm: 'one', family: '4', protocol: 'tcp', ha: 'none' },
    ...choices,
  };
  if (refusal(template) !== undefined) return undefined;
  const source = mustBe('the template', readSource('lab.yaml', Buffer.from(fromTemplate(template))));
  return mustBe(
    'the template',
    checkLab(source, () => fail('does not exist')),
  );
}

/** The catalogue labs by name. */
export const catalogue: ReadonlyMap<string, Lab> = new Map(
  labNames().map((name) => [name, mustBe(name, readLab(findLabFile(name)))]),
);

/** Returns the names of the catalogue labs that match a predicate. */
export function catalogueOf(is: (lab: Lab) => boolean): readonly string[] {
  return [...catalogue].filter(([, lab]) => is(lab)).map(([name]) => name);
}

/** Renders links to labs and the command that tests the first one. */
export function labLinks(names: readonly string[]): string {
  const [first] = names;
  if (first === undefined) return '<p>No catalogue lab uses this.</p>';
  const all = names.map((name) => `<a href="lab-${name}.html">${name}</a>`).join(', ');
  return `<p>${all}</p><pre><code>lab test ${first}</code></pre>`;
}
