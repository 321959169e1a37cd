import type { CheckViewModel, LabPage } from '../../src/report/page/data.ts';
import type { CheckFilter } from '../components/FilterBar.tsx';

/** A check matches if it has the selected verdict and contains every search term. */
export function checkMatchesFilter(filter: CheckFilter, lab: LabPage, step: string, check: CheckViewModel): boolean {
  if (filter.verdict !== undefined && check.verdict !== filter.verdict) return false;
  const terms = getSearchTerms(filter);
  if (terms.length === 0) return true;
  const text = [lab.name, lab.source, step, check.id, check.summary, check.subject, check.expected, check.actual]
    .join('\n')
    .toLowerCase();
  return terms.every((term) => text.includes(term));
}

/** A lab matches if any of its checks does. */
export function labMatchesFilter(filter: CheckFilter, lab: LabPage): boolean {
  if (!isFiltering(filter)) return true;
  return lab.steps.some((step) => step.checks.some((check) => checkMatchesFilter(filter, lab, step.title, check)));
}

/** Returns whether a verdict or search term is set. */
export function isFiltering(filter: CheckFilter): boolean {
  return filter.verdict !== undefined || getSearchTerms(filter).length > 0;
}

function getSearchTerms({ text }: CheckFilter): readonly string[] {
  return text
    .toLowerCase()
    .split(/\s+/)
    .filter((term) => term !== '');
}
