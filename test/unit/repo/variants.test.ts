import { expect, it } from 'vitest';
import { listCheckIds } from '../../support/check-ids.ts';
import { FULL_VARIANTS, SMOKE_VARIANTS } from '../../variants/index.ts';

const variants = [...SMOKE_VARIANTS, ...FULL_VARIANTS];

it('has a live variant for every check ID, in which that check fails', () => {
  const covered = new Set(variants.flatMap(({ live, fails = [] }) => (live ? fails : [])));
  expect(listCheckIds().filter((id) => !covered.has(id))).toEqual([]);
});

it('gives every variant a name of its own', () => {
  const names = variants.map(({ name }) => name);
  expect(names.filter((name, i) => names.indexOf(name) !== i)).toEqual([]);
});
