import { listLabNames } from '../src/config/discovery.ts';
import { findLabFile, readLab } from '../src/config/read.ts';
import { type LabTemplate, renderTemplate } from '../src/config/template.ts';
import type { Result } from '../src/core/errors/result.ts';
import type { Lab } from '../src/core/model/lab.ts';

function unwrap<T>(subject: string, result: Result<T, unknown>): T {
  if (!result.ok) throw new Error(`${subject} is invalid`);
  return result.value;
}

/** Returns the lab that `lab init` would generate. */
export function createTemplateLab(choices: Partial<LabTemplate>): Lab {
  const template: LabTemplate = {
    name: 'mine',
    mode: 'fnat',
    arm: 'one',
    family: '4',
    protocol: 'tcp',
    ha: 'none',
    ...choices,
  };
  return unwrap('the template', readLab('lab.yaml', { bytes: Buffer.from(renderTemplate(template)) }));
}

/** The catalogue labs by name. */
export const catalogue: ReadonlyMap<string, Lab> = new Map(
  listLabNames().map((name) => [name, unwrap(name, readLab(findLabFile(name)))]),
);

/** Returns the names of the catalogue labs that match a predicate. */
export function filterCatalogue(predicate: (lab: Lab) => boolean): readonly string[] {
  return [...catalogue].filter(([, lab]) => predicate(lab)).map(([name]) => name);
}

/** Renders links to labs, or nothing if there are none. */
export function renderLabLinks(names: readonly string[]): string {
  return names.length === 0 ? '' : `Labs: ${names.map((name) => `[${name}](/lab-${name}.md)`).join(', ')}.`;
}
