import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import {
  findCoveringSteps,
  readChecklistItems,
  renderChecklist,
  updateChecklistCounts,
} from '../../support/checklist.ts';

const items = readChecklistItems();
const covers = findCoveringSteps();

describe('DPVS release checklist', () => {
  it('has 142 items with unique IDs', () =>
    expect([items.length, new Set(items.map((i) => i.id)).size]).toEqual([142, 142]));

  it('contains every item that a step claims to cover', () => {
    const ids = new Set(items.map((i) => i.id));
    expect(covers.flatMap((c) => c.covers.filter((id) => !ids.has(id)).map((id) => `${c.lab}: ${id}`))).toEqual([]);
  });

  it('counts only steps that produce results', () => expect(covers.filter((c) => c.checks === 0)).toEqual([]));

  it('does not mark a covered item as open', () => {
    const coveredIds = new Set(covers.flatMap((c) => c.covers));
    expect(items.filter((i) => i.open !== undefined && coveredIds.has(i.id))).toEqual([]);
  });

  it('matches docs/dpvs-checklist.md (update with -u)', () =>
    expect(renderChecklist(items, covers)).toMatchFileSnapshot('../../../docs/dpvs-checklist.md'));

  it('matches the counts in the README (update with -u)', () =>
    expect(updateChecklistCounts(readFileSync('README.md', 'utf8'), items, covers)).toMatchFileSnapshot(
      '../../../README.md',
    ));
});
