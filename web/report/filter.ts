import type { CheckPage, LabPage } from '../../src/page/data.ts';
import type { CheckFilter } from '../components/FilterBar.tsx';

/** A check matches if it has the selected verdict and contains every search term. */
export function shows(filter: CheckFilter, lab: LabPage, step: string, check: CheckPage): boolean {
  if (filter.verdict !== undefined && check.verdict !== filter.verdict) return false;
  const words = wordsOf(filter);
  if (words.length === 0) return true;
  const text = [lab.name, lab.source, step, check.id, check.subject, check.promised, check.seen]
    .join('\n')
    .toLowerCase();
  return words.every((word) => text.includes(word));
}

/** A lab matches if any of its checks does. */
export function showsLab(filter: CheckFilter, lab: LabPage): boolean {
  if (!isFiltering(filter)) return true;
  return lab.steps.some((step) => step.checks.some((check) => shows(filter, lab, step.title, check)));
}

/** Returns whether a verdict or search term is set. */
export function isFiltering(filter: CheckFilter): boolean {
  return filter.verdict !== undefined || wordsOf(filter).length > 0;
}

function wordsOf({ text }: CheckFilter): readonly string[] {
  return text
    .toLowerCase()
    .split(/\s+/)
    .filter((word) => word !== '');
}
